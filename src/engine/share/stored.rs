//! The stored state of one share-partition, and the records that change it.
//!
//! Usually one snapshot has everything. If there are many spans, they are in pages instead, and a change rewrites only its own.

use std::collections::BTreeSet;

use imbl::ordmap::DiffItem;

use super::{EpochHistory, Fence, Outcome, RecordState, Span, Spans, Summary, Totals};
use klamm_model::{Collect, LeaderEpoch, Offset, PartitionId, Timestamp};

/// The most spans that a snapshot has.
const INLINE_SPANS_MAX: usize = 256;
/// A page has the spans that begin in this many offsets. It is a part of the format.
const PAGE_OFFSETS: i64 = 256;
/// With this many pages, a batch stays well below a megabyte.
const PAGES_PER_BATCH: usize = 16;
const LAST_OFFSET: Offset = Offset(i64::MAX);

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Snapshot {
    pub fence: Fence,
    /// The number of the last write with this fence.
    pub sequence: i32,
    pub leader_epoch: LeaderEpoch,
    pub history: EpochHistory,
    pub start: Offset,
    pub written: Timestamp,
    pub spans: Spans,
    pub totals: Totals,
}

/// The content of a record. `None` and an empty page are tombstones.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Part {
    Snapshot(Option<Snapshot>),
    Page(i64, Vec<Span>),
}

/// At most one of the two has spans.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Stored {
    snapshot: Option<Snapshot>,
    paged: Spans,
}

impl Snapshot {
    pub fn new(now: Timestamp, start: Offset) -> Snapshot {
        Snapshot {
            fence: Fence {
                created: now,
                state_epoch: 0,
            },
            sequence: 0,
            leader_epoch: LeaderEpoch::NONE,
            start,
            history: EpochHistory::new(),
            written: now,
            spans: Spans::default(),
            totals: Totals::default(),
        }
    }

    /// Fences the current writer.
    pub fn hand_over(&mut self, leader_epoch: LeaderEpoch) {
        self.fence.state_epoch = self.fence.state_epoch.wrapping_add(1);
        (self.sequence, self.leader_epoch) = (0, leader_epoch);
        self.history.clear();
    }

    /// Forgets everything from this offset on.
    pub fn cut(&mut self, end: Offset) {
        self.start = self.start.min(end);
        self.spans.remove(end..LAST_OFFSET);
    }

    pub fn apply(&mut self, changes: &[Span]) {
        for Span { offsets, state } in changes.iter().cloned() {
            if let RecordState::Ended(outcome) = state {
                // A write that was interrupted between its batches repeats some changes.
                let count = self
                    .spans
                    .unfinished(offsets.start.max(self.start)..offsets.end);
                *match outcome {
                    Outcome::Accepted => &mut self.totals.accepted,
                    Outcome::Failed => &mut self.totals.failed,
                    Outcome::Lost => &mut self.totals.lost,
                } += count;
            }
            self.spans.set(Span {
                offsets,
                state: state.as_stored(),
            });
        }
        let first = self
            .spans
            .at(self.start)
            .filter(|it| it.state == RecordState::Finished);
        self.start = first.map_or(self.start, |it| it.offsets.end);
        self.spans.remove(Offset::NONE..self.start);
    }

    /// Includes the losses below this start of the log, which the leader stores only when a member fetches.
    pub fn totals(&self, log_start: Offset) -> Totals {
        let unnoticed = match self.start {
            Offset::NONE => 0,
            start => self.spans.unfinished(start..log_start),
        };
        Totals {
            lost: self.totals.lost + unnoticed,
            ..self.totals
        }
    }

    pub fn summary(&self, partition: PartitionId, from: Offset) -> Summary {
        let finished = self
            .spans
            .from(from)
            .filter(|it| it.state == RecordState::Finished);
        Summary {
            partition,
            fence: self.fence,
            leader_epoch: self.leader_epoch,
            start: self.start,
            finished: finished
                .map(|it| it.offsets.end - it.offsets.start.max(from))
                .sum(),
        }
    }
}

impl Stored {
    /// The whole state, with the spans of its pages.
    pub fn get(&self) -> Option<Snapshot> {
        let mut whole = self.snapshot.clone()?;
        if whole.spans.0.is_empty() {
            whole.spans = self.paged.clone();
        }
        Some(whole)
    }

    pub fn is_vacant(&self) -> bool {
        self.snapshot.is_none() && self.paged.0.is_empty()
    }

    pub fn replay(&mut self, part: &Part) {
        match part {
            Part::Snapshot(snapshot) => self.snapshot = snapshot.clone(),
            Part::Page(number, spans) => {
                for old in self.page(*number) {
                    self.paged.0.remove(&old.offsets.start);
                }
                self.paged.extend(spans.iter().cloned());
            }
        }
    }

    /// Changes to this whole state, and returns the records for that. The snapshot is the last.
    pub fn set(&mut self, mut snapshot: Option<Snapshot>) -> Vec<Part> {
        let large = snapshot
            .as_mut()
            .filter(|it| it.spans.0.len() > INLINE_SPANS_MAX);
        let paged = large
            .map(|it| std::mem::take(&mut it.spans))
            .unwrap_or_default();
        let changed = self
            .paged
            .0
            .diff(&paged.0)
            .map(|item| match item {
                DiffItem::Add(first, _)
                | DiffItem::Remove(first, _)
                | DiffItem::Update {
                    new: (first, _), ..
                } => page_of(*first),
            })
            .collect_set();
        *self = Stored { snapshot, paged };
        let pages = changed
            .into_iter()
            .map(|number| Part::Page(number, self.page(number)));
        pages
            .chain([Part::Snapshot(self.snapshot.clone())])
            .collect()
    }

    fn page(&self, number: i64) -> Vec<Span> {
        let offsets = Offset(number * PAGE_OFFSETS)..Offset((number + 1) * PAGE_OFFSETS);
        self.paged
            .0
            .range(offsets)
            .map(|(_, span)| span.clone())
            .collect()
    }
}

/// Removes as many of the first changes as fit into one batch.
pub(super) fn next_batch<'a>(changes: &mut &'a [Span]) -> &'a [Span] {
    let mut pages = BTreeSet::new();
    let fitting = changes.iter().take_while(|it| {
        pages.extend([it.offsets.start, it.offsets.end].map(page_of));
        pages.len() <= PAGES_PER_BATCH
    });
    let count = fitting.count();
    changes.split_off(..count).unwrap_or_default()
}

fn page_of(offset: Offset) -> i64 {
    offset.0 / PAGE_OFFSETS
}
