//! The segments of a log. Each is a file of batches, named by its first offset, with two indexes.
//!
//! All but the last segment are sealed: they never change, and each costs about 50 bytes of memory
//! and no file descriptor.

mod active;
mod sealed;
mod unsynced_tail;

use std::io;
use std::path::{Path, PathBuf};

use super::LogError;
use super::index::{Entry, OffsetEntry, TimeEntry};
use crate::fs::{self, FileSystem, RemovedFile};
use klamm_model::{Offset, Timestamp};
use klamm_record::BatchHeader;

pub(super) use active::ActiveSegment;
pub(super) use sealed::{IndexFiles, SealedSegment};

/// The suffix of a segment's data file.
pub(super) const LOG_SUFFIX: &str = "log";
/// The suffix of a producer snapshot.
pub(super) const SNAPSHOT_SUFFIX: &str = "snapshot";

/// The suffixes of a segment's three files.
pub(super) const SUFFIXES: [&str; 3] = [LOG_SUFFIX, OffsetEntry::SUFFIX, TimeEntry::SUFFIX];

/// Removes a file of the log, unless it is gone already.
pub(super) fn remove_if_there(
    fs: &dyn FileSystem,
    path: &Path,
) -> Result<Option<RemovedFile>, LogError> {
    fs::remove_if_there(fs, path).map_err(LogError::storage("remove", path))
}

pub(super) fn sync_dir(fs: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
    fs.sync_dir(dir).map_err(LogError::storage("sync", dir))
}

/// The path of a segment's file: `<20-digit base offset>.<suffix>`, as in Kafka.
pub(super) fn segment_path(dir: &Path, base: Offset, suffix: &str) -> PathBuf {
    dir.join(format!("{:020}.{suffix}", base.0))
}

/// The base offset in a file's name, if the name ends with `suffix`.
pub(super) fn base_of(name: &str, suffix: &str) -> Option<Offset> {
    let digits = name.strip_suffix(suffix)?.strip_suffix('.')?;
    if digits.len() != 20 {
        return None;
    }
    digits.parse().ok().filter(|o| *o >= 0).map(Offset)
}

/// The base offsets in all names that end with `suffix`, ascending.
pub(super) fn bases_of(names: &[String], suffix: &str) -> Vec<Offset> {
    let mut bases = Vec::from_iter(names.iter().filter_map(|name| base_of(name, suffix)));
    bases.sort_unstable();
    bases
}

/// The largest timestamp of a segment, and the base offset of the first batch that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LargestTimestamp {
    pub timestamp: Timestamp,
    pub offset: Offset,
}

impl LargestTimestamp {
    /// The larger one of `before` and the next batch's.
    pub fn with(
        before: Option<LargestTimestamp>,
        header: &BatchHeader,
    ) -> Option<LargestTimestamp> {
        match before {
            Some(l) if l.timestamp >= header.max_timestamp => before,
            _ => Some(LargestTimestamp {
                timestamp: header.max_timestamp,
                offset: header.base_offset,
            }),
        }
    }
}

/// An offset relative to the segment's base offset, as in the indexes.
pub(super) fn relative(base: Offset, offset: Offset) -> u32 {
    u32::try_from(offset - base).unwrap_or(u32::MAX)
}

/// The position in a segment's file where the batch with this base offset should start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OffsetPosition {
    pub offset: Offset,
    pub position: u64,
}

impl OffsetPosition {
    pub fn of_segment(base: Offset) -> OffsetPosition {
        OffsetPosition {
            offset: base,
            position: 0,
        }
    }

    /// The position in the index entry, or the segment's start if there is none.
    pub fn from_entry(base: Offset, entry: io::Result<Option<OffsetEntry>>) -> OffsetPosition {
        match entry {
            // The first batch has no entry, so a zero means a torn one. Readers might not notice: they take position 0
            // for certain, and any zeros in the file for offset 0.
            Ok(Some(entry)) if entry.relative_offset > 0 && entry.position > 0 => OffsetPosition {
                offset: base + i64::from(entry.relative_offset),
                position: u64::from(entry.position),
            },
            _ => OffsetPosition::of_segment(base),
        }
    }
}
