//! What a log and its planned reads tell each other.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, Weak};

use bytes::Bytes;

use super::super::read_buffers::Buffer;
use super::drop_behind::DropBehind;
use super::recent::RecentVerifications;
use super::{OffsetPosition, ReadBounds};
use klamm_model::{Offset, lock};

/// How many readers' positions are remembered.
const HINTS_MAX: usize = 8;

/// The positions where reads ended. A consumer's next read starts there without an index lookup.
#[derive(Debug, Default)]
pub(in super::super) struct ReadHints {
    /// The log was truncated, so these reads could return a mixture of old and new data.
    stale: AtomicBool,
    /// Each with the base offset of its segment. The newest is last.
    ends: Mutex<Vec<(Offset, OffsetPosition)>>,
    last_read: Mutex<Option<FinishedRead>>,
    pub(super) drop_behind: Mutex<DropBehind>,
    pub(super) verifications: Mutex<RecentVerifications>,
}

/// The checked batches of a read, for as long as somebody still holds them.
#[derive(Debug)]
pub(super) struct FinishedRead {
    pub bounds: ReadBounds,
    pub buffer: Weak<Buffer>,
    pub batches: Range<usize>,
}

impl ReadHints {
    pub(super) fn record_read(&self, read: FinishedRead) {
        *lock(&self.last_read) = Some(read);
    }

    pub fn record_end(&self, segment: Offset, end: OffsetPosition) {
        let mut ends = lock(&self.ends);
        ends.retain(|(_, known)| known.offset != end.offset);
        if ends.len() == HINTS_MAX {
            ends.remove(0);
        }
        ends.push((segment, end));
    }

    /// Repeats the last read without the file. A log's followers, or the groups at its end, ask for the same batches at the
    /// same moment.
    pub(super) fn repeat(&self, bounds: ReadBounds) -> Option<Bytes> {
        let last_read = lock(&self.last_read);
        let read = last_read.as_ref().filter(|read| read.bounds == bounds)?;
        let buffer = read.buffer.upgrade()?;
        Some(buffer.into_bytes().slice(read.batches.clone()))
    }

    pub fn find(&self, segment: Offset, offset: Offset) -> Option<OffsetPosition> {
        let ends = lock(&self.ends);
        let found = ends
            .iter()
            .find(|(base, end)| *base == segment && end.offset == offset);
        found.map(|(_, end)| *end)
    }

    /// Whether the log was truncated since.
    pub fn is_stale(&self) -> bool {
        self.stale.load(Ordering::Acquire)
    }

    /// Invalidates these hints, and the reads that were planned with them.
    pub fn retire(&self) {
        self.stale.store(true, Ordering::Release);
    }
}
