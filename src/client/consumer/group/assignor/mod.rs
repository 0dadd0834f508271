//! The assignment of partitions by a group's leader: pure functions with deterministic results.

mod copartitioned;
mod range;
mod round_robin;
mod sticky;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use copartitioned::TopicSet;

use super::TopicPartition;
use crate::consumer_protocol::Subscription;

/// An assignment strategy, as in the `partition.assignment.strategy` of Kafka's clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Spreads partitions evenly and moves as few as possible. Members keep reading their remaining partitions
    /// during a rebalance (KIP-429): a partition that moves is revoked in one generation and assigned in the next.
    CooperativeSticky,
    /// Assigns each member a range of each topic, so that it gets the same partition numbers of several topics.
    /// Members give up all partitions before a rebalance.
    Range,
    /// Assigns the partitions of all topics in turn. Members give up all partitions before a rebalance.
    RoundRobin,
}

/// Each topic's number of partitions.
pub(super) type PartitionCounts = BTreeMap<Arc<str>, i32>;

/// Partitions by member id. Includes members without partitions, since Java's consumer needs an answer.
pub(super) type Assignments = BTreeMap<String, BTreeSet<TopicPartition>>;

/// A member, as its group's leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub subscription: Subscription,
}

impl Member {
    /// The sort order: static members first, by an id that survives restarts.
    fn rank(&self) -> (bool, &str) {
        match &self.instance_id {
            Some(instance) => (false, instance),
            None => (true, &self.id),
        }
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        self.subscription.topics.contains(topic)
    }
}

impl Assignor {
    /// All strategies.
    pub const ALL: [Assignor; 3] = [
        Assignor::CooperativeSticky,
        Assignor::Range,
        Assignor::RoundRobin,
    ];

    /// The strategy's name in Kafka's protocol.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::CooperativeSticky => "cooperative-sticky",
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
        }
    }

    pub(super) fn named(name: &str) -> Option<Assignor> {
        let mut all = Assignor::ALL.into_iter();
        all.find(|assignor| assignor.name() == name)
    }

    pub(super) fn is_cooperative(self) -> bool {
        matches!(self, Assignor::CooperativeSticky)
    }

    /// Assigns each partition to a member that subscribes to its topic. A cooperative assignment leaves out
    /// partitions that another member still owns.
    pub(super) fn assign(self, counts: &PartitionCounts, members: &[Member]) -> Assignments {
        let mut members: Vec<&Member> = members.iter().collect();
        members.sort_by(|a, b| a.rank().cmp(&b.rank()));
        let mut assignments = match self {
            Assignor::CooperativeSticky => sticky::assign(counts, &members),
            Assignor::Range => range::assign(counts, &members),
            Assignor::RoundRobin => round_robin::assign(counts, &members),
        };
        for member in members {
            assignments.entry(member.id.clone()).or_default();
        }
        assignments
    }
}
