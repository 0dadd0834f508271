//! A partition's log with the broker's state of its transactions, and the checks of what is appended and read.

use klamm::engine::group::GroupRecord;
use klamm::model::{Marker, Offset, Outcome, ProducerIdentity, TransactionVersion};
use klamm::storage::log::{PartitionTransactions, TransactionUndo};

use super::events::{Batch, Env, SentMarker};
use super::rules::{Broken, Invariant};

/// Each entry has one offset. `transaction` is its transaction in the history.
#[derive(Debug)]
pub enum Entry {
    Batch {
        producer: ProducerIdentity,
        value: u64,
        transaction: Option<usize>,
        /// If it comes from the group coordinator.
        record: Option<GroupRecord>,
    },
    Marker {
        marker: Marker,
        transaction: Option<usize>,
    },
    /// A record of the group coordinator, outside of transactions.
    Plain(GroupRecord),
}

#[derive(Default)]
pub struct Log {
    pub entries: Vec<Entry>,
    pub high_watermark: usize,
    pub transactions: PartitionTransactions,
    partition: usize,
    /// One for each entry.
    undos: Vec<Option<TransactionUndo>>,
    /// The largest last stable offset so far.
    stable: usize,
}

fn offset(index: usize) -> Offset {
    Offset(index as i64)
}

impl Log {
    pub fn new(partition: usize) -> Log {
        Log {
            partition,
            ..Log::default()
        }
    }

    /// Stands for the check of sequences.
    pub fn has_batch(&self, batch: &Batch) -> bool {
        let mut entries = self.entries.iter();
        entries.any(|entry| matches!(entry, Entry::Batch { value, .. } if *value == batch.value))
    }

    pub fn append_batch(&mut self, env: &mut Env, batch: &Batch, record: Option<GroupRecord>) {
        let history = &mut env.history;
        let transaction = history.transaction_before(batch.producer.id, usize::MAX);
        let known = transaction.map(|number| &history.transactions[number]);
        let is_added = known.is_some_and(|known| {
            known.producer == batch.producer && known.partitions.contains(&self.partition)
        });
        let is_ended = (self.entries.iter()).any(
            |it| matches!(it, Entry::Marker { transaction: ended, .. } if *ended == transaction),
        );
        if !is_added || is_ended {
            let how = format!("{} takes {batch:?} outside of {known:?}", self.partition);
            history.violated(Invariant::BatchInTransaction, how);
        }
        let may_be_late = record.is_some() && batch.version == TransactionVersion::V1;
        if let Some(transaction) = transaction.filter(|_| !may_be_late) {
            history.appended(batch.attempt, transaction);
        }
        self.append(Entry::Batch {
            producer: batch.producer,
            value: batch.value,
            transaction,
            record,
        });
    }

    pub fn append_marker(&mut self, env: &mut Env, sent: &SentMarker) {
        let (marker, transaction) = (sent.marker, sent.transaction);
        let (history, partition) = (&mut env.history, self.partition);
        let decided = history.outcome(transaction);
        if decided != Some(marker.outcome) {
            let how = format!("{partition} takes {sent:?}, but the decision is {decided:?}");
            history.violated(Invariant::MarkersAgree, how);
        }
        let mut markers = self.markers_of(marker.producer.id, 0);
        if let Some((_, newer)) =
            markers.find(|it| it.1.coordinator_epoch > marker.coordinator_epoch)
        {
            let how = format!("{partition} takes {marker:?} after {newer:?}");
            history.violated(Invariant::CoordinatorsAreFenced, how);
        }
        drop(markers);
        let first = self.transactions.open_from(marker.producer.id);
        let first = first.map(|first| &self.entries[first.0 as usize]);
        if matches!(first, Some(Entry::Batch { transaction: open, .. }) if *open != transaction) {
            let how = format!("in {partition}, {sent:?} ends {first:?}");
            history.violated(Invariant::BatchInTransaction, how);
        }
        self.append(Entry::Marker {
            marker,
            transaction,
        });
        if env.is(Broken::UncommittedMarkerCounts) {
            self.transactions.commit_to(offset(self.entries.len()));
        }
        self.read(env, self.stable);
    }

    pub fn append(&mut self, entry: Entry) {
        let at = offset(self.entries.len());
        self.undos.push(match &entry {
            Entry::Batch { producer, .. } => Some(self.transactions.record_batch(*producer, at)),
            Entry::Marker { marker, .. } => Some(self.transactions.record_marker(marker, at)),
            Entry::Plain(_) => None,
        });
        self.entries.push(entry);
    }

    pub fn commit_to(&mut self, env: &mut Env, high_watermark: usize) {
        self.high_watermark = high_watermark;
        self.transactions.commit_to(offset(high_watermark));
        self.read(env, self.stable);
    }

    /// Becomes the log of the next leader, which may lack what isn't committed. Its state comes from undoing those
    /// entries, or from replaying the others.
    pub fn fail_over(&mut self, env: &mut Env) {
        let uncommitted = self.entries.len() - self.high_watermark;
        let kept = self.high_watermark + env.random.below(uncommitted + 1);
        self.entries.truncate(kept);
        let undos = self.undos.split_off(kept);
        if env.random.one_in(2) && !env.is(Broken::UncommittedMarkerCounts) {
            let undos = undos.into_iter().rev().flatten();
            undos.for_each(|undo| self.transactions.undo(undo));
        } else {
            self.transactions = PartitionTransactions::default();
            self.undos.clear();
            for entry in std::mem::take(&mut self.entries) {
                self.append(entry);
            }
        }
        if env.is(Broken::OpenProducerForgotten) {
            self.transactions = PartitionTransactions::default();
            self.undos.fill(None);
        }
        self.transactions.commit_to(offset(self.high_watermark));
        self.read(env, 0);
    }

    pub fn last_stable_offset(&self) -> usize {
        let high_watermark = offset(self.high_watermark);
        (self
            .transactions
            .last_stable_offset(Offset::ZERO, high_watermark))
        .0 as usize
    }

    /// The producer's markers from this offset on, with their offsets.
    fn markers_of(&self, producer_id: i64, from: usize) -> impl Iterator<Item = (usize, &Marker)> {
        let entries = (from..).zip(&self.entries[from..]);
        entries.filter_map(move |(at, entry)| match entry {
            Entry::Marker { marker, .. } if marker.producer.id == producer_id => Some((at, marker)),
            _ => None,
        })
    }

    /// Reads up to the last stable offset, as a consumer of committed records does.
    fn read(&mut self, env: &mut Env, from: usize) {
        let (history, partition) = (&mut env.history, self.partition);
        let stable = self.last_stable_offset();
        if !(self.stable..=self.high_watermark).contains(&stable) {
            let how = format!("in {partition} it goes from {} to {stable}", self.stable);
            history.violated(Invariant::LastStableOffset, how);
        }
        self.stable = self.stable.max(stable);
        let aborted = (self.transactions.aborted()).overlapping(offset(from), offset(stable));
        for at in from..stable {
            let Entry::Batch {
                producer,
                transaction,
                ..
            } = &self.entries[at]
            else {
                continue;
            };
            let marker = self.markers_of(producer.id, at).next();
            if marker.is_none_or(|(marker, _)| marker >= self.high_watermark) {
                let how =
                    format!("offset {at} of {partition} is stable without a committed marker");
                history.violated(Invariant::LastStableOffset, how);
            }
            let is_skipped = aborted.iter().any(|it| {
                it.producer_id == producer.id
                    && (it.first_offset..it.marker_offset).contains(&offset(at))
            });
            let read = Outcome::from_committed(!is_skipped);
            let decided = history.outcome(*transaction);
            if decided != Some(read) {
                let how = format!("offset {at} of {partition} reads as {read:?}, not {decided:?}");
                history.violated(Invariant::OneOutcome, how);
            }
        }
    }
}
