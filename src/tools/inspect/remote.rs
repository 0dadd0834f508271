//! What a cluster has in its bucket, and what it would lose without its disks.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::brokers::{self, Answers};
use klamm_client::{Admin, ClientError, TopicMetadata};
use klamm_model::{BrokerId, Collect, TRANSACTIONS_TOPIC, Timestamp};
use klamm_protocol::describe_backup;
use klamm_protocol::describe_remote::RemotePartition;

/// The answers of all brokers together.
#[derive(Default)]
pub struct RemoteStatus {
    /// Those that have answered.
    pub brokers: Vec<BrokerId>,
    pub has_bucket: bool,
    pub backs_up: bool,
    pub metadata_saved_at: Option<Timestamp>,
    /// Whether the backup has all current topics and settings.
    pub is_metadata_saved: bool,
    /// By topic and number.
    pub partitions: Vec<RemotePartition>,
    /// Each names its broker or its partition.
    pub problems: Vec<String>,
}

/// The sums over a topic's partitions.
#[derive(Clone, Debug, Serialize)]
pub struct RemoteTopic {
    pub name: String,
    pub is_tiered: bool,
    pub local_bytes: u64,
    pub remote_bytes: u64,
    /// An estimate.
    pub backlog_bytes: u64,
    pub backlog_offsets: u64,
    /// The bucket has everything that is older. `None` if a partition is yet to complete its first upload.
    pub backlog_age_ms: Option<i64>,
}

impl RemoteStatus {
    /// Gathers the status of one topic, or of all that the user may describe.
    pub async fn gather(admin: &Admin, topic: Option<&str>) -> Result<RemoteStatus, ClientError> {
        let answers = brokers::ask(&brokers::active(admin).await?, |id| {
            admin.describe_remote(id, topic)
        })
        .await;
        let mut status = RemoteStatus::default();
        status.problems.extend(
            answers
                .missing
                .iter()
                .map(|(id, reason)| format!("broker {id}: {reason}")),
        );
        for (id, answer) in answers.given {
            status.brokers.push(id);
            status.has_bucket |= answer.has_bucket;
            status.backs_up |= answer.backs_up;
            status.is_metadata_saved |= answer.is_metadata_saved;
            status.metadata_saved_at = status
                .metadata_saved_at
                .max(known(answer.metadata_saved_at));
            status.problems.extend(
                answer
                    .problems
                    .iter()
                    .map(|it| format!("broker {id}: {it}")),
            );
            status.partitions.extend(answer.partitions);
        }
        // During an election, two brokers may report a partition.
        status
            .partitions
            .sort_by(|a, b| (&a.topic, a.partition, b.end).cmp(&(&b.topic, b.partition, a.end)));
        status
            .partitions
            .dedup_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition));
        for RemotePartition {
            topic,
            partition,
            problems,
            ..
        } in &status.partitions
        {
            status.problems.extend(
                problems
                    .iter()
                    .map(|it| format!("{topic}-{partition}: {it}")),
            );
        }
        Ok(status)
    }

    /// The partitions of these topics about which nothing is known, as `orders-0`.
    pub fn unreported(&self, topics: &[TopicMetadata]) -> Vec<String> {
        let reported = self
            .partitions
            .iter()
            .map(|it| (&*it.topic, it.partition))
            .collect_set();
        let topics = topics.iter().filter(|it| &*it.name != TRANSACTIONS_TOPIC);
        let all =
            topics.flat_map(|topic| topic.partitions.iter().map(|it| (&*topic.name, it.index)));
        all.filter(|it| !reported.contains(it))
            .map(|(topic, number)| format!("{topic}-{number}"))
            .collect()
    }
}

/// What the brokers know of the restore points.
pub struct PointStatus {
    pub answers: Answers<describe_backup::Response>,
}

impl PointStatus {
    pub async fn gather(admin: &Admin, brokers: &[BrokerId], lists_topics: bool) -> PointStatus {
        let ask = |id| async move {
            match admin.describe_backup(id, lists_topics).await {
                Err(ClientError::UnsupportedApi { .. }) => Ok(Default::default()),
                answer => answer,
            }
        };
        PointStatus {
            answers: brokers::ask(brokers, ask).await,
        }
    }

    pub fn are_taken(&self) -> bool {
        self.answers.given.values().any(|state| state.takes_points)
    }

    /// The active controller's answer, or else any.
    pub fn latest(&self) -> Option<&describe_backup::Response> {
        (self.answers.given.values()).max_by_key(|state| (state.is_controller, state.point_time))
    }

    /// Of the point that a restore would take.
    pub fn time(&self) -> Option<Timestamp> {
        known(self.latest().filter(|_| self.are_taken())?.point_time)
    }

    /// How many of these partitions' offsets that point lacks. `None` if the active controller hasn't read it.
    pub fn lacking_offsets(&self, partitions: &[RemotePartition]) -> Option<u64> {
        let topics = self.latest()?.topics.iter();
        let ends = topics.map(|topic| (&topic.name, &topic.ends)).collect_map();
        let lacking = partitions.iter().map(|partition| {
            let saved = ends
                .get(&partition.topic)?
                .get(partition.partition as usize)?;
            Some((partition.end - partition.start.max(*saved)).max(0) as u64)
        });
        lacking.sum()
    }
}

/// In the order of their names.
pub fn by_topic(partitions: &[RemotePartition]) -> Vec<RemoteTopic> {
    let mut topics = BTreeMap::<&str, Vec<_>>::new();
    partitions
        .iter()
        .for_each(|it| topics.entry(&it.topic).or_default().push(it));
    topics
        .into_iter()
        .map(|(name, partitions)| RemoteTopic::of(name, &partitions))
        .collect()
}

impl RemoteTopic {
    pub fn of(name: &str, partitions: &[&RemotePartition]) -> RemoteTopic {
        let sum = |value: fn(&RemotePartition) -> u64| {
            partitions
                .iter()
                .map(|it| value(it))
                .fold(0, u64::saturating_add)
        };
        let mut behind = partitions.iter().filter(|it| it.uploaded_to < it.end);
        RemoteTopic {
            name: name.into(),
            is_tiered: partitions.iter().any(|it| it.is_tiered),
            local_bytes: sum(|it| it.local_bytes),
            remote_bytes: sum(|it| it.remote_bytes),
            backlog_bytes: sum(|it| it.backlog_bytes),
            backlog_offsets: sum(|it| (it.end - it.uploaded_to).max(0) as u64),
            backlog_age_ms: behind.try_fold(0, |age, it| {
                Some((Timestamp::now() - known(it.complete_at)?).max(age))
            }),
        }
    }
}

fn known(time: Timestamp) -> Option<Timestamp> {
    (time != Timestamp::NONE).then_some(time)
}
