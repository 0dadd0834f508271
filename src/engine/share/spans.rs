//! The stored states of a share-partition's records.

use std::ops::Range;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use klamm_model::{Offset, Timestamp};

/// The state of a record after a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordState {
    /// It has had this many deliveries, and gets another at this time.
    Available(u8, Option<Timestamp>),
    /// It has had this many deliveries, and its dead letter isn't committed yet.
    Archiving(u8, Cause),
    /// It is never delivered again: Kafka's Acknowledged and Archived.
    Finished,
    /// Only in a write: the coordinator counts the outcome, and stores the record as finished. Builds before 0.5.0 can't decode it.
    Ended(Outcome),
}

/// What has become of a record that members should get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// A member has accepted it.
    Accepted,
    /// It was rejected or exhausted, and its dead letter is written if the group has a topic for that.
    Failed,
    /// It was deleted from the log before it was finished.
    Lost,
}

/// How many of a share-partition's records have had each [`Outcome`] since its last reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// See [`Outcome::Accepted`].
    pub accepted: i64,
    /// See [`Outcome::Failed`].
    pub failed: i64,
    /// See [`Outcome::Lost`]. Where the records were never read, this counts offsets, which may have had markers.
    pub lost: i64,
}

impl RecordState {
    /// The state without its outcome.
    pub fn as_stored(self) -> RecordState {
        match self {
            RecordState::Ended(_) => RecordState::Finished,
            other => other,
        }
    }
}

/// Why a record becomes a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// A member has rejected it.
    Rejected,
    /// It has reached the delivery limit.
    Exhausted,
}

/// Consecutive offsets in the same state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Never empty.
    pub offsets: Range<Offset>,
    /// That of each.
    pub state: RecordState,
}

/// Spans that don't overlap, by their first offsets. An offset outside of them has had no delivery. Clones are cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spans(pub(super) OrdMap<Offset, Span>);

impl Spans {
    /// The spans that end after this offset.
    pub fn from(&self, offset: Offset) -> impl Iterator<Item = &Span> {
        let first = self.at(offset).map_or(offset, |it| it.offsets.start);
        self.0.range(first..).map(|(_, span)| span)
    }

    /// The span that contains this offset.
    pub fn at(&self, offset: Offset) -> Option<&Span> {
        let (_, span) = self.0.get_prev(&offset)?;
        span.offsets.contains(&offset).then_some(span)
    }

    /// How many of these offsets aren't finished.
    pub(super) fn unfinished(&self, offsets: Range<Offset>) -> i64 {
        if offsets.is_empty() {
            return 0;
        }
        let inside = self
            .from(offsets.start)
            .take_while(|span| span.offsets.start < offsets.end);
        let finished = inside.filter(|span| span.state == RecordState::Finished);
        let finished = finished
            .map(|span| span.offsets.end.min(offsets.end) - span.offsets.start.max(offsets.start));
        offsets.end - offsets.start - finished.sum::<i64>()
    }

    /// Replaces the state of these offsets, and merges them with neighbours that have the same.
    pub fn set(&mut self, Span { offsets, state }: Span) {
        let neighbour = |offset| self.at(offset).filter(|it| it.state == state);
        let start = neighbour(offsets.start + -1).map_or(offsets.start, |it| it.offsets.start);
        let end = neighbour(offsets.end).map_or(offsets.end, |it| it.offsets.end);
        self.remove(start..end);
        self.insert(start..end, state);
    }

    pub(super) fn remove(&mut self, offsets: Range<Offset>) {
        let affected = self
            .from(offsets.start)
            .take_while(|it| it.offsets.start < offsets.end);
        for span in Vec::from_iter(affected.cloned()) {
            self.0.remove(&span.offsets.start);
            self.insert(span.offsets.start..offsets.start, span.state);
            self.insert(offsets.end..span.offsets.end, span.state);
        }
    }

    fn insert(&mut self, offsets: Range<Offset>, state: RecordState) {
        if !offsets.is_empty() {
            self.0.insert(offsets.start, Span { offsets, state });
        }
    }
}

impl Extend<Span> for Spans {
    fn extend<I: IntoIterator<Item = Span>>(&mut self, spans: I) {
        spans
            .into_iter()
            .for_each(|it| self.insert(it.offsets, it.state));
    }
}
