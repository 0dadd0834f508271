//! When a compaction removes a *deletion*: a tombstone, or the marker of a transaction.
//!
//! Whoever has the records that a deletion refers to needs the deletion too. So it is removed in a
//! later compaction than these records, and only when all of this holds:
//!
//! - It has a delete horizon, which has passed. That leaves consumers `delete.retention.ms`.
//! - An earlier compaction has passed it, and the checkpoint on disk says so. So nobody can still
//!   get these records from this log, and no recovery brings a transaction back from a snapshot.
//! - All replicas have it. Until then it gets no horizon either, so that a follower which was away
//!   finds nothing that [`BatchHeader::may_lack_deletions`], and can keep its log.

use super::super::Log;
use klamm_model::{Offset, Timestamp};
use klamm_record::{BatchHeader, Retention};

/// The limits for the deletions of one compaction.
#[derive(Debug)]
pub(super) struct Deletions {
    now: Timestamp,
    compacted_to: Offset,
    pub replicated_to: Offset,
}

impl Deletions {
    pub fn of(log: &Log, now: Timestamp) -> Deletions {
        Deletions {
            now,
            compacted_to: log.clean_to.min(log.checkpoint_order.clean_to()),
            replicated_to: log.end_offset,
        }
    }

    /// What becomes of the deletion at `offset` in `batch`, if none of its records is left.
    pub fn retention_of(&self, batch: &BatchHeader, offset: Offset) -> Retention {
        let is_due = batch.attributes.has_delete_horizon() && batch.base_timestamp < self.now;
        if offset >= self.replicated_to {
            Retention::Keep
        } else if is_due && offset < self.compacted_to {
            Retention::Remove
        } else {
            Retention::KeepUntilHorizon
        }
    }
}
