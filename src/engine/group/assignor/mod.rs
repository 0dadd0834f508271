//! Assignors decide which member of a consumer group reads which partition. They are pure functions: the same group
//! always gets the same assignment. Each partition goes to one member that subscribes to its topic, if there is one.

mod range;
pub mod shared;
#[cfg(test)]
mod tests;
mod uniform;

use std::collections::{BTreeMap, BTreeSet};

use super::MemberId;
use super::consumer::Partitions;
use klamm_model::TopicId;

/// The input of an assignor.
#[derive(Clone, Debug, Default)]
pub struct GroupSpec<'a> {
    pub members: BTreeMap<&'a MemberId, MemberSpec<'a>>,
    /// All topics that members subscribe to. For each partition, the racks that have a replica of it.
    pub topics: BTreeMap<TopicId, Vec<BTreeSet<&'a str>>>,
}

#[derive(Clone, Debug, Default)]
pub struct MemberSpec<'a> {
    pub instance: Option<&'a str>,
    pub rack: Option<&'a str>,
    /// The subscribed topics. All of them are in [`GroupSpec::topics`].
    pub topics: BTreeSet<TopicId>,
    /// The member's previous target assignment.
    pub before: Partitions,
}

/// The partitions assigned to each member. Contains all members.
pub type GroupAssignment = BTreeMap<MemberId, Partitions>;

/// Kafka's server-side assignors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Distributes the partitions evenly, with as few moves as possible.
    Uniform,
    /// Gives each member a range of each topic's partitions, the same one for all topics with as many partitions.
    Range,
}

impl Assignor {
    /// In the order of Kafka's default for `group.consumer.assignors`.
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    /// The name that clients and the configuration use.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// `None` if this isn't the name of one of Kafka's server-side assignors.
    pub fn from_name(name: &str) -> Option<Assignor> {
        let mut all = Assignor::ALL.into_iter();
        all.find(|assignor| assignor.name() == name)
    }

    /// Assigns each partition of the group's topics to one member that subscribes to the topic, if there is one.
    pub fn assign(self, group: &GroupSpec<'_>) -> GroupAssignment {
        match self {
            Assignor::Uniform => uniform::assign(group),
            Assignor::Range => range::assign(group),
        }
    }
}
