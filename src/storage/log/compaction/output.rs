//! Writes a cleaned segment and its indexes to temporary files.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::super::LogError;
use super::super::index::{Entry, OffsetEntry, TimeEntry};
use super::super::indexer::Indexer;
use super::super::segment::{LOG_SUFFIX, LargestTimestamp, SUFFIXES, segment_path, sync_dir};
use crate::fs::{File, FileSystem, TEMPORARY_SUFFIX};
use klamm_model::{Offset, Timestamp};
use klamm_record::{BatchHeader, EmptyBatch, ProducerStamp, Removed};

/// How much is written and synced at once. More would delay the syncs of active logs.
const WRITE_BYTES: usize = 64 << 10;
/// After each sync, the cleaner pauses for this many times its duration.
const REST_FACTOR: u32 = 3;
/// The longest pause, even if the disk hung.
const REST_MAX: Duration = Duration::from_secs(1);

/// The path of a cleaned segment's file until it replaces the original.
pub(super) fn temporary_path(dir: &Path, base: Offset, suffix: &str) -> PathBuf {
    segment_path(dir, base, &format!("{suffix}.{TEMPORARY_SUFFIX}"))
}

/// The segment that is being written. Empty batches take the place of removed offsets.
pub(super) struct SegmentWriter {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    base: Offset,
    file: Arc<dyn File>,
    path: PathBuf,
    indexer: Indexer,
    index_interval_bytes: u64,
    written: u64,
    buffer: Vec<u8>,
    /// The offsets that were removed since the last kept batch.
    gone: Option<EmptyBatch>,
    /// The last of them that may have been a deletion.
    last_deletion: Option<Offset>,
}

/// A cleaned segment on disk, still under its temporary names.
#[derive(Debug)]
pub(super) struct CleanedSegment {
    pub size: u64,
    pub largest: Option<LargestTimestamp>,
}

impl SegmentWriter {
    pub fn create(
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
        base: Offset,
        index_interval_bytes: u64,
    ) -> Result<SegmentWriter, LogError> {
        let path = temporary_path(dir, base, LOG_SUFFIX);
        let file = fs
            .create(&path)
            .map_err(LogError::storage("create", &path))?;
        let index = temporary_path(dir, base, OffsetEntry::SUFFIX);
        let times = temporary_path(dir, base, TimeEntry::SUFFIX);
        Ok(SegmentWriter {
            fs: fs.clone(),
            dir: dir.to_owned(),
            base,
            file,
            path,
            indexer: Indexer::in_files(fs, base, index, times),
            index_interval_bytes,
            written: 0,
            buffer: Vec::with_capacity(WRITE_BYTES),
            gone: None,
            last_deletion: None,
        })
    }

    /// The position of the next batch.
    pub fn position(&self) -> u64 {
        self.written + self.buffer.len() as u64
    }

    /// Adds a batch that stays.
    pub fn keep(&mut self, batch: &[u8]) -> Result<(), LogError> {
        self.fill_gap()?;
        self.push(batch)
    }

    /// Removes a batch. Only its offsets stay.
    pub fn drop_batch(&mut self, header: &BatchHeader) -> Result<(), LogError> {
        let last_offset = header.last_offset();
        let continues = |gone: &EmptyBatch| {
            let fits = last_offset - gone.base_offset <= i64::from(i32::MAX);
            gone.leader_epoch == header.leader_epoch && fits
        };
        if !self.gone.as_ref().is_some_and(continues) {
            self.fill_gap()?;
        }
        self.gone = Some(EmptyBatch {
            base_offset: (self.gone).map_or(header.base_offset, |gone| gone.base_offset),
            last_offset,
            leader_epoch: header.leader_epoch,
            stamp: ProducerStamp::NONE,
        });
        if Removed::with(header) == Removed::Deletions {
            self.last_deletion = Some(last_offset);
        }
        Ok(())
    }

    /// The offsets after the last deletion get an empty batch of their own, so that a follower
    /// which lacks only those can keep its log.
    fn fill_gap(&mut self) -> Result<(), LogError> {
        let Some(mut gone) = self.gone.take() else {
            return Ok(());
        };
        if let Some(last_offset) = self.last_deletion.take() {
            let first = EmptyBatch {
                last_offset,
                ..gone
            };
            self.push(&first.encode_in_place_of(Removed::Deletions))?;
            gone.base_offset = last_offset + 1;
        }
        match gone.base_offset <= gone.last_offset {
            true => self.push(&gone.encode_in_place_of(Removed::Records)),
            false => Ok(()),
        }
    }

    fn push(&mut self, batch: &[u8]) -> Result<(), LogError> {
        let position = self.position();
        let header = match BatchHeader::decode(batch) {
            // The index can't hold a larger position.
            Ok(header) if position + batch.len() as u64 <= u64::from(u32::MAX) => header,
            Ok(_) => {
                return Err(LogError::CompactionFailed(
                    "a cleaned segment is too large".into(),
                ));
            }
            Err(e) => return Err(LogError::CompactionFailed(e.to_string())),
        };
        self.indexer
            .add(position, &header, self.index_interval_bytes);
        self.buffer.extend_from_slice(batch);
        match self.buffer.len() >= WRITE_BYTES {
            true => self.write_and_rest(),
            false => Ok(()),
        }
    }

    /// Writes the buffer, then pauses so that other threads can use the disk.
    fn write_and_rest(&mut self) -> Result<(), LogError> {
        let began = Instant::now();
        self.write()?;
        let rest = began.elapsed().saturating_mul(REST_FACTOR).min(REST_MAX);
        std::thread::sleep(rest);
        Ok(())
    }

    /// Writes and syncs the buffer.
    fn write(&mut self) -> Result<(), LogError> {
        let written = self
            .file
            .write_vectored_at(&[IoSlice::new(&self.buffer)], self.written);
        written.map_err(LogError::storage("write", &self.path))?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        let synced = self.file.sync_data().map_err(can_be_written_anew);
        synced.map_err(LogError::storage("sync", &self.path))
    }

    /// Writes and syncs everything. `modified` becomes the file's modification time.
    pub fn finish(mut self, modified: Timestamp) -> Result<CleanedSegment, LogError> {
        self.fill_gap()?;
        self.write()?;
        let dated = self.file.set_modified(modified);
        dated.map_err(LogError::storage("write", &self.path))?;
        let largest = self.indexer.largest;
        let indexer = std::mem::replace(
            &mut self.indexer,
            Indexer::new(&self.fs, &self.dir, self.base),
        );
        let indexes = indexer.finish();
        let synced = indexes.and_then(|files| files.iter().try_for_each(|file| file.sync_data()));
        let synced = synced.map_err(can_be_written_anew);
        synced.map_err(LogError::storage("write the indexes of", &self.path))?;
        // The temporary names must be on disk before they can be exchanged with the originals.
        sync_dir(&*self.fs, &self.dir)?;
        Ok(CleanedSegment {
            size: self.written,
            largest,
        })
    }
}

/// Removes the temporary files of a segment that isn't used.
pub(super) fn remove_temporary(fs: &dyn FileSystem, dir: &Path, base: Offset) {
    for suffix in SUFFIXES {
        // Leftover files are removed when the log is opened.
        let _ = fs.remove(&temporary_path(dir, base, suffix));
    }
}

/// Turns a failed sync into an ordinary error: the file isn't part of the log yet and can be
/// written again.
fn can_be_written_anew(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
