//! Which node coordinates a group or a transactional id.

use crate::metadata::MetadataImage;
use klamm_model::{BrokerId, LeaderEpoch};

/// Where a key's coordinator is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Location {
    /// The partition of the coordinators' topic that has the key's records.
    pub partition: i32,
    /// That partition's leader, or [`BrokerId::NONE`].
    pub node: BrokerId,
    /// That partition's leader epoch.
    pub epoch: LeaderEpoch,
}

impl Location {
    /// `None` if the coordinators' topic doesn't exist yet.
    pub fn of(image: &MetadataImage, topic: &str, key: &str) -> Option<Location> {
        let topic = image.topic_by_name(topic)?;
        let number = partition_of(key, i32::try_from(topic.partitions.len()).ok()?);
        let partition = topic.partition(number)?;
        Some(Location {
            partition: number,
            node: partition.leader,
            epoch: partition.leader_epoch,
        })
    }
}

/// The partition of an internal topic that holds the records of a group or a transactional id. Computed from Java's
/// `String.hashCode`, as in Kafka's tools.
pub fn partition_of(key: &str, partitions: i32) -> i32 {
    let hash = key.encode_utf16().fold(0i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    });
    // `i32::MIN` has no positive counterpart.
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}
