//! What a compaction does with transactions.
//!
//! It cleans only below the last stable offset, so each batch is either committed or aborted.
//! Aborted batches supersede nothing, and are removed. A marker is removed when all of this holds:
//!
//! - No batch of its transaction is left. From then on the marker has a delete horizon, like a
//!   tombstone, and that has passed.
//! - An earlier compaction has passed it, and the checkpoint on disk says so. So no recovery brings
//!   its transaction back from a snapshot, as an open or as an aborted one.
//! - It isn't the last marker of a remembered producer, whose epochs a replay must find.
//! - No replica is behind. One that has the transaction's batches would never learn their outcome.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::super::producer_state::is_in_transaction;
use super::super::transactions::AbortedTransactions;
use super::super::Log;
use klamm_model::{Offset, Timestamp};
use klamm_record::{BatchHeader, Retention};

/// The log's transactions when the compaction was planned.
#[derive(Debug)]
pub(super) struct PlannedTransactions {
    aborted: AbortedTransactions,
    /// The offset of each remembered producer's last marker.
    last_markers: HashSet<Offset>,
    /// Only markers below this offset may be removed.
    pub markers_go_below: Offset,
}

impl PlannedTransactions {
    pub fn of(log: &Log) -> PlannedTransactions {
        let transactions = log.producers.transactions();
        PlannedTransactions {
            aborted: transactions.aborted().clone(),
            last_markers: transactions.last_markers().collect(),
            markers_go_below: log.clean_to.min(log.checkpoint_order.clean_to()),
        }
    }

    /// Starts a pass over the batches below `end`.
    pub fn begin(&self, end: Offset) -> Transactions {
        let aborted = self.aborted.overlapping(Offset::ZERO, end).into_iter();
        Transactions {
            aborted: (aborted.map(|it| ((it.producer_id, it.marker_offset), it.first_offset)))
                .collect(),
            unfinished: HashMap::new(),
        }
    }

    /// Whether a marker stays. `batches` is what has become of its transaction in this pass.
    pub fn retention_of(
        &self,
        marker: &BatchHeader,
        batches: Option<Batches>,
        now: Timestamp,
    ) -> Retention {
        let may_go = marker.attributes.has_delete_horizon()
            && marker.base_timestamp < now
            && marker.base_offset < self.markers_go_below
            && !self.last_markers.contains(&marker.base_offset);
        match batches {
            Some(Batches::Kept) => Retention::Keep,
            // Not with batches that are only just removed: a reader may have got them.
            None if may_go => Retention::Remove,
            _ => Retention::KeepUntilHorizon,
        }
    }
}

/// What has become of a transaction's batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Batches {
    /// All of them.
    Removed,
    /// At least one.
    Kept,
}

/// The transactions during a pass over the log, from its start.
pub(super) struct Transactions {
    /// The first offsets, by producer id and marker's offset.
    aborted: BTreeMap<(i64, Offset), Offset>,
    /// By producer id, the transactions whose marker hasn't come yet.
    unfinished: HashMap<i64, Batches>,
}

impl Transactions {
    pub fn is_aborted(&self, batch: &BatchHeader) -> bool {
        let (producer, offset) = (batch.producer_id, batch.base_offset);
        let mut later = (self.aborted).range((producer, offset)..=(producer, Offset(i64::MAX)));
        is_in_transaction(batch) && later.next().is_some_and(|(_, first)| *first <= offset)
    }

    /// Records what has become of a batch.
    pub fn note(&mut self, batch: &BatchHeader, became: Batches) {
        if is_in_transaction(batch) {
            let batches = self.unfinished.entry(batch.producer_id).or_insert(became);
            *batches = became.max(*batches);
        }
    }

    /// What has become of the batches that this marker ends. `None` if there were none.
    pub fn finish(&mut self, marker: &BatchHeader) -> Option<Batches> {
        self.unfinished.remove(&marker.producer_id)
    }
}
