//! The aborted transactions of a partition, which readers of committed records must skip.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::log::producer_state::is_in_transaction;
use klamm_model::{Collect, Offset};
use klamm_record::BatchHeader;

/// How many transactions share an allocation. It is also the most that a change copies.
const CHUNK_LEN: usize = 256;

/// A transaction that has batches in the partition and was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// Its producer.
    pub producer_id: i64,
    /// The base offset of its first batch.
    pub first_offset: Offset,
    /// The offset of its marker.
    pub marker_offset: Offset,
    /// No transaction with a later marker starts below this offset.
    pub(super) decided_to: Offset,
}

/// Tells which batches of a part of the log are aborted.
pub struct AbortedBatches {
    /// By producer id and marker's offset.
    first_offsets: BTreeMap<(i64, Offset), Offset>,
}

impl AbortedBatches {
    /// Whether the batch has records of an aborted transaction.
    pub fn contains(&self, batch: &BatchHeader) -> bool {
        let producer = batch.producer_id;
        let later = (producer, batch.base_offset)..=(producer, Offset(i64::MAX));
        let next = self.first_offsets.range(later).next();
        is_in_transaction(batch) && next.is_some_and(|(_, first)| *first <= batch.last_offset())
    }
}

/// A run of transactions. It isn't empty.
#[derive(Clone, Debug)]
struct Chunk {
    transactions: Arc<[AbortedTransaction]>,
    first_offset_min: Offset,
}

impl Chunk {
    fn of(transactions: &[AbortedTransaction]) -> Chunk {
        let first_offsets = transactions.iter().map(|aborted| aborted.first_offset);
        Chunk {
            first_offset_min: first_offsets.min().unwrap_or(Offset::ZERO),
            transactions: transactions.into(),
        }
    }

    fn last(&self) -> &AbortedTransaction {
        &self.transactions[self.transactions.len() - 1]
    }
}

/// Aborted transactions in the order of their markers.
///
/// A clone takes constant time and doesn't see later changes. So a planned read or a compaction
/// takes one to its thread, and searches it there.
#[derive(Clone, Debug, Default)]
pub struct AbortedTransactions {
    chunks: Arc<VecDeque<Chunk>>,
    /// Those after the chunks.
    newest: Arc<Vec<AbortedTransaction>>,
    /// The marker's offset of the last transaction that was forgotten.
    last_forgotten: Option<Offset>,
}

impl PartialEq for AbortedTransactions {
    fn eq(&self, other: &Self) -> bool {
        self.since(Offset::ZERO).eq(other.since(Offset::ZERO))
    }
}

impl Eq for AbortedTransactions {}

impl AbortedTransactions {
    /// Takes the producer, the first offset and the marker's offset of each, in any order.
    pub fn of(mut transactions: Vec<(i64, Offset, Offset)>) -> AbortedTransactions {
        transactions.sort_unstable_by_key(|it| it.2);
        let mut all = AbortedTransactions::default();
        for (producer_id, first_offset, marker_offset) in transactions {
            all.push(AbortedTransaction {
                producer_id,
                first_offset,
                marker_offset,
                decided_to: Offset::ZERO,
            });
        }
        all
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.newest.is_empty()
    }

    /// Those that a reader of the offsets `from..to` must know, sorted by their first offsets: they
    /// start below `to`, and their markers aren't below `from`.
    pub fn overlapping(&self, from: Offset, to: Offset) -> Vec<AbortedTransaction> {
        let mut found = Vec::new();
        if from >= to {
            return found;
        }
        let mut search = |run: &[AbortedTransaction]| {
            let run = with_markers_from(run, from).iter();
            found.extend(run.filter(|aborted| aborted.first_offset < to));
        };
        let mut is_complete = false;
        for chunk in self.chunks.range(self.chunks_below(from)..) {
            if chunk.first_offset_min < to {
                search(&chunk.transactions);
            }
            is_complete = chunk.last().decided_to >= to;
            if is_complete {
                break;
            }
        }
        if !is_complete {
            search(&self.newest);
        }
        found.sort_unstable_by_key(|aborted: &AbortedTransaction| aborted.first_offset);
        found
    }

    /// Their batches at the offsets `from..to`.
    pub fn batches(&self, from: Offset, to: Offset) -> AbortedBatches {
        let entry = |it: AbortedTransaction| ((it.producer_id, it.marker_offset), it.first_offset);
        AbortedBatches {
            first_offsets: self
                .overlapping(from, to)
                .into_iter()
                .map(entry)
                .collect_map(),
        }
    }

    /// Those that a reader of these whole batches must know, sorted by their first offsets.
    pub fn in_batches(&self, mut batches: &[u8]) -> Vec<AbortedTransaction> {
        let (mut from, mut to) = (None, Offset::ZERO);
        while let Ok(header) = BatchHeader::decode(batches) {
            from.get_or_insert(header.base_offset);
            to = header.next_offset();
            batches = batches.get(header.size()..).unwrap_or_default();
        }
        self.overlapping(from.unwrap_or(to), to)
    }

    /// Those whose markers aren't below `offset`.
    pub(super) fn since(&self, offset: Offset) -> impl Iterator<Item = &AbortedTransaction> {
        let chunks = self.chunks.range(self.chunks_below(offset)..);
        let runs = chunks.map(|chunk| &chunk.transactions[..]);
        let runs = runs.chain([&self.newest[..]]);
        runs.flat_map(move |run| with_markers_from(run, offset))
    }

    /// The marker's offset of the last transaction that [`Self::since`] leaves out, also if it was
    /// forgotten.
    pub(super) fn last_before(&self, offset: Offset) -> Option<Offset> {
        let below = self.chunks_below(offset);
        let run = self.chunks.get(below);
        let run = run.map_or(&self.newest[..], |chunk| &chunk.transactions);
        let in_run = run.iter().rfind(|aborted| aborted.marker_offset < offset);
        let last = in_run.or_else(|| Some(self.chunks[below.checked_sub(1)?].last()));
        last.map(|last| last.marker_offset).or(self.last_forgotten)
    }

    /// How many chunks have only markers below `offset`.
    fn chunks_below(&self, offset: Offset) -> usize {
        (self.chunks).partition_point(|chunk| chunk.last().marker_offset < offset)
    }

    /// An empty list that follows a forgotten transaction with this marker.
    pub(super) fn after(last_forgotten: Option<Offset>) -> AbortedTransactions {
        AbortedTransactions {
            last_forgotten,
            ..AbortedTransactions::default()
        }
    }

    /// Whether there are none, and none were forgotten.
    pub(super) fn is_unused(&self) -> bool {
        self.is_empty() && self.last_forgotten.is_none()
    }

    pub(super) fn push(&mut self, aborted: AbortedTransaction) {
        if self.newest.len() >= CHUNK_LEN {
            let full = std::mem::take(&mut self.newest);
            Arc::make_mut(&mut self.chunks).push_back(Chunk::of(&full));
        }
        Arc::make_mut(&mut self.newest).push(aborted);
    }

    /// Removes the last transaction if its marker has this offset.
    pub(super) fn remove_last_if_at(&mut self, offset: Offset) {
        if self.since(offset).next().is_none() {
            return;
        }
        if self.newest.is_empty() {
            let last = Arc::make_mut(&mut self.chunks).pop_back();
            self.newest = Arc::new(last.map_or(Vec::new(), |last| last.transactions.to_vec()));
        }
        Arc::make_mut(&mut self.newest).pop();
    }

    /// Forgets those whose markers are below `offset`.
    pub(super) fn forget_below(&mut self, offset: Offset) {
        let last = self.last_before(offset);
        if last == self.last_forgotten {
            return;
        }
        self.last_forgotten = last;
        let below = self.chunks_below(offset);
        let chunks = Arc::make_mut(&mut self.chunks);
        chunks.drain(..below);
        match chunks.front_mut() {
            Some(first) => *first = Chunk::of(with_markers_from(&first.transactions, offset)),
            None => self.newest = Arc::new(with_markers_from(&self.newest, offset).to_vec()),
        }
    }
}

fn with_markers_from(run: &[AbortedTransaction], offset: Offset) -> &[AbortedTransaction] {
    &run[run.partition_point(|aborted| aborted.marker_offset < offset)..]
}
