//! Reads whole batches, from the one that contains an offset.
//!
//! The log's owner plans a read, which costs at most one index lookup. The read itself runs on
//! another thread if it has to wait for the disk. Each batch's checksum, offset and leader epoch
//! are checked before it is served. A read returns the valid batches before a damaged one. A read
//! that starts at the damage fails, with the file and the position.

mod drop_behind;
mod extent;
mod hints;
mod in_memory;
mod kept_file;
mod tail_cache;
mod verify;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use self::hints::{FinishedRead, ReadBounds};
pub(super) use self::kept_file::KeptFile;
use super::direct::DirectFile;
use super::epochs::LeaderEpochs;
use super::read_buffers::Buffer;
use super::scan::{Check, check_header, ends_too_early};
use super::segment::{LOG_SUFFIX, OffsetPosition, SealedSegment, segment_path};
use super::{Log, LogError};
use crate::fs::{File, Generation};
use klamm_model::{DirectIo, Offset, plural};
use klamm_record::BatchHeader;

pub use extent::{Extent, ReadableBytes};
pub(super) use hints::ReadHints;
pub use verify::{Verification, VerifiedBatches};

/// The least that is read at once.
const READ_BYTES_MIN: usize = 4 << 10;

/// How much more is read to skip earlier batches: somewhat more than the distance between two index
/// entries.
const SKIP_BYTES: usize = 8 << 10;

/// Whether the first batch is returned even if it exceeds the limit. Otherwise a reader with a
/// small buffer would never get past a large batch (KIP-74).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstBatch {
    /// Always, whatever its size.
    Always,
    /// Only if it fits.
    IfFits,
}

/// A planned read. It holds its open file, so the log may roll or remove segments meanwhile.
#[derive(Clone, Debug)]
pub struct ReadPlan {
    /// `None` if there is nothing to read.
    file: Option<Arc<dyn File>>,
    /// The same file, while it is written directly.
    direct: Option<Arc<DirectFile>>,
    dir: PathBuf,
    segment: Offset,
    /// The offset where the next segment starts.
    segment_end: Offset,
    start: OffsetPosition,
    /// Whether an earlier read ended at `start`. Otherwise it comes from an index, which may be
    /// wrong.
    start_is_known: bool,
    /// The end of the segment's batches.
    end_position: u64,
    from: Offset,
    upper: Offset,
    /// Where to start scanning for `upper`. `None` if that is the segment's end.
    upper_near: Option<OffsetPosition>,
    max_bytes: usize,
    first: FirstBatch,
    epochs: LeaderEpochs,
    hints: Arc<ReadHints>,
    /// `None` if the batches may not be sent from the file.
    generation: Option<Generation>,
    may_drop_behind: bool,
}

/// Reads from the page cache or from the disk. `None` if the bytes aren't cached.
type ReadAt<'a> = dyn Fn(&mut [u8], u64) -> io::Result<Option<usize>> + 'a;

/// The result of a search for batches in a buffer.
enum BatchSearch {
    /// Whole batches in this range of the buffer. The next batch starts at `end`.
    Found {
        from: usize,
        to: usize,
        end: OffsetPosition,
    },
    /// No batch that may be served.
    Nothing,
    /// The batch at `at` isn't complete in the buffer: it needs this many bytes.
    NeedMore { at: OffsetPosition, bytes: usize },
    /// The first batch to serve, or an earlier one, is damaged.
    Bad { at: OffsetPosition, reason: String },
}

impl ReadPlan {
    /// Whether there is nothing to read.
    pub fn is_empty(&self) -> bool {
        self.file.is_none()
    }

    /// The most that the read returns, unless its first batch is larger.
    pub fn bytes_max(&self) -> usize {
        let there = self.end_position - self.start.position;
        match self.file {
            Some(_) => self
                .max_bytes
                .min(usize::try_from(there).unwrap_or(usize::MAX)),
            None => 0,
        }
    }

    /// Whether the log has nothing to read beyond this plan's segment.
    pub fn reaches_end(&self) -> bool {
        self.upper <= self.segment_end
    }

    /// The same read with a lower limit.
    pub fn limited(mut self, max_bytes: usize, first: FirstBatch) -> ReadPlan {
        self.max_bytes = self.max_bytes.min(max_bytes);
        self.first = first;
        self
    }

    /// Reads from memory. `None` if the disk is needed: then call [`Self::read`] on a
    /// thread that may block.
    pub fn read_cached(&self) -> Result<Option<Bytes>, LogError> {
        let Some(file) = &self.file else {
            return Ok(Some(Bytes::new()));
        };
        if let Some(batches) = self.hints.repeat(self.bounds()) {
            return Ok(Some(batches));
        }
        if let Some(batches) = self.read_from_tail_cache()? {
            return Ok(Some(batches));
        }
        let read = |buffer: &mut [u8], position| file.read_at_cached(buffer, position);
        self.carry_out(&read, Check::Checksums)
    }

    /// Reads and waits for the disk.
    pub fn read(&self) -> Result<Bytes, LogError> {
        let Some(file) = &self.file else {
            return Ok(Bytes::new());
        };
        let read = |buffer: &mut [u8], position| file.read_at(buffer, position).map(Some);
        Ok(self.carry_out(&read, Check::Checksums)?.unwrap_or_default())
    }

    fn bounds(&self) -> ReadBounds {
        ReadBounds {
            from: self.from,
            upper: self.upper,
            max_bytes: self.max_bytes,
            first: self.first,
        }
    }

    /// The size of the first attempt. It leaves out the uncommitted batches, if their position is known.
    fn bytes_to_read(&self) -> usize {
        let skip = match self.start.offset < self.from {
            true => SKIP_BYTES,
            false => 0,
        };
        let mut bytes = self.max_bytes.saturating_add(skip);
        if let Some(upper) = self.upper_near.filter(|near| near.offset == self.upper) {
            bytes = bytes.min(upper.position.saturating_sub(self.start.position) as usize);
        }
        bytes.max(READ_BYTES_MIN)
    }

    fn carry_out(&self, read: &ReadAt<'_>, check: Check) -> Result<Option<Bytes>, LogError> {
        let mut start = self.start;
        let mut from_index = start.position != 0 && !self.start_is_known;
        let mut want = self.bytes_to_read();
        loop {
            let left = usize::try_from(self.end_position - start.position).unwrap_or(usize::MAX);
            let len = want.min(left);
            let mut buffer = Buffer::take(len);
            let read = read(buffer.bytes_mut(len), start.position)
                .map_err(|e| LogError::storage("read", &self.path())(e))?;
            let Some(read) = read else {
                return Ok(None);
            };
            match self.look(&buffer.as_ref()[..read], start, check) {
                BatchSearch::Nothing => return Ok(Some(Bytes::new())),
                BatchSearch::Found { from, to, end } => {
                    let buffer = Arc::new(buffer);
                    let read = FinishedRead {
                        bounds: self.bounds(),
                        buffer: Arc::downgrade(&buffer),
                        batches: from..to,
                    };
                    self.hints.record_read(read);
                    self.hints.record_end(self.segment, end);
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
                BatchSearch::Bad { at, .. } if from_index && at == self.start => {
                    from_index = false;
                    start = OffsetPosition::of_segment(self.segment);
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
        let file_len = self.file.as_ref().and_then(|f| f.len().ok());
        if file_len.is_some_and(|file_len| file_len >= self.end_position) {
            return Ok(None);
        }
        Err(self.corrupt(at, &format!("the file ends after {read} of {len} bytes")))
    }

    /// Searches `bytes`, which start at the batch `start`, for batches to serve.
    fn look(&self, bytes: &[u8], start: OffsetPosition, check: Check) -> BatchSearch {
        let mut next = start;
        let mut from = None;
        let mut at = 0;
        while next.position < self.end_position && next.offset < self.upper {
            let left = self.end_position - next.position;
            if left < BatchHeader::LEN as u64 && from.is_none() {
                let reason = format!("only {} left, too few for a batch", plural(left, "byte"));
                return BatchSearch::Bad { at: next, reason };
            }
            let Some(rest) = bytes.get(at..).filter(|r| r.len() >= BatchHeader::LEN) else {
                return self.found_or(from, at, next, BatchHeader::LEN);
            };
            let header = match self.check_place(rest, next) {
                Ok(header) => header,
                Err(_) if from.is_some() => break,
                Err(reason) => return BatchSearch::Bad { at: next, reason },
            };
            let size = header.size();
            if header.last_offset() >= self.from {
                if !self.takes(&header, at - from.unwrap_or(at)) {
                    break;
                }
                if rest.len() < size {
                    return self.found_or(from, at, next, size);
                }
                match self.check_content(&header, &rest[..size], check) {
                    Ok(()) => drop(from.get_or_insert(at)),
                    Err(_) if from.is_some() => break,
                    Err(reason) => return BatchSearch::Bad { at: next, reason },
                }
            }
            at += size;
            next = OffsetPosition {
                offset: header.next_offset(),
                position: next.position + size as u64,
            };
        }
        match from {
            Some(from) => BatchSearch::Found {
                from,
                to: at,
                end: next,
            },
            None if next.position == self.end_position && next.offset < self.segment_end => {
                BatchSearch::Bad {
                    at: next,
                    reason: ends_too_early(self.segment_end),
                }
            }
            None => BatchSearch::Nothing,
        }
    }

    /// Whether the read includes this batch, after others of `bytes` together.
    fn takes(&self, header: &BatchHeader, bytes: usize) -> bool {
        let always = bytes == 0 && self.first == FirstBatch::Always;
        header.next_offset() <= self.upper && (always || bytes + header.size() <= self.max_bytes)
    }

    /// The batches that were found before `next`, or a request for the `bytes` that the batch there
    /// needs.
    fn found_or(
        &self,
        from: Option<usize>,
        at: usize,
        next: OffsetPosition,
        bytes: usize,
    ) -> BatchSearch {
        match from {
            Some(from) => BatchSearch::Found {
                from,
                to: at,
                end: next,
            },
            None => BatchSearch::NeedMore { at: next, bytes },
        }
    }

    fn check_place(&self, bytes: &[u8], at: OffsetPosition) -> Result<BatchHeader, String> {
        let header = BatchHeader::decode(bytes).map_err(|e| e.to_string())?;
        check_header(&header, at.offset, self.end_position - at.position)?;
        // Otherwise a reader would wait for an offset that doesn't exist.
        if header.next_offset() > self.segment_end {
            let (next, end) = (header.next_offset(), self.segment_end);
            return Err(format!(
                "the batch ends at offset {next}, but its segment ends at {end}"
            ));
        }
        Ok(header)
    }

    fn check_content(
        &self,
        header: &BatchHeader,
        bytes: &[u8],
        check: Check,
    ) -> Result<(), String> {
        if check == Check::Checksums {
            header.check_crc(bytes).map_err(|e| e.to_string())?;
        }
        self.check_epoch(header)
    }

    fn check_epoch(&self, header: &BatchHeader) -> Result<(), String> {
        match self.epochs.of(header.base_offset) {
            Some(epoch) if epoch != header.leader_epoch => Err(format!(
                "the batch's leader epoch is {}, but should be {epoch}",
                header.leader_epoch
            )),
            _ => Ok(()),
        }
    }

    fn path(&self) -> PathBuf {
        segment_path(&self.dir, self.segment, LOG_SUFFIX)
    }

    fn corrupt(&self, at: OffsetPosition, reason: &str) -> LogError {
        if self.hints.is_stale() {
            return LogError::Truncated;
        }
        LogError::corrupt(self.path(), at, reason.to_owned())
    }
}

impl Log {
    /// Plans a read from the batch that contains `from`. It returns whole batches below `upper`, of
    /// at most `max_bytes` together, from one segment.
    pub fn plan_read(
        &self,
        from: Offset,
        upper: Offset,
        max_bytes: usize,
        first: FirstBatch,
    ) -> Result<ReadPlan, LogError> {
        if from < self.start_offset || from > self.end_offset {
            return Err(LogError::OffsetOutOfRange {
                asked: from,
                start: self.start_offset,
                end: self.end_offset,
            });
        }
        let upper = upper.min(self.end_offset);
        let (segment, segment_end, end_position) = self.segment_with(from);
        let direct = self
            .active
            .direct
            .as_ref()
            .filter(|_| segment == self.active.base);
        let mut plan = ReadPlan {
            file: None,
            direct: direct.map(|it| it.file.clone()),
            dir: self.dir.clone(),
            segment,
            segment_end,
            start: OffsetPosition::of_segment(segment),
            start_is_known: false,
            end_position,
            from,
            upper,
            upper_near: (from < upper && upper < segment_end).then(|| self.start_for(upper)),
            max_bytes,
            first,
            epochs: self.epochs.clone(),
            hints: self.hints.clone(),
            generation: None,
            may_drop_behind: false,
        };
        if from < upper {
            plan.file = Some(self.segment_file(segment)?);
            let known = self.hints.find(segment, from);
            plan.start_is_known = known.is_some();
            plan.start = known.unwrap_or_else(|| self.start_for(from));
            // Compaction leaves empty batches, which clients don't get.
            plan.generation = (self.config.sendfile && from >= self.clean_to && plan.is_large())
                .then(Generation::current);
            // The cleaner reads the whole log again.
            plan.may_drop_behind = plan.is_large()
                && self.config.direct_io != DirectIo::Never
                && self.config.cleanup.compaction().is_none();
        }
        Ok(plan)
    }

    /// The base offset, end offset and size of the segment that contains `offset`.
    pub(super) fn segment_with(&self, offset: Offset) -> (Offset, Offset, u64) {
        match self.sealed_with(offset) {
            Some(sealed) => (sealed.base, sealed.next, sealed.size),
            None => (self.active.base, self.end_offset, self.active.size),
        }
    }

    /// The sealed segment that contains `offset`. `None` if it is the active one.
    pub(super) fn sealed_with(&self, offset: Offset) -> Option<&SealedSegment> {
        if offset >= self.active.base {
            return None;
        }
        let after = self.sealed.partition_point(|s| s.base <= offset);
        self.sealed.get(after.checked_sub(1)?).map(Arc::as_ref)
    }

    /// Where to start scanning for the batch that contains `offset`.
    pub(super) fn start_for(&self, offset: Offset) -> OffsetPosition {
        let sealed = self.sealed_with(offset);
        let segment = sealed.map_or(self.active.base, |s| s.base);
        if let Some(start) = self.hints.find(segment, offset) {
            return start;
        }
        match sealed {
            Some(sealed) => sealed.start_for(&self.fs, &self.dir, offset),
            None => self.active.indexer.start_for(offset),
        }
    }

    /// A segment's data file. That of the last sealed segment that was read stays open.
    pub(super) fn segment_file(&self, base: Offset) -> Result<Arc<dyn File>, LogError> {
        if base == self.active.base {
            return Ok(self.active.file.clone());
        }
        let mut last_read = self.last_read.borrow_mut();
        if let Some(kept) = last_read.as_ref().filter(|kept| kept.base == base) {
            return Ok(kept.file.clone());
        }
        *last_read = None;
        let path = segment_path(&self.dir, base, LOG_SUFFIX);
        let file = self.fs.open_read_only(&path);
        let file = file.map_err(LogError::storage("open", &path))?;
        *last_read = KeptFile::new(base, file.clone());
        Ok(file)
    }
}

#[cfg(test)]
mod tests;
