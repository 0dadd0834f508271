//! When the active controller asks for the logs of partitions without a leader. `metadata::recover_partition` decides on
//! the answers.

use std::collections::BTreeMap;

use crate::metadata::recover_partition::WAIT_FOR_OTHERS_MS;
use crate::metadata::{MetadataImage, Partition};
use klamm_model::{BrokerId, PartitionId, Uptime};

/// The most partitions of one round.
pub const SURVEYS_MAX: usize = 4_000;
/// A partition is tried again after a quarter of the time that it has waited, within these limits.
const RETRY_MS_MIN: i64 = 10;
const RETRY_MS_MAX: i64 = 5_000;

/// The partitions that wait for a comparison of their logs.
#[derive(Default)]
pub struct Recoveries {
    image: MetadataImage,
    waiting: BTreeMap<PartitionId, Waiting>,
}

struct Waiting {
    /// When the partition last changed, or a broker last started.
    since: Uptime,
    due: Uptime,
    /// The last reason that was logged.
    reason: String,
}

impl Recoveries {
    /// The partitions to ask about now, each with the time that it has waited.
    pub fn due(&mut self, image: &MetadataImage, now: Uptime) -> Vec<(PartitionId, i64)> {
        if !image.compares_logs() {
            *self = Recoveries::default();
            return Vec::new();
        }
        self.observe(image, now);
        let mut due = Vec::from_iter(self.waiting.iter_mut().filter(|(_, it)| it.due <= now));
        due.sort_by_key(|(_, it)| it.due);
        let begin = |(id, waiting): (&PartitionId, &mut Waiting)| {
            let waited_ms = now - waiting.since;
            waiting.due = now + (waited_ms / 4).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
            (*id, waited_ms)
        };
        due.into_iter().take(SURVEYS_MAX).map(begin).collect()
    }

    fn observe(&mut self, image: &MetadataImage, now: Uptime) {
        let earlier = std::mem::replace(&mut self.image, image.clone());
        let waits = |it: &Partition| {
            it.leader == BrokerId::NONE && it.replicas.iter().any(|id| image.is_active(*id))
        };
        self.waiting
            .retain(|id, _| image.partition(*id).is_some_and(waits));
        // A broker that has started may have any of the logs.
        let known = match image.has_activated_since(&earlier) {
            true => MetadataImage::default(),
            false => earlier,
        };
        for delta in image.topics_changed_since(&known) {
            for (partition, _) in delta.changed_partitions().filter(|(_, it)| waits(it)) {
                let id = PartitionId {
                    topic_id: delta.id,
                    partition,
                };
                let waiting = Waiting {
                    since: now,
                    due: now,
                    reason: String::new(),
                };
                self.waiting.insert(id, waiting);
            }
        }
    }

    /// When the next partition is due, if the metadata don't change.
    pub fn next_due(&self) -> Option<Uptime> {
        self.waiting.values().map(|it| it.due).min()
    }

    /// The partitions that have waited for more than a moment, and why.
    pub fn reasons(&self) -> impl Iterator<Item = (PartitionId, &str)> {
        let all = self.waiting.iter().map(|(id, it)| (*id, &*it.reason));
        all.filter(|(_, reason)| !reason.is_empty())
    }

    /// No leader was elected after `waited_ms`. Returns whether the reason is new, and more than a passing state.
    pub fn refused(&mut self, id: PartitionId, waited_ms: i64, reason: &str) -> bool {
        let is_news = |it: &&mut Waiting| waited_ms >= WAIT_FOR_OTHERS_MS && it.reason != reason;
        let waiting = self.waiting.get_mut(&id).filter(is_news);
        waiting.map(|it| it.reason = reason.into()).is_some()
    }
}
