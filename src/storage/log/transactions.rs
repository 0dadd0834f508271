//! The transactions of one partition (KIP-98, KIP-890): which are open, which were aborted, and
//! which markers are accepted. Nothing here does I/O.
//!
//! A producer's first transactional batch opens a transaction, and its next marker ends it. So the
//! state follows from the batches alone, and is the same on each replica that has them.

mod aborted;
mod encoding;

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap, VecDeque};

pub use aborted::{AbortedBatches, AbortedTransaction, AbortedTransactions};
pub(super) use encoding::AbortedPart;

use super::AppendError;
use klamm_model::{Collect, Marker, Offset, Outcome, ProducerIdentity, TransactionVersion};

/// How many transactions may be open in a partition. Their producers are never forgotten, so this
/// is well below the number of producers that a log remembers.
pub const OPEN_TRANSACTIONS_MAX: usize = 10_000;

/// A producer that has written a transactional batch or got a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TransactionalProducer {
    epoch: i16,
    /// The first offset of its open transaction.
    open_from: Option<Offset>,
    last_marker: Option<LastMarker>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastMarker {
    offset: Offset,
    coordinator_epoch: i32,
}

/// A transaction whose marker isn't committed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ended {
    first_offset: Offset,
    marker_offset: Offset,
}

/// What an accepted marker is to the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerIs {
    /// It is to be appended.
    New,
    /// The log has it already.
    Repeated,
}

/// A producer's state before a batch or a marker, for [`PartitionTransactions::undo`].
#[derive(Clone, Copy, Debug)]
pub struct TransactionUndo {
    producer_id: i64,
    offset: Offset,
    before: Option<TransactionalProducer>,
}

/// The transactions of one partition.
///
/// A leader calls a `check_` method before each append. Every replica calls a `record_` method for
/// each transactional batch and each marker, in the order of their offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionTransactions {
    producers: HashMap<i64, TransactionalProducer>,
    /// The first offsets of the open transactions.
    open: BTreeSet<Offset>,
    /// In the order of their markers.
    ended: VecDeque<Ended>,
    /// The first offsets of the open and the ended transactions.
    unstable: BTreeSet<Offset>,
    aborted: AbortedTransactions,
}

impl PartitionTransactions {
    /// Whether there is nothing to remember.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.ended.is_empty() && self.aborted.is_unused()
    }

    /// Whether the producer has an open transaction in exactly this epoch.
    pub fn is_open(&self, producer: ProducerIdentity) -> bool {
        let known = self.producers.get(&producer.id);
        known.is_some_and(|known| known.epoch == producer.epoch && known.open_from.is_some())
    }

    /// The first offset of the producer's open transaction.
    pub fn open_from(&self, producer_id: i64) -> Option<Offset> {
        self.producers.get(&producer_id)?.open_from
    }

    /// The first offset of the oldest open transaction.
    pub fn first_open_offset(&self) -> Option<Offset> {
        self.open.first().copied()
    }

    /// The coordinator's epoch in the producer's last marker.
    pub fn coordinator_epoch(&self, producer_id: i64) -> Option<i32> {
        let marker = self.producers.get(&producer_id)?.last_marker?;
        Some(marker.coordinator_epoch)
    }

    /// The aborted transactions that have batches in the log.
    pub fn aborted(&self) -> &AbortedTransactions {
        &self.aborted
    }

    /// The offset below which each transaction has a committed marker. It is exclusive, like the
    /// high watermark, and never below the log's `start`.
    pub fn last_stable_offset(&self, start: Offset, high_watermark: Offset) -> Offset {
        let unstable = self.unstable.first().copied().unwrap_or(high_watermark);
        unstable.min(high_watermark).max(start)
    }

    /// Checks a transactional batch. Whether the coordinator knows of the transaction is for the
    /// caller to find out.
    pub fn check_batch(&self, producer: ProducerIdentity) -> Result<(), AppendError> {
        let known = self.producers.get(&producer.id);
        if let Some(known) = known.filter(|known| producer.epoch < known.epoch) {
            return Err(AppendError::stale_epoch(producer, known.epoch));
        }
        let opens = known.is_none_or(|known| known.open_from.is_none());
        match opens && self.open.len() >= OPEN_TRANSACTIONS_MAX {
            true => Err(AppendError::TooManyTransactions),
            false => Ok(()),
        }
    }

    /// Checks a producer's batch that isn't transactional.
    pub fn check_plain_batch(&self, producer_id: i64) -> Result<(), AppendError> {
        match self.open_from(producer_id) {
            Some(first_offset) => Err(AppendError::TransactionOpen {
                producer_id,
                first_offset,
            }),
            None => Ok(()),
        }
    }

    /// Checks a marker (KIP-1228).
    ///
    /// In version 2 a marker has the epoch of the producer's *next* transaction. So one with the
    /// known epoch is a repetition, and must not end a transaction that is open in this epoch. The
    /// exception is the largest epoch, which no marker can exceed.
    pub fn check_marker(
        &self,
        marker: &Marker,
        version: TransactionVersion,
    ) -> Result<MarkerIs, AppendError> {
        let Some(known) = self.producers.get(&marker.producer.id) else {
            return Ok(MarkerIs::New);
        };
        let epoch = marker.producer.epoch;
        if epoch < known.epoch {
            return Err(AppendError::stale_epoch(marker.producer, known.epoch));
        }
        let current = known.last_marker.map(|last| last.coordinator_epoch);
        if let Some(current) = current.filter(|current| marker.coordinator_epoch < *current) {
            return Err(AppendError::FencedCoordinator {
                current,
                got: marker.coordinator_epoch,
            });
        }
        match known.open_from {
            _ if version == TransactionVersion::V1 || epoch > known.epoch => Ok(MarkerIs::New),
            None => Ok(MarkerIs::Repeated),
            Some(_) if epoch == i16::MAX => Ok(MarkerIs::New),
            Some(_) => Err(AppendError::LateMarker(marker.producer)),
        }
    }

    /// Records a transactional batch with this base offset.
    pub fn record_batch(&mut self, producer: ProducerIdentity, offset: Offset) -> TransactionUndo {
        let before = self.producers.get(&producer.id).copied();
        let open_from = before.and_then(|before| before.open_from);
        if open_from.is_none() {
            self.open.insert(offset);
            self.unstable.insert(offset);
        }
        let after = TransactionalProducer {
            epoch: producer.epoch,
            open_from: open_from.or(Some(offset)),
            last_marker: before.and_then(|before| before.last_marker),
        };
        self.replace(producer.id, offset, after)
    }

    /// Records a marker at this offset.
    pub fn record_marker(&mut self, marker: &Marker, offset: Offset) -> TransactionUndo {
        let producer_id = marker.producer.id;
        if let Some(first_offset) = self.open_from(producer_id) {
            self.open.remove(&first_offset);
            self.ended.push_back(Ended {
                first_offset,
                marker_offset: offset,
            });
            if marker.outcome == Outcome::Abort {
                self.aborted.push(AbortedTransaction {
                    producer_id,
                    first_offset,
                    marker_offset: offset,
                    decided_to: self.first_open_offset().unwrap_or(offset + 1),
                });
            }
        }
        let after = TransactionalProducer {
            epoch: marker.producer.epoch,
            open_from: None,
            last_marker: Some(LastMarker {
                offset,
                coordinator_epoch: marker.coordinator_epoch,
            }),
        };
        self.replace(producer_id, offset, after)
    }

    fn replace(&mut self, id: i64, offset: Offset, by: TransactionalProducer) -> TransactionUndo {
        TransactionUndo {
            producer_id: id,
            offset,
            before: self.producers.insert(id, by),
        }
    }

    /// Undoes a `record_` call whose offset isn't committed. The newest must be undone first.
    pub fn undo(&mut self, undo: TransactionUndo) {
        if self.open.remove(&undo.offset) {
            self.unstable.remove(&undo.offset);
        }
        let last = self.ended.back().copied();
        if let Some(ended) = last.filter(|ended| ended.marker_offset == undo.offset) {
            self.ended.pop_back();
            self.open.insert(ended.first_offset);
            self.aborted.remove_last_if_at(undo.offset);
        }
        match undo.before {
            Some(before) => self.producers.insert(undo.producer_id, before),
            None => self.producers.remove(&undo.producer_id),
        };
    }

    /// Records that the markers below `high_watermark` are committed, which moves the last stable
    /// offset.
    pub fn commit_to(&mut self, high_watermark: Offset) {
        let is_committed = |ended: &Ended| ended.marker_offset < high_watermark;
        while let Some(ended) = self.ended.front().copied().filter(is_committed) {
            self.ended.pop_front();
            self.unstable.remove(&ended.first_offset);
        }
    }

    /// Forgets the aborted transactions with a marker below `offset`, whose batches were removed.
    pub fn forget_aborted_below(&mut self, offset: Offset) {
        self.aborted.forget_below(offset);
    }

    /// The producers whose last marker or open transaction is below this offset.
    pub(super) fn below(&self, offset: Offset) -> PartitionTransactions {
        let mut producers = self.producers.clone();
        producers.retain(|_, it| {
            it.open_from.take_if(|first| *first >= offset);
            it.last_marker.take_if(|marker| marker.offset >= offset);
            it.open_from.is_some() || it.last_marker.is_some()
        });
        let open = self.open.range(..offset).copied().collect_set();
        PartitionTransactions {
            producers,
            unstable: open.clone(),
            open,
            ..Default::default()
        }
    }

    pub(super) fn knows(&self, producer_id: i64) -> bool {
        self.producers.contains_key(&producer_id)
    }

    /// The offset of each producer's last marker.
    pub(super) fn last_markers(&self) -> impl Iterator<Item = Offset> + '_ {
        let producers = self.producers.values();
        producers.filter_map(|producer| Some(producer.last_marker?.offset))
    }

    /// Forgets a producer, which must have no open transaction.
    pub(super) fn forget(&mut self, producer_id: i64) -> Option<TransactionalProducer> {
        debug_assert_eq!(self.open_from(producer_id), None);
        self.producers.remove(&producer_id)
    }

    /// Undoes [`Self::forget`].
    pub(super) fn remember(&mut self, producer_id: i64, producer: TransactionalProducer) {
        self.producers.insert(producer_id, producer);
    }
}
