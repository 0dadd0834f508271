//! The active segment: the last one of a log.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use super::super::LogError;
use super::super::append::Slices;
use super::super::direct::{DirectWrites, WriteRate};
use super::super::indexer::Indexer;
use super::super::preallocation::{Growth, Preallocation, SyncSize};
use super::super::scan::{Check, Step};
use super::sealed::{IndexFiles, SealedSegment};
use super::unsynced_tail::UnsyncedTail;
use super::{LOG_SUFFIX, LargestTimestamp, OffsetPosition, segment_path};
use crate::fs::reserve::check_room;
use crate::fs::{BLOCK_BYTES, File, FileSystem};
use crate::journal::Appended;
use klamm_model::{Offset, Timestamp};
use klamm_record::BatchHeader;

/// The last segment of a log, to which batches are appended.
#[derive(Debug)]
pub(in super::super) struct ActiveSegment {
    pub base: Offset,
    pub file: Arc<dyn File>,
    pub path: Arc<Path>,
    pub size: u64,
    /// The largest timestamp of the first batch, for rolling by time.
    pub first_timestamp: Option<Timestamp>,
    /// When the segment was created or opened, for batches without timestamps.
    pub since: Timestamp,
    pub indexer: Indexer,
    pub write_rate: WriteRate,
    /// While it is set, `file` is its file.
    pub direct: Option<DirectWrites>,
    pub preallocation: Preallocation,
    tail: UnsyncedTail,
}

impl ActiveSegment {
    pub fn new(
        file: Arc<dyn File>,
        path: PathBuf,
        size: u64,
        indexer: Indexer,
        since: Timestamp,
    ) -> ActiveSegment {
        ActiveSegment {
            base: indexer.base,
            file,
            path: path.into(),
            size,
            first_timestamp: None,
            since,
            indexer,
            preallocation: Preallocation::new(size, SyncSize::Unknown),
            tail: UnsyncedTail::new(size),
            write_rate: WriteRate::new(size, Instant::now()),
            direct: None,
        }
    }

    /// Creates an empty segment. The file's name is on disk only after the directory's next sync.
    pub fn create(
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
        base: Offset,
        now: Timestamp,
    ) -> Result<ActiveSegment, LogError> {
        let path = segment_path(dir, base, LOG_SUFFIX);
        let file = fs
            .create(&path)
            .map_err(LogError::storage("create", &path))?;
        let indexer = Indexer::new(fs, dir, base);
        Ok(ActiveSegment::new(file, path, 0, indexer, now))
    }

    /// Appends `parts`, which have `bytes` together, and extends the file for later appends. After
    /// an error the file is unchanged, unless truncating it fails too: then the second error is
    /// set.
    pub fn write(
        &mut self,
        fs: &dyn FileSystem,
        parts: &mut Slices<'_>,
        bytes: u64,
        segment_bytes: u64,
    ) -> Result<(), (io::Error, Option<io::Error>)> {
        let growth = self.grow(fs, bytes, segment_bytes).map_err(|e| (e, None))?;
        self.tail.record_write(self.size, parts, bytes);
        match growth {
            Growth::None => {}
            // An error here can be ignored, since the write reports a full disk.
            Growth::Reserve { from, bytes } => {
                let _ = self.file.preallocate(from, bytes);
            }
            Growth::Zeros(zeros) => {
                parts.push(IoSlice::new(zeros));
                if self.file.write_vectored_at(parts, self.size).is_ok() {
                    return Ok(());
                }
                // There may still be space for the batches without the zeros.
                parts.pop();
                self.cut().map_err(|e| (copy_of(&e), Some(e)))?;
                self.tail.record_write(self.size, parts, bytes);
            }
        }
        let written = self.file.write_vectored_at(parts, self.size);
        written.map_err(|e| (e, self.cut().err()))
    }

    /// Decides how to extend the file for an append. Close to the disk's reserve, nothing is allocated in advance.
    fn grow(&mut self, fs: &dyn FileSystem, bytes: u64, segment_bytes: u64) -> io::Result<Growth> {
        // Many logs never grow beyond this, and releasing reserved space is expensive.
        if self.size == 0 && bytes <= BLOCK_BYTES as u64 {
            return check_room(fs, &self.path, bytes).map(|()| Growth::None);
        }
        let before = self.preallocation.clone();
        let growth = self.preallocation.grow(self.size, bytes, segment_bytes);
        let wanted = match growth {
            Growth::None => return Ok(growth),
            Growth::Reserve { bytes, .. } => bytes,
            Growth::Zeros(zeros) => bytes + zeros.len() as u64,
        };
        if check_room(fs, &self.path, wanted).is_ok() {
            return Ok(growth);
        }
        self.preallocation = before;
        if !self.preallocation.has_reserved(self.size + bytes) {
            check_room(fs, &self.path, bytes)?;
        }
        Ok(Growth::None)
    }

    /// Truncates the file to its batches after a failed write.
    fn cut(&mut self) -> io::Result<()> {
        self.preallocation.record_truncation(self.size);
        self.tail = UnsyncedTail::new(self.size);
        self.file.set_len(self.size)
    }

    /// Keeps the journal from taking the next sync, which has to write these bytes.
    pub fn record_direct_append(&mut self, bytes: u64) {
        self.tail = UnsyncedTail::new(self.size + bytes);
    }

    /// Records that a sync has ended, which began when this segment had `size`.
    pub fn record_sync(&mut self, size: u64, is_journaled: bool) {
        self.tail.record_sync(size);
        match is_journaled {
            true => self.preallocation.record_journaled(self.size),
            false => self.preallocation.record_sync(self.size),
        }
    }

    /// All unsynced bytes, if they are few.
    pub fn small_append(&self) -> Option<Appended> {
        // The journal may sync a file after its log is gone, which must not write anything.
        self.tail
            .get()
            .filter(|_| self.direct.is_none())
            .map(|(position, bytes)| Appended {
                file: self.file.clone(),
                path: self.path.clone(),
                position,
                bytes: bytes.to_vec(),
            })
    }

    /// Takes over what the previous segment has learned about the size of syncs.
    pub fn continue_from(&mut self, before: &ActiveSegment) {
        self.preallocation = Preallocation::new(self.size, before.preallocation.syncs());
        self.write_rate = before.write_rate.for_next_segment(Instant::now());
    }

    /// Reads the first batch's timestamp after the segment was opened.
    pub fn find_first_timestamp(&mut self) -> Result<(), LogError> {
        let start = OffsetPosition::of_segment(self.base);
        let first = start.scanner(&*self.file, self.size, Check::Headers).next();
        self.first_timestamp = match first.map_err(LogError::storage("read", &self.path))? {
            Step::Batch { header, .. } => Some(header.max_timestamp),
            _ => None,
        };
        Ok(())
    }

    /// Records a batch that was written at the end.
    pub fn add_batch(&mut self, header: &BatchHeader, interval_bytes: u64) {
        self.first_timestamp.get_or_insert(header.max_timestamp);
        self.indexer.add(self.size, header, interval_bytes);
        self.size += header.size() as u64;
    }

    pub fn largest(&self) -> Option<LargestTimestamp> {
        self.indexer.largest
    }

    /// Seals the segment, which ends at `next`. Returns it with the files that must be synced.
    pub fn seal(self, next: Offset) -> (SealedSegment, Vec<Arc<dyn File>>) {
        if let Err(e) = self.file.set_len(self.size) {
            log::warn!(
                "can't release the space reserved for {}: {e}",
                self.path.display()
            );
        }
        let sealed = SealedSegment::new(self.base, next, self.size);
        let largest = self.largest();
        let mut files = vec![self.file];
        let indexes = match self.indexer.finish() {
            Ok(indexes) => {
                files.extend(indexes);
                IndexFiles::InPlace
            }
            Err(e) => {
                log::warn!("can't write the indexes of {}: {e}", self.path.display());
                IndexFiles::Missing
            }
        };
        sealed.set_known(largest, indexes);
        (sealed, files)
    }
}

/// For an error that is returned twice.
fn copy_of(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
