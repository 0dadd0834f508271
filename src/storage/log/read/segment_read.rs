//! Carries out a read that has something to return.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::super::read_buffers::Buffer;
use super::super::scan::Check;
use super::bounds::ReadBounds;
use super::hints::{FinishedRead, ReadHints};
use super::planned_segment::PlannedSegment;
use super::search::BatchSearch;
use super::{LogError, OffsetPosition};
use crate::fs::Generation;

/// The least that is read at once.
const READ_BYTES_MIN: usize = 4 << 10;

/// How much more is read to skip earlier batches: somewhat more than the distance between two index
/// entries.
const SKIP_BYTES: usize = 8 << 10;

/// Reads from the page cache or from the disk. `None` if the bytes aren't cached.
pub(super) type ReadAt<'a> = dyn Fn(&mut [u8], u64) -> io::Result<Option<usize>> + 'a;

#[derive(Clone, Debug)]
pub(super) struct SegmentRead {
    pub segment: PlannedSegment,
    pub bounds: ReadBounds,
    pub start: Start,
    /// Where to start scanning for the upper bound. `None` if that is the segment's end.
    pub upper_near: Option<OffsetPosition>,
    pub hints: Arc<ReadHints>,
    pub shortcuts: Shortcuts,
}

/// The batch where the search for the first batch to serve begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    pub batch: OffsetPosition,
    pub source: Source,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// It ended there.
    EarlierRead,
    /// It may be wrong.
    Index,
}

/// What a large read may do to be cheaper (ADR 0057).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Shortcuts {
    /// `None` if the batches may not be sent from the file.
    pub sendfile: Option<Generation>,
    pub drop_behind: bool,
}

impl SegmentRead {
    /// From the start to the segment's end.
    pub fn bytes_left(&self) -> u64 {
        self.segment.size - self.start.batch.position
    }

    pub fn bytes_max(&self) -> usize {
        let left = usize::try_from(self.bytes_left()).unwrap_or(usize::MAX);
        self.bounds.max_bytes.min(left)
    }

    pub fn read_cached(&self) -> Result<Option<Bytes>, LogError> {
        if let Some(batches) = self.hints.repeat(self.bounds) {
            return Ok(Some(batches));
        }
        if let Some(batches) = self.read_from_tail_cache()? {
            return Ok(Some(batches));
        }
        let file = &self.segment.file;
        let read = |buffer: &mut [u8], position| file.read_at_cached(buffer, position);
        self.carry_out(&read, Check::Checksums)
    }

    pub fn read(&self) -> Result<Bytes, LogError> {
        let file = &self.segment.file;
        let read = |buffer: &mut [u8], position| file.read_at(buffer, position).map(Some);
        Ok(self.carry_out(&read, Check::Checksums)?.unwrap_or_default())
    }

    /// The size of the first attempt. It leaves out the uncommitted batches, if their position is known.
    pub fn bytes_to_read(&self) -> usize {
        let skip = match self.start.batch.offset < self.bounds.from {
            true => SKIP_BYTES,
            false => 0,
        };
        let mut bytes = self.bounds.max_bytes.saturating_add(skip);
        if let Some(upper) = self
            .upper_near
            .filter(|near| near.offset == self.bounds.upper)
        {
            bytes = bytes.min(upper.position.saturating_sub(self.start.batch.position) as usize);
        }
        bytes.max(READ_BYTES_MIN)
    }

    pub fn carry_out(&self, read: &ReadAt<'_>, check: Check) -> Result<Option<Bytes>, LogError> {
        let mut start = self.start.batch;
        let mut from_index = start.position != 0 && self.start.source == Source::Index;
        let mut want = self.bytes_to_read();
        loop {
            let left = usize::try_from(self.segment.size - start.position).unwrap_or(usize::MAX);
            let len = want.min(left);
            let mut buffer = Buffer::take(len);
            let read = read(buffer.bytes_mut(len), start.position)
                .map_err(|e| LogError::storage("read", &self.segment.path())(e))?;
            let Some(read) = read else {
                return Ok(None);
            };
            match self.look(&buffer.as_ref()[..read], start, check) {
                BatchSearch::Nothing => return Ok(Some(Bytes::new())),
                BatchSearch::Found { from, to, end } => {
                    let buffer = Arc::new(buffer);
                    let read = FinishedRead {
                        bounds: self.bounds,
                        buffer: Arc::downgrade(&buffer),
                        batches: from..to,
                    };
                    self.hints.record_read(read);
                    self.hints.record_end(self.segment.base, end);
                    return Ok(Some(buffer.into_bytes().slice(from..to)));
                }
                BatchSearch::NeedMore { at, bytes } if at != start || bytes > read => {
                    if read < len {
                        return self.too_short(read, len, at);
                    }
                    start = at;
                    want = want.max(bytes);
                }
                BatchSearch::NeedMore { at, .. } => {
                    return Err(self.corrupt(at, "the batch's size is invalid"));
                }
                // The index may be wrong, and not the batch.
                BatchSearch::Bad { at, .. } if from_index && at == self.start.batch => {
                    from_index = false;
                    start = OffsetPosition::of_segment(self.segment.base);
                }
                BatchSearch::Bad { at, reason } => return Err(self.corrupt(at, &reason)),
            }
        }
    }

    /// Handles a read that returned fewer bytes than expected. That is normal for a cached read.
    /// Otherwise the file was truncated.
    fn too_short(
        &self,
        read: usize,
        len: usize,
        at: OffsetPosition,
    ) -> Result<Option<Bytes>, LogError> {
        let file_len = self.segment.file.len();
        if file_len.is_ok_and(|file_len| file_len >= self.segment.size) {
            return Ok(None);
        }
        Err(self.corrupt(at, &format!("the file ends after {read} of {len} bytes")))
    }

    fn corrupt(&self, at: OffsetPosition, reason: &str) -> LogError {
        if self.hints.is_stale() {
            return LogError::Truncated;
        }
        LogError::corrupt(self.segment.path(), at, reason.to_owned())
    }
}
