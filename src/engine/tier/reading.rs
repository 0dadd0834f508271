//! Answers clients from both tiers. The replica is always asked first, and the pointer is read afterwards, so that it covers
//! whatever the replica has deleted.

use std::ops::Range;

use klamm_model::{BrokerId, LeaderEpoch, Offset, PartitionId, Timestamp, TimestampedOffset};

use super::{ObjectName, RemoteLog};
use crate::metadata::MetadataImage;

/// Where the record at an offset is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// The replica's answer counts.
    Replica,
    /// In an object of this manifest.
    Bucket(ObjectName),
    /// Nowhere. This is the only answer after which a consumer skips records.
    Deleted,
    /// This node can't tell, so the consumer has to try again.
    Unknown,
}

/// What ListOffsets asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetQuery {
    /// The start of the whole log.
    Earliest,
    /// The last offset in the bucket.
    LatestTiered,
    /// The first offset that is yet to be uploaded.
    EarliestPendingUpload,
    /// The record with the largest timestamp.
    LargestTimestamp,
    /// The first record with this timestamp or a later one.
    AtOrAfter(Timestamp),
    /// An end of the replica's own log.
    Local,
}

/// The bucket may have a better answer to an [`OffsetQuery`] than the replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The manifest whose objects are searched.
    pub manifest: ObjectName,
    /// The offsets that only the bucket has.
    pub offsets: Range<Offset>,
    /// A record with an earlier timestamp doesn't count. Of equal timestamps, the first record does.
    pub least: Timestamp,
}

impl MetadataImage {
    /// For a consumer that reads from this broker's replica, whose own log begins at `local_start`.
    pub fn locate(
        &self,
        id: PartitionId,
        offset: Offset,
        broker: BrokerId,
        local_start: Offset,
    ) -> Location {
        let remote = self.remote().log(id);
        let start = remote.log_start(local_start);
        // A follower can get its leader's start before the metadata that explain it, even before it learns that the topic is
        // tiered. Its consumers then return to the leader.
        let may_lag = || {
            self.remote().marker.is_some()
                && self
                    .partition(id)
                    .is_some_and(|partition| partition.leader != broker)
        };
        match remote.tier() {
            _ if offset >= local_start.max(start) => Location::Replica,
            None if may_lag() => Location::Unknown,
            _ if offset < start => Location::Deleted,
            Some(tier) if offset < tier.end => Location::Bucket(tier.name),
            _ => Location::Unknown,
        }
    }
}

impl RemoteLog {
    /// Corrects the replica's answer. The result holds unless the search, if there is one, finds a record.
    pub fn find_offset(
        &self,
        query: OffsetQuery,
        local: TimestampedOffset,
        local_start: Offset,
    ) -> (TimestampedOffset, Option<Search>) {
        let start = self.log_start(local_start);
        let at = |offset, epoch: Option<LeaderEpoch>| TimestampedOffset {
            offset,
            timestamp: Timestamp::NONE,
            leader_epoch: epoch.unwrap_or(LeaderEpoch::NONE),
        };
        // The replica follows a deletion a moment after the metadata.
        let is_deleted = (Offset::ZERO..start).contains(&local.offset);
        let local = if is_deleted { at(start, None) } else { local };
        let Some(tier) = self.tier() else {
            return (local, None);
        };
        let search = |least| {
            (start < local_start && tier.newest >= Some(least)).then_some(Search {
                manifest: tier.name,
                offsets: start..local_start,
                least,
            })
        };
        match query {
            OffsetQuery::Earliest if start < local.offset => (
                at(start, tier.first_epoch.filter(|_| tier.start == start)),
                None,
            ),
            OffsetQuery::LatestTiered if tier.end > start => {
                (at(tier.end + -1, tier.last_epoch), None)
            }
            OffsetQuery::EarliestPendingUpload => (at(self.end(), None), None),
            OffsetQuery::LargestTimestamp => (local, search(local.timestamp)),
            OffsetQuery::AtOrAfter(time) => (local, search(time)),
            _ => (local, None),
        }
    }
}
