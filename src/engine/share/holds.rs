//! Which records share groups keep from retention and compaction.
//!
//! The metadata say which groups do that, and each group's coordinator knows where its unfinished records begin. Those offsets
//! rise, so an old answer holds too much rather than too little. Until a group's first answer, it holds every partition.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::Summary;
use crate::metadata::MetadataImage;
use klamm_model::{Collect, Hold, Offset, PartitionId, RetentionLimits, TopicId};

/// What a node knows about the groups with `klamm.share.hold.ms`.
#[derive(Default)]
pub struct Holds(BTreeMap<Arc<str>, Group>);

struct Group {
    limits: RetentionLimits,
    /// The start offsets in each topic that the group has fetched from, by partition. `None` until its coordinator has answered.
    starts: Option<HashMap<TopicId, BTreeMap<i32, Offset>>>,
    /// The topics that it has begun to read on this node, which an answer that is under way may lack.
    begun: Vec<TopicId>,
}

impl Group {
    fn new(limits: RetentionLimits) -> Group {
        let (starts, begun) = Default::default();
        Group {
            limits,
            starts,
            begun,
        }
    }
}

impl Holds {
    /// Follows the groups' configs.
    pub fn configure(&mut self, image: &MetadataImage) {
        let configured = image.configured_groups().filter_map(|name| {
            let limits = image.share_hold_limits(name)?;
            let unknown = || (name.as_str().into(), Group::new(limits));
            let (name, group) = self.0.remove_entry(name.as_str()).unwrap_or_else(unknown);
            Some((name, Group { limits, ..group }))
        });
        self.0 = configured.collect_map();
    }

    /// The groups whose coordinators must be asked.
    pub fn groups(&self) -> Vec<Arc<str>> {
        self.0.keys().cloned().collect()
    }

    /// The coordinator has stored the group's start in a partition of this topic. Its hold begins at once.
    pub fn begin(&mut self, group: &str, topic: TopicId) {
        let Some(group) = self.0.get_mut(group) else {
            return;
        };
        if let Some(topics) = &mut group.starts {
            topics.entry(topic).or_default();
        }
        if !group.begun.contains(&topic) {
            group.begun.push(topic);
        }
    }

    /// Takes a coordinator's list of all of a group's partitions. The next list must not be asked for before this call.
    pub fn learn(&mut self, group: &str, partitions: &[Summary]) {
        let Some(group) = self.0.get_mut(group) else {
            return;
        };
        let begun = group.begun.drain(..).map(|topic| (topic, BTreeMap::new()));
        let topics = group.starts.insert(begun.collect());
        // Subscribing to a topic takes fewer rights than reading it.
        let read = partitions
            .iter()
            .filter(|state| state.start != Offset::NONE);
        for Summary {
            partition, start, ..
        } in read
        {
            topics
                .entry(partition.topic_id)
                .or_default()
                .insert(partition.partition, *start);
        }
    }

    /// If several groups hold a partition, their largest limits apply from their lowest offset on.
    pub fn of(&self, id: PartitionId) -> Option<Hold> {
        let holds = self.0.values().filter_map(|group| {
            let start = match &group.starts {
                Some(topics) => topics.get(&id.topic_id)?.get(&id.partition).copied(),
                None => None,
            };
            // A partition that was added since, or that no member has fetched from, may be read from its first record.
            Some(Hold {
                from: start.unwrap_or(Offset::ZERO),
                limits: group.limits,
            })
        });
        holds.reduce(Hold::union)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_begins_with_the_first_fetch_and_outlasts_an_earlier_answer() {
        let limits = RetentionLimits::default();
        let mut holds = Holds(BTreeMap::from([("workers".into(), Group::new(limits))]));
        let partition = PartitionId {
            topic_id: TopicId::NONE,
            partition: 0,
        };
        holds.learn("workers", &[]);
        assert!(holds.of(partition).is_none());
        holds.begin("workers", partition.topic_id);
        for is_held in [true, true, false] {
            assert_eq!(holds.of(partition).is_some(), is_held);
            holds.learn("workers", &[]);
        }
    }
}
