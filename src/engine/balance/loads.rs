//! The sizes and the traffic of partitions, as their brokers report them outside of the metadata.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::metadata::{Broker, BrokerEpoch, MetadataImage, partition_ids_of};
use klamm_model::{BrokerId, PartitionId, TopicId, Uptime};

/// How often a report includes the sleeping replicas. One may have woken up and fallen asleep between two reports.
const EVERYTHING_INTERVAL_MS: i64 = 5 * 60 * 1000;
/// The traffic is a moving average, in which the latest report has one part in this many.
const SMOOTHING: u64 = 4;

/// The file system of a broker's logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// Its size without what is reserved for others, so that it is as full as `df` says.
    pub total_bytes: u64,
    /// What all files on it take.
    pub used_bytes: u64,
}

impl Disk {
    /// How full it would be with this many more bytes. A disk of unknown size is never full.
    pub fn percent_with(self, bytes: u64) -> u64 {
        let used = u128::from(self.used_bytes) + u128::from(bytes);
        let percent = (used * 100).checked_div(self.total_bytes.into());
        percent.map_or(0, |it| it.try_into().unwrap_or(u64::MAX))
    }
}

/// One replica in a [`LoadReport`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionLoad {
    /// The replica's partition.
    pub partition: PartitionId,
    /// The size of its log. Only the leader's counts.
    pub size_bytes: Option<u64>,
    /// What clients have written and read since the previous report.
    pub traffic_bytes: u64,
}

/// A broker's answer to the active controller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// Where its logs are.
    pub disk: Disk,
    /// The time since its previous report.
    pub elapsed_ms: i64,
    /// Whether `partitions` includes the leaders that sleep.
    pub has_everything: bool,
    /// The leaders, and all replicas that had traffic.
    pub partitions: Vec<PartitionLoad>,
}

/// When a broker has last reported.
struct Reporter {
    epoch: BrokerEpoch,
    disk: Disk,
    at: Uptime,
    everything_at: Option<Uptime>,
}

/// Partitions are missing if their value is 0.
#[derive(Default)]
pub(super) struct Loads {
    reporters: BTreeMap<BrokerId, Reporter>,
    pub sizes: BTreeMap<PartitionId, u64>,
    /// In bytes per second.
    pub traffic: BTreeMap<PartitionId, u64>,
    /// Where share groups hold records.
    pub locked: BTreeSet<PartitionId>,
}

impl Loads {
    pub fn size(&self, id: PartitionId) -> u64 {
        self.sizes.get(&id).copied().unwrap_or(0)
    }

    fn reporter(&self, broker: &Broker) -> Option<&Reporter> {
        self.reporters
            .get(&broker.id)
            .filter(|it| it.epoch == broker.epoch)
    }

    pub fn needs_everything(&self, broker: &Broker, now: Uptime) -> bool {
        let last = self.reporter(broker).and_then(|it| it.everything_at);
        last.is_none_or(|at| now - at >= EVERYTHING_INTERVAL_MS)
    }

    /// `None` unless this run of the broker has reported since that time.
    pub fn disk(&self, broker: &Broker, since: Uptime) -> Option<Disk> {
        self.reporter(broker)
            .filter(|it| it.at >= since)
            .map(|it| it.disk)
    }

    pub fn add(
        &mut self,
        reports: BTreeMap<BrokerId, LoadReport>,
        image: &MetadataImage,
        now: Uptime,
    ) {
        // A broker that misses a round hasn't lost its traffic.
        let is_missing = |id| image.is_active(id) && !reports.contains_key(&id);
        self.traffic.retain(|id, rate| {
            if !image.partition(*id).is_some_and(|it| is_missing(it.leader)) {
                *rate -= rate.div_ceil(SMOOTHING);
            }
            *rate > 0
        });
        for (id, report) in reports {
            let Some(broker) = image.broker(id) else {
                continue;
            };
            let earlier = self.reporter(broker).and_then(|it| it.everything_at);
            let everything_at = report.has_everything.then_some(now).or(earlier);
            let reporter = Reporter {
                epoch: broker.epoch,
                disk: report.disk,
                at: now,
                everything_at,
            };
            self.reporters.insert(id, reporter);
            let exists = |it: &&PartitionLoad| image.topic(it.partition.topic_id).is_some();
            for load in report.partitions.iter().filter(exists) {
                self.add_partition(load, report.elapsed_ms.max(1).unsigned_abs());
            }
        }
    }

    fn add_partition(&mut self, load: &PartitionLoad, elapsed_ms: u64) {
        match load.size_bytes {
            Some(0) => drop(self.sizes.remove(&load.partition)),
            Some(size) => drop(self.sizes.insert(load.partition, size)),
            None => {}
        }
        if let share @ 1.. = load.traffic_bytes.saturating_mul(1000) / elapsed_ms / SMOOTHING {
            *self.traffic.entry(load.partition).or_default() += share;
        }
    }

    pub fn forget(&mut self, topic: TopicId) {
        for id in Vec::from_iter(self.sizes.range(partition_ids_of(topic)).map(|(id, _)| *id)) {
            self.sizes.remove(&id);
        }
    }
}
