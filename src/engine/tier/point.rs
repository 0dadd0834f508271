//! [`RestorePoint`]: one moment of the whole cluster, from which it can be restored (ADR 0064).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use klamm_model::{LeaderEpoch, Offset, PartitionId, Timestamp};
use serde::{Deserialize, Serialize};

use super::{ObjectKind, ObjectName};
use crate::metadata::MetadataImage;

/// Identifies a point. Points are ordered by their versions, since a clock can go back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PointId {
    /// The version of its metadata.
    pub version: u64,
    /// It has everything that was acknowledged before this time.
    pub at: Timestamp,
}

/// The metadata, and what each partition had at that moment.
#[derive(Clone, Debug)]
pub struct RestorePoint {
    /// When it was taken.
    pub id: PointId,
    /// Its topics and settings.
    pub image: Arc<MetadataImage>,
    /// For all partitions that are backed up.
    pub extents: Arc<Extents>,
}

/// The partitions of a point.
pub type Extents = BTreeMap<PartitionId, Extent>;

/// What one partition has in a point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// From the log's start to its end.
    pub offsets: Range<Offset>,
    /// The producer and the first offset of each transaction that was open. A restore takes them for aborted.
    pub open_transactions: Vec<(i64, Offset)>,
    /// It has these offsets, unless the topic's uploads are turned off. `None` if nothing was ever uploaded.
    pub manifest: Option<ObjectName>,
}

impl PointId {
    /// Its object's name has the time in place of a random number, so that a listing shows it.
    pub fn name(self) -> ObjectName {
        ObjectName {
            sequence: self.version,
            epoch: LeaderEpoch(0),
            random: self.at.0 as u64,
            kind: ObjectKind::Point,
        }
    }

    /// `None` for any other object.
    pub fn of(name: ObjectName) -> Option<PointId> {
        (name.kind == ObjectKind::Point).then_some(PointId {
            version: name.sequence,
            at: Timestamp(name.random as i64),
        })
    }
}

impl RestorePoint {
    /// Whether it would add nothing to an earlier point.
    pub fn repeats(&self, earlier: &RestorePoint) -> bool {
        self.extents == earlier.extents && earlier.has_settings_of(&self.image)
    }

    /// Whether no topic or setting has changed since. A deleted topic counts even if the point never had it, since only a
    /// later point lets its objects expire.
    pub fn has_settings_of(&self, image: &MetadataImage) -> bool {
        let mut deleted = image.remote().deleted.values();
        self.image.restores_like(image) && deleted.all(|topic| topic.version <= self.id.version)
    }
}
