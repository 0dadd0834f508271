//! The first and last offsets of partitions, and offsets by time.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::{Admin, check_partition, garbled};
use crate::cluster::{Boxed, TOPIC_PROPAGATION, leader_in};
use crate::{ClientError, TopicPartition};
use klamm_model::{BrokerId, Collect, ErrorCode, LeaderEpoch, Offset, Timestamp};
use klamm_protocol::list_offsets::{
    self, EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse,
    ListOffsetsTopic,
};

/// How long to retry while a partition has no leader. Usually it has a new one within a second, if any replica can
/// lead.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The offset of each partition, or why it isn't known.
pub type FoundOffsets = BTreeMap<TopicPartition, Result<Offset, ClientError>>;

/// The partitions of one leader, each with its timestamp.
type PartitionTimestamps = Vec<(TopicPartition, Timestamp)>;

impl Admin {
    /// The offset of the first record at or after `timestamp` in each partition of a topic; [`Offset::NONE`] if
    /// there is none. `timestamp` may also be one of the constants of [`list_offsets`].
    pub async fn list_offsets(
        &self,
        topic: &str,
        timestamp: Timestamp,
    ) -> Result<Vec<(i32, Offset)>, ClientError> {
        let metadata = self.client.topic(topic).await?;
        let partitions = metadata.partitions.iter();
        let partitions = partitions.map(|it| ((metadata.name.clone(), it.index), timestamp));
        let found = self.find_offsets(partitions.collect()).await.into_iter();
        found
            .map(|((_, partition), offset)| Ok((partition, offset?)))
            .collect()
    }

    /// Like [`Admin::list_offsets`], for one partition.
    pub async fn list_offset(
        &self,
        topic: &str,
        partition: i32,
        timestamp: Timestamp,
    ) -> Result<Offset, ClientError> {
        let key: TopicPartition = (topic.into(), partition);
        let wanted = [(key.clone(), timestamp)].into();
        let mut found = self.find_offsets(wanted).await;
        found.remove(&key).unwrap_or_else(|| Err(missing(&key)))
    }

    /// Like [`Admin::list_offsets`], for any partitions, each with its own timestamp. Sends one request to each
    /// leader, all at once, and retries where the leadership has moved or the leader can't be reached.
    pub async fn find_offsets(&self, wanted: BTreeMap<TopicPartition, Timestamp>) -> FoundOffsets {
        self.find_offsets_within(wanted, LEADER_TIMEOUT).await
    }

    /// Like [`Admin::find_offsets`], with a limit for how long a partition may lack a leader.
    pub(crate) fn find_offsets_within(
        &self,
        wanted: BTreeMap<TopicPartition, Timestamp>,
        leader_timeout: Duration,
    ) -> Boxed<'_, FoundOffsets> {
        self.find_offsets_retrying(wanted, move |error, _| retry_limit(error, leader_timeout))
    }

    /// Like [`Admin::find_offsets`], for live views: it doesn't wait for the election of a leader.
    #[doc(hidden)]
    pub async fn find_online_offsets(
        &self,
        wanted: BTreeMap<TopicPartition, Timestamp>,
    ) -> FoundOffsets {
        let limit = |error: &ClientError, is_retry| match error.code() {
            Some(ErrorCode::LeaderNotAvailable) if is_retry => Duration::ZERO,
            _ => retry_limit(error, LEADER_TIMEOUT),
        };
        self.find_offsets_retrying(wanted, limit).await
    }

    /// `limit` says how long to retry after an error, given whether the attempt was itself a retry.
    fn find_offsets_retrying(
        &self,
        mut wanted: BTreeMap<TopicPartition, Timestamp>,
        limit: impl Fn(&ClientError, bool) -> Duration + Send + Sync + 'static,
    ) -> Boxed<'_, FoundOffsets> {
        Box::pin(async move {
            let mut unknown = topic_names(&wanted);
            unknown.retain(|name| self.client.known_topic(name).is_none());
            self.client.prefetch_topics(&unknown).await;
            let began = Instant::now();
            let mut found = FoundOffsets::new();
            let mut failures = 0;
            loop {
                found.extend(self.ask_leaders(&wanted).await);
                let since = Instant::now();
                wanted.retain(|key, _| match found.get(key) {
                    Some(Err(error)) => since - began < limit(error, failures > 0),
                    _ => false,
                });
                if wanted.is_empty() {
                    return found;
                }
                failures += 1;
                sleep(self.client.config().backoff(failures)).await;
                let outdated = topic_names(&wanted);
                self.client.prefetch_topics(&outdated).await;
                for topic in outdated {
                    // If this fails, the next attempt fails too and reports the reason.
                    let _ = self.client.request_topic(topic, since, None).await;
                }
            }
        })
    }

    async fn ask_leaders(&self, wanted: &BTreeMap<TopicPartition, Timestamp>) -> FoundOffsets {
        let mut found = FoundOffsets::new();
        let mut by_leader: BTreeMap<BrokerId, PartitionTimestamps> = BTreeMap::new();
        let wanted = Vec::from_iter(wanted.clone());
        for of_topic in wanted.chunk_by(is_same_topic) {
            let ((name, _), _) = &of_topic[0];
            let topic = match self.client.known_topic(name) {
                Some(known) => Ok(known),
                None => self.client.request_topic(name, Instant::now(), None).await,
            };
            for (key, timestamp) in of_topic.iter().cloned() {
                match topic.clone().and_then(|it| leader_in(&it, key.1)) {
                    Ok(leader) => by_leader.entry(leader).or_default().push((key, timestamp)),
                    Err(error) => drop(found.insert(key, Err(error))),
                }
            }
        }
        let mut answers = JoinSet::new();
        for (leader, partitions) in by_leader {
            let admin = self.clone();
            answers.spawn(async move { admin.ask_leader(leader, partitions).await });
        }
        found.extend(answers.join_all().await.into_iter().flatten());
        found
    }

    async fn ask_leader(&self, leader: BrokerId, partitions: PartitionTimestamps) -> FoundOffsets {
        let request = list_offsets::Request {
            isolation_level: self.isolation.code(),
            topics: topics(&partitions),
            ..Default::default()
        };
        // A leader that hangs loses all its partitions, so one of them tells.
        let ((topic, partition), _) = &partitions[0];
        let answer = tokio::select! {
            biased;
            answer = self.call_broker::<list_offsets::Api>(Some(leader), &request) => answer,
            error = self.client.leader_replaced(topic, *partition, leader, Instant::now()) => Err(error),
        };
        match answer {
            Ok(response) => results(leader, &partitions, response),
            Err(error) => {
                let keys = partitions.into_iter().map(|(key, _)| key);
                keys.map(|key| (key, Err(error.clone()))).collect_map()
            }
        }
    }
}

fn is_same_topic(
    (a, _): &(TopicPartition, Timestamp),
    (b, _): &(TopicPartition, Timestamp),
) -> bool {
    a.0 == b.0
}

fn topic_names(wanted: &BTreeMap<TopicPartition, Timestamp>) -> Vec<&str> {
    let mut names = Vec::from_iter(wanted.keys().map(|(topic, _)| &**topic));
    names.dedup();
    names
}

/// How long a partition is retried after this error.
fn retry_limit(error: &ClientError, leader_timeout: Duration) -> Duration {
    match error.code() {
        Some(ErrorCode::UnknownTopicOrPartition) => TOPIC_PROPAGATION,
        _ if error.is_retriable() => leader_timeout,
        _ => Duration::ZERO,
    }
}

/// Partitions of the same topic must be adjacent.
fn topics(partitions: &[(TopicPartition, Timestamp)]) -> Vec<ListOffsetsTopic> {
    let of_topics = partitions.chunk_by(is_same_topic);
    let topics = of_topics.map(|of_topic| ListOffsetsTopic {
        name: of_topic[0].0.0.to_string(),
        partitions: of_topic
            .iter()
            .map(|((_, partition), timestamp)| ListOffsetsPartition {
                partition_index: *partition,
                current_leader_epoch: LeaderEpoch::NONE,
                timestamp: *timestamp,
            })
            .collect(),
    });
    topics.collect()
}

fn results(
    leader: BrokerId,
    partitions: &[(TopicPartition, Timestamp)],
    response: list_offsets::Response,
) -> FoundOffsets {
    let answers = response.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|it| ((&*topic.name, it.partition_index), it))
    });
    let answers = answers.collect_map();
    let offset = |key: &TopicPartition, timestamp| match answers.get(&(&*key.0, key.1)) {
        Some(answer) => offset_result(leader, key, timestamp, answer),
        None => Err(missing(key)),
    };
    let found = partitions.iter();
    found
        .map(|(key, it)| (key.clone(), offset(key, *it)))
        .collect_map()
}

fn offset_result(
    leader: BrokerId,
    (topic, partition): &TopicPartition,
    timestamp: Timestamp,
    answer: &ListOffsetsPartitionResponse,
) -> Result<Offset, ClientError> {
    check_partition(topic, *partition, answer.error_code, None)?;
    let always_has_one = [EARLIEST_TIMESTAMP, LATEST_TIMESTAMP].contains(&timestamp);
    match answer.offset {
        offset if offset >= Offset::ZERO => Ok(offset),
        Offset::NONE if !always_has_one => Ok(Offset::NONE),
        offset => Err(ClientError::garbled(
            format!("broker {leader}"),
            "ListOffsets",
            format!("offset {offset} of partition {topic}-{partition} is invalid"),
        )),
    }
}

fn missing((topic, partition): &TopicPartition) -> ClientError {
    let reason = format!("the response lacks partition {topic}-{partition}");
    garbled("ListOffsets", reason)
}
