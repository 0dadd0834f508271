//! Sets of partitions of several topics.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::TopicId;

/// A set of partitions. It contains no topics without partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions(BTreeMap<TopicId, BTreeSet<i32>>);

impl Partitions {
    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of partitions.
    pub fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    /// Whether the set contains this partition.
    pub fn contains(&self, topic: TopicId, partition: i32) -> bool {
        let numbers = self.0.get(&topic);
        numbers.is_some_and(|numbers| numbers.contains(&partition))
    }

    /// Adds a partition. Has no effect if the set already contains it.
    pub fn insert(&mut self, topic: TopicId, partition: i32) {
        self.0.entry(topic).or_default().insert(partition);
    }

    /// The partition numbers of each topic, with the topic's id.
    pub fn by_topic(&self) -> impl ExactSizeIterator<Item = (TopicId, &BTreeSet<i32>)> {
        self.0.iter().map(|(topic, numbers)| (*topic, numbers))
    }

    /// The partition numbers of one topic.
    pub fn of_topic(&self, topic: TopicId) -> BTreeSet<i32> {
        self.0.get(&topic).cloned().unwrap_or_default()
    }

    /// All partitions, ordered by topic and number.
    pub fn iter(&self) -> impl Iterator<Item = (TopicId, i32)> + '_ {
        let topics = self.0.iter();
        topics.flat_map(|(topic, numbers)| numbers.iter().map(|number| (*topic, *number)))
    }

    /// The partitions that are in both sets.
    pub fn intersection(&self, other: &Partitions) -> Partitions {
        let both = self.iter().filter(|(t, p)| other.contains(*t, *p));
        both.collect()
    }

    /// The partitions that aren't in `other`.
    pub fn difference(&self, other: &Partitions) -> Partitions {
        let only = self.iter().filter(|(t, p)| !other.contains(*t, *p));
        only.collect()
    }

    /// Whether the two have no partition in common.
    pub fn is_disjoint(&self, other: &Partitions) -> bool {
        !self.iter().any(|(t, p)| other.contains(t, p))
    }

    /// Whether `other` contains all of these partitions.
    pub fn is_subset(&self, other: &Partitions) -> bool {
        self.iter().all(|(t, p)| other.contains(t, p))
    }
}

impl Extend<(TopicId, i32)> for Partitions {
    fn extend<I: IntoIterator<Item = (TopicId, i32)>>(&mut self, partitions: I) {
        for (topic, partition) in partitions {
            self.insert(topic, partition);
        }
    }
}

impl FromIterator<(TopicId, i32)> for Partitions {
    fn from_iter<I: IntoIterator<Item = (TopicId, i32)>>(partitions: I) -> Partitions {
        let mut set = Partitions::default();
        set.extend(partitions);
        set
    }
}
