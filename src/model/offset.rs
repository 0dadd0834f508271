//! Offsets in a partition's log.

use std::ops::{Add, Sub};

use serde::{Deserialize, Serialize};

use crate::{LeaderEpoch, Timestamp};

/// A record's position in its partition, from 0. It never changes after the leader has assigned it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Offset(pub i64);

/// The place and the timestamp of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampedOffset {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// The epoch of the leader that wrote the record.
    pub leader_epoch: LeaderEpoch,
}

impl Offset {
    /// The first offset of every partition.
    pub const ZERO: Offset = Offset(0);
    /// "No offset", as Kafka writes it.
    pub const NONE: Offset = Offset(-1);
}

impl Add<i64> for Offset {
    type Output = Offset;

    fn add(self, records: i64) -> Offset {
        Offset(self.0 + records)
    }
}

/// The difference of two offsets.
impl Sub for Offset {
    type Output = i64;

    fn sub(self, other: Offset) -> i64 {
        self.0 - other.0
    }
}

display_inner!(Offset);
