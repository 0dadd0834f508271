//! What operators see of tiering and backups.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::{Result, TierError, Tiers};
use crate::log_limiter::LogLimiter;
use crate::partition::{LocalTopic, PartitionHandle};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{ErrorCode, PartitionId, Timestamp, lock};
use klamm_protocol::describe_remote::{RemotePartition, Response};
use klamm_remote::BucketError;

/// How long a failed read is shown.
const READ_PROBLEM_AGE_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    Registration,
    Transfer,
    Scrub,
    Snapshot,
    Purge,
    Read,
}

/// The last error of each activity, until it succeeds.
#[derive(Default)]
pub struct Problems(Mutex<BTreeMap<(Option<PartitionId>, Activity), Problem>>);

struct Problem {
    text: String,
    seen_at: Instant,
    logged: LogLimiter,
    /// A successful read says nothing about an object at another offset.
    outlasts_success: bool,
}

impl Activity {
    fn failure(self) -> &'static str {
        match self {
            Activity::Registration => "uploads are waiting for the bucket",
            Activity::Transfer => "a transfer failed, and will be retried",
            Activity::Scrub => "the check of its objects failed",
            Activity::Snapshot => "the backup of the metadata failed",
            Activity::Purge => "purging a deleted topic failed",
            Activity::Read => "a client's read failed",
        }
    }
}

impl Problems {
    /// Remembers and logs an error, or forgets the last one. The image has the partition's name.
    pub(super) fn report<T>(
        &self,
        activity: Activity,
        partition: Option<(PartitionId, &MetadataImage)>,
        outcome: &Result<T>,
    ) {
        use ErrorCode::*;
        let (key, mut problems) = ((partition.map(|it| it.0), activity), lock(&self.0));
        let text = match outcome {
            Ok(_) if problems.get(&key).is_some_and(|it| it.outlasts_success) => return,
            Ok(_) => return drop(problems.remove(&key)),
            // The log or the metadata have changed meanwhile, and the next attempt goes by that.
            Err(TierError::Refused(it))
                if matches!(
                    it.code,
                    NotLeaderOrFollower
                        | FencedLeaderEpoch
                        | UnknownLeaderEpoch
                        | InvalidUpdateVersion
                        | OffsetOutOfRange
                ) =>
            {
                return;
            }
            Err(TierError::Refused(it)) if it.code == KafkaStorageError => {
                format!("{}: {}", activity.failure(), it.message)
            }
            Err(error) => format!("{}: {error}", activity.failure()),
        };
        let mut logged = problems
            .remove(&key)
            .map(|it| it.logged)
            .unwrap_or_default();
        if logged.allows() {
            let name = partition.and_then(|(id, image)| image.name_of(id));
            log::error!(
                "{}{text}",
                String::from_iter(name.map(|it| format!("partition {it}: ")))
            );
        }
        problems.insert(
            key,
            Problem {
                text,
                seen_at: Instant::now(),
                logged,
                outlasts_success: activity == Activity::Read
                    && !matches!(outcome, Err(TierError::Bucket(BucketError::Unavailable(_)))),
            },
        );
    }

    pub fn keeps_from_uploading(&self, id: PartitionId) -> bool {
        let problems = lock(&self.0);
        problems.contains_key(&(None, Activity::Registration))
            || problems.contains_key(&(Some(id), Activity::Transfer))
    }

    fn drop_outdated(&self) {
        lock(&self.0).retain(|(_, activity), it| {
            *activity != Activity::Read || it.seen_at.elapsed() < READ_PROBLEM_AGE_MAX
        });
    }

    fn of(&self, id: Option<PartitionId>) -> Vec<String> {
        lock(&self.0)
            .range((id, Activity::Registration)..=(id, Activity::Read))
            .map(|(_, it)| it.text.clone())
            .collect()
    }
}

impl Tiers {
    /// The state of this node, and of the partitions that it leads in the wanted topics. It wakes no replica.
    pub fn describe(&self, is_wanted: impl Fn(&str) -> bool) -> Response {
        let (image, mut partitions) = (self.image(), Vec::new());
        self.problems.drop_outdated();
        if self.reader.is_some() || image.remote().marker.is_some() {
            for (_, topic) in self
                .node
                .partitions
                .current()
                .topics()
                .filter(|it| is_wanted(it.0.as_str()))
            {
                partitions.extend(
                    self.led(&image, topic)
                        .filter_map(|it| self.describe_partition(&image, topic, it)),
                );
            }
        }
        let mut problems = self.problems.of(None);
        let (key, remote) = (
            self.reader.as_ref().and_then(|it| it.archive.key_id()),
            image.remote(),
        );
        if let Some((other, _)) = remote
            .brokers
            .iter()
            .find(|(_, theirs)| theirs.is_some() && **theirs != key)
        {
            problems.push(format!(
                "it doesn't have the same remote.backup_key_file as broker {other}"
            ));
        }
        if self.reader.is_some()
            && !self.backs_up()
            && !remote.has_backups()
            && remote.snapshot.is_some()
        {
            problems.push(
                "without remote.backup_key_file, the backup will be deleted after \
                 remote.delete_delay_ms"
                    .into(),
            );
        }
        if let (Err(refusal), false) = (self.reader(), partitions.is_empty()) {
            problems.push(refusal.message.to_string());
        }
        Response {
            has_bucket: self.reader.is_some(),
            backs_up: self.backs_up(),
            problems,
            metadata_saved_at: remote.snapshot.map_or(Timestamp::NONE, |it| it.at),
            is_metadata_saved: self.is_active_controller() && self.has_saved(&image),
            partitions,
        }
    }

    fn describe_partition(
        &self,
        image: &MetadataImage,
        topic: &LocalTopic,
        replica: &PartitionHandle,
    ) -> Option<RemotePartition> {
        let (id, gauges, is_tiered) = (replica.id(), replica.gauges(), topic.config.tier.is_some());
        let remote = image.remote().log(id);
        let (local, manifest) = (gauges.local_log(remote.end()), remote.manifest.as_ref());
        let (start, end) = (remote.log_start(local.start), gauges.high_watermark());
        let borrowed = manifest
            .iter()
            .flat_map(|it| &it.origins)
            .map(|it| it.offsets.end - it.offsets.start);
        let mut problems = self.problems.of(Some(id));
        if self.backs_up()
            && topic.config.tier.is_some_and(|it| !it.is_copied)
            && remote.end().max(start) < end
        {
            problems.push("remote.log.copy.disable keeps its new records out of the backup".into());
        }
        let needed = image
            .remote()
            .log_to_reach(id, self.node.controller.node)
            .end();
        (is_tiered || self.backs_up_topic(topic) || remote.restored_to.is_some()).then(|| {
            RemotePartition {
                topic: topic.name.to_string(),
                partition: id.partition,
                is_tiered,
                start,
                local_start: local.start,
                uploaded_to: remote.end().max(start),
                stable_end: end + -gauges.last_stable_offset_lag(),
                end,
                local_bytes: local.bytes,
                remote_bytes: manifest.map_or(0, |it| it.bytes),
                backlog_bytes: local.bytes_from(remote.end()),
                complete_at: manifest
                    .map(|it| it.complete_at)
                    .filter(|it| it.0 > 0)
                    .unwrap_or(Timestamp::NONE),
                unreadable_offsets: (needed - end).max(0),
                borrowed_offsets: borrowed.max().unwrap_or(0),
                problems,
            }
        })
    }
}
