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
}

impl Holds {
    /// Follows the groups' configs.
    pub fn configure(&mut self, image: &MetadataImage) {
        let configured = image.configured_groups().filter_map(|name| {
            let limits = image.share_hold_limits(name)?;
            let starts = self.0.remove(name.as_str()).and_then(|known| known.starts);
            Some((name.as_str().into(), Group { limits, starts }))
        });
        self.0 = configured.collect_map();
    }

    /// The groups whose coordinators must be asked.
    pub fn groups(&self) -> Vec<Arc<str>> {
        self.0.keys().cloned().collect()
    }

    /// Takes a coordinator's list of all of a group's partitions.
    pub fn learn(&mut self, group: &str, partitions: &[Summary]) {
        let Some(group) = self.0.get_mut(group) else {
            return;
        };
        let topics = group.starts.insert(HashMap::new());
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
        let holds = self.0.values().filter_map(|Group { limits, starts }| {
            let start = match starts {
                Some(topics) => topics.get(&id.topic_id)?.get(&id.partition).copied(),
                None => None,
            };
            // A partition that was added since, or that no member has fetched from, may be read from its first record.
            Some(Hold {
                from: start.unwrap_or(Offset::ZERO),
                limits: *limits,
            })
        });
        holds.reduce(Hold::union)
    }
}
