//! [`Traffic`]: counts what clients write and read, for each topic and for the node.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};

use klamm_model::{TopicId, lock};

/// Counters that only grow, with the meaning of Kafka's `BrokerTopicMetrics`.
#[derive(Default)]
pub struct Traffic {
    records_in: AtomicU64,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    produce_requests: AtomicU64,
    produce_requests_failed: AtomicU64,
    fetch_requests: AtomicU64,
    fetch_requests_failed: AtomicU64,
}

/// The values of the counters at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrafficCounts {
    /// Records that the leader has appended.
    pub records_in: u64,
    /// Of their batches, as they are stored.
    pub bytes_in: u64,
    /// Sent to consumers.
    pub bytes_out: u64,
    /// A request with several partitions counts once for each.
    pub produce_requests: u64,
    /// Of `produce_requests`.
    pub produce_requests_failed: u64,
    /// A request with several partitions counts once for each.
    pub fetch_requests: u64,
    /// Of `fetch_requests`.
    pub fetch_requests_failed: u64,
}

/// The traffic that one append message added to a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Appended {
    pub records: u64,
    pub bytes: u64,
    pub requests: u64,
    pub failed: u64,
}

impl Traffic {
    pub(crate) fn appended(&self, appended: Appended) {
        self.records_in.fetch_add(appended.records, Relaxed);
        self.bytes_in.fetch_add(appended.bytes, Relaxed);
        self.produce_requests.fetch_add(appended.requests, Relaxed);
        if appended.failed > 0 {
            self.produce_requests_failed
                .fetch_add(appended.failed, Relaxed);
        }
    }

    pub(crate) fn fetched(&self, is_ok: bool) {
        self.fetch_requests.fetch_add(1, Relaxed);
        if !is_ok {
            self.fetch_requests_failed.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn sent(&self, bytes: usize) {
        self.bytes_out.fetch_add(bytes as u64, Relaxed);
    }

    /// As of now.
    pub fn counts(&self) -> TrafficCounts {
        TrafficCounts {
            records_in: self.records_in.load(Relaxed),
            bytes_in: self.bytes_in.load(Relaxed),
            bytes_out: self.bytes_out.load(Relaxed),
            produce_requests: self.produce_requests.load(Relaxed),
            produce_requests_failed: self.produce_requests_failed.load(Relaxed),
            fetch_requests: self.fetch_requests.load(Relaxed),
            fetch_requests_failed: self.fetch_requests_failed.load(Relaxed),
        }
    }
}

/// The counters of a node.
#[derive(Default)]
pub struct NodeTraffic {
    total: Arc<Traffic>,
    /// A topic's replicas share its counters, so these don't fall when one replica moves away.
    topics: Mutex<HashMap<TopicId, Weak<Traffic>>>,
}

impl NodeTraffic {
    /// Of all partitions that this node has had since its start.
    pub fn counts(&self) -> TrafficCounts {
        self.total.counts()
    }

    /// Of each topic that has a replica here. Its counters start again if it has had none in between.
    pub fn counts_by_topic(&self) -> Vec<(TopicId, TrafficCounts)> {
        let topics = lock(&self.topics);
        let counts = topics
            .iter()
            .filter_map(|(id, it)| Some((*id, it.upgrade()?.counts())));
        counts.collect()
    }

    /// The counters that a replica adds to: its topic's and the node's.
    pub(crate) fn counters_of(&self, topic: TopicId) -> [Arc<Traffic>; 2] {
        let mut topics = lock(&self.topics);
        if topics.len() == topics.capacity() {
            topics.retain(|_, traffic| traffic.strong_count() > 0);
        }
        let entry = topics.entry(topic).or_default();
        let of_topic = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&of_topic);
        [of_topic, self.total.clone()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_keeps_the_counts_of_a_replica_that_has_moved_away() {
        let (node, topic) = (NodeTraffic::default(), TopicId::random());
        let ([moves, _], [stays, _]) = (node.counters_of(topic), node.counters_of(topic));
        moves.sent(7);
        drop(moves);
        assert_eq!(stays.counts().bytes_out, 7);
        let [other, _] = node.counters_of(TopicId::random());
        assert_eq!(other.counts().bytes_out, 0);
    }
}
