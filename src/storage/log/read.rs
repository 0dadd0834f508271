//! Reads whole batches, from the one that contains an offset.
//!
//! The log's owner plans a read, which costs at most one index lookup. The read itself runs on
//! another thread if it has to wait for the disk. Each batch's checksum, offset and leader epoch
//! are checked before it is served. A read returns the valid batches before a damaged one. A read
//! that starts at the damage fails, with the file and the position.

mod bounds;
mod chunks;
mod drop_behind;
mod extent;
mod hints;
mod in_memory;
mod kept_file;
mod planned_segment;
mod recent;
mod search;
mod segment_read;
mod tail_cache;
mod verify;

use std::sync::Arc;

use bytes::Bytes;

use self::bounds::ReadBounds;
pub(super) use self::kept_file::KeptFile;
use self::planned_segment::PlannedSegment;
use self::segment_read::{SegmentRead, Shortcuts, Source, Start};
use super::segment::{LOG_SUFFIX, OffsetPosition, SealedSegment, segment_path};
use super::{Log, LogError};
use crate::fs::{File, Generation};
use klamm_model::{DirectIo, Offset};

pub use bounds::FirstBatch;
pub use chunks::ChunkChecksum;
pub use extent::{Extent, ReadableBytes};
pub(super) use hints::ReadHints;
pub use verify::{Verification, VerifiedBatches};

/// A planned read. It holds its open file, so the log may roll or remove segments meanwhile.
#[derive(Clone, Debug)]
pub struct ReadPlan(Option<SegmentRead>);

impl ReadPlan {
    /// Whether there is nothing to read.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The most that the read returns, unless its first batch is larger.
    pub fn bytes_max(&self) -> usize {
        self.0.as_ref().map_or(0, SegmentRead::bytes_max)
    }

    /// Whether the segment may have more than the limit allows.
    pub fn is_limited(&self) -> bool {
        (self.0.as_ref()).is_some_and(|read| (read.bounds.max_bytes as u64) < read.bytes_left())
    }

    /// Whether the log has nothing to read beyond this plan's segment.
    pub fn reaches_end(&self) -> bool {
        (self.0.as_ref()).is_none_or(|read| read.bounds.upper <= read.segment.end)
    }

    /// Whether [`Self::read_cached`] may have to copy and verify much. The tail cache's batches are verified already.
    pub fn is_laborious(&self) -> bool {
        (self.0.as_ref()).is_some_and(|read| read.is_large() && !read.begins_in_tail_cache())
    }

    /// The same read with a lower limit.
    pub fn limited(mut self, max_bytes: usize, first: FirstBatch) -> ReadPlan {
        if let Some(SegmentRead { bounds, .. }) = &mut self.0 {
            bounds.max_bytes = bounds.max_bytes.min(max_bytes);
            bounds.first = first;
        }
        self
    }

    /// Reads from memory. `None` if the disk is needed: then call [`Self::read`] on a
    /// thread that may block.
    pub fn read_cached(&self) -> Result<Option<Bytes>, LogError> {
        (self.0.as_ref()).map_or(Ok(Some(Bytes::new())), SegmentRead::read_cached)
    }

    /// Reads and waits for the disk.
    pub fn read(&self) -> Result<Bytes, LogError> {
        self.0.as_ref().map_or(Ok(Bytes::new()), SegmentRead::read)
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
        if from >= upper {
            return Ok(ReadPlan(None));
        }
        let segment = self.plan_segment(from)?;
        let mut read = SegmentRead {
            start: self.plan_start(segment.base, from),
            upper_near: (upper < segment.end).then(|| self.start_for(upper)),
            segment,
            bounds: ReadBounds {
                from,
                upper,
                max_bytes,
                first,
            },
            hints: self.hints.clone(),
            shortcuts: Shortcuts::default(),
        };
        if read.is_large() {
            read.shortcuts = self.shortcuts_from(from);
        }
        Ok(ReadPlan(Some(read)))
    }

    fn plan_segment(&self, offset: Offset) -> Result<PlannedSegment, LogError> {
        let (base, end, size) = self.segment_with(offset);
        let direct = (self.active.direct.as_ref()).filter(|_| base == self.active.base);
        Ok(PlannedSegment {
            file: self.segment_file(base)?,
            direct: direct.map(|direct| direct.file.clone()),
            dir: self.dir.clone(),
            base,
            end,
            size,
            epochs: self.epochs.clone(),
        })
    }

    fn plan_start(&self, segment: Offset, offset: Offset) -> Start {
        let (batch, source) = match self.hints.find(segment, offset) {
            Some(batch) => (batch, Source::EarlierRead),
            None => (self.start_for(offset), Source::Index),
        };
        Start { batch, source }
    }

    fn shortcuts_from(&self, offset: Offset) -> Shortcuts {
        Shortcuts {
            // Compaction leaves empty batches, which clients don't get.
            sendfile: (self.config.sendfile && offset >= self.clean_to).then(Generation::current),
            // The cleaner reads the whole log again.
            drop_behind: self.config.direct_io != DirectIo::Never
                && self.config.cleanup.compaction().is_none(),
        }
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
