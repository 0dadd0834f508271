//! What a compaction does with transactions.
//!
//! It cleans only below the last stable offset, so each batch is either committed or aborted.
//! Aborted batches supersede nothing, and are removed. A marker is removed like a tombstone
//! (`deletions`) once no batch of its transaction is left, unless it is the last marker of a
//! remembered producer, whose epochs a replay must find.

use std::collections::{HashMap, HashSet};

use super::super::Log;
use super::super::producer_state::is_in_transaction;
use super::super::transactions::{AbortedBatches, AbortedTransactions};
use super::deletions::Deletions;
use klamm_model::Offset;
use klamm_record::{BatchHeader, Retention};

/// The log's transactions when the compaction was planned.
#[derive(Debug)]
pub(super) struct PlannedTransactions {
    aborted: AbortedTransactions,
    /// The offset of each remembered producer's last marker.
    last_markers: HashSet<Offset>,
}

impl PlannedTransactions {
    pub fn of(log: &Log) -> PlannedTransactions {
        let transactions = log.producers.transactions();
        PlannedTransactions {
            aborted: transactions.aborted().clone(),
            last_markers: transactions.last_markers().collect(),
        }
    }

    /// Starts a pass over the batches below `end`.
    pub fn begin(&self, end: Offset) -> Transactions {
        Transactions {
            aborted: self.aborted.batches(Offset::ZERO, end),
            unfinished: HashMap::new(),
        }
    }

    /// Whether a marker stays. `batches` is what has become of its transaction in this pass.
    pub fn retention_of(
        &self,
        marker: &BatchHeader,
        batches: Option<Batches>,
        deletions: &Deletions,
    ) -> Retention {
        let is_last = self.last_markers.contains(&marker.base_offset);
        match (batches, deletions.retention_of(marker, marker.base_offset)) {
            (Some(Batches::Kept), _) => Retention::Keep,
            // A reader may have got batches that are only just removed.
            (_, Retention::Remove) if batches.is_some() || is_last => Retention::KeepUntilHorizon,
            (_, retention) => retention,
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
    aborted: AbortedBatches,
    /// By producer id, the transactions whose marker hasn't come yet.
    unfinished: HashMap<i64, Batches>,
}

impl Transactions {
    pub fn is_aborted(&self, batch: &BatchHeader) -> bool {
        self.aborted.contains(batch)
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
