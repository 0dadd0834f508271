//! Sealed segments: all but the last one of a log.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use super::super::LogError;
use super::super::index::{Entry, IndexFile, OffsetEntry, Soundness, TimeEntry};
use super::super::indexer::Indexer;
use super::super::scan::Check;
use super::{LOG_SUFFIX, LargestTimestamp, OffsetPosition, relative, segment_path};
use crate::fs::FileSystem;
use klamm_model::{Offset, Timestamp, lock, read_lock};

/// The result of checking a sealed segment's indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Indexes {
    Sound,
    /// They are wrong and can't be rebuilt, so reads scan from the segment's start.
    Unusable,
}

/// How many reads go without indexes after the disk refused to write them, before the next attempt.
const USES_OF_REFUSED_INDEXES: u32 = 100;

/// A segment that no longer changes. Look-ups on other threads share it, along with anything that they cache about it.
#[derive(Debug)]
pub(in super::super) struct SealedSegment {
    pub base: Offset,
    /// The next segment's base offset.
    pub next: Offset,
    pub size: u64,
    largest: OnceLock<LargestTimestamp>,
    indexes: OnceLock<Indexes>,
    /// Set when the disk refused to check or write the indexes, to the number of reads since.
    /// Locked during an attempt.
    uses_since_refused: Mutex<Option<u32>>,
    /// Locked while the indexes are written.
    files: RwLock<Files>,
}

/// Whether a new sealed segment has its index files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum IndexFiles {
    InPlace,
    Missing,
}

/// Whether the files with the segment's name are still its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Files {
    Own,
    /// Compaction has put another segment there.
    Replaced,
}

impl SealedSegment {
    pub fn new(base: Offset, next: Offset, size: u64) -> SealedSegment {
        SealedSegment {
            base,
            next,
            size,
            largest: OnceLock::new(),
            indexes: OnceLock::new(),
            uses_since_refused: Mutex::new(None),
            files: RwLock::new(Files::Own),
        }
    }

    /// Gives up the segments' files, so that no indexes are written for them any more. Returns
    /// `false`, without any change, if some are being written.
    pub fn release_files(segments: &[Arc<SealedSegment>]) -> bool {
        let locked: Result<Vec<_>, _> = segments.iter().map(|s| s.files.try_write()).collect();
        let Ok(mut locked) = locked else {
            return false;
        };
        for files in &mut locked {
            **files = Files::Replaced;
        }
        true
    }

    /// Sets what is known of a new sealed segment.
    pub fn set_known(&self, largest: Option<LargestTimestamp>, indexes: IndexFiles) {
        if let Some(largest) = largest {
            let _ = self.largest.set(largest);
        }
        if indexes == IndexFiles::InPlace {
            let _ = self.indexes.set(Indexes::Sound);
        }
    }

    /// Opens a segment below the recovery point. From the last index entry on, the headers must
    /// lead to the base offset of one of the `later` segments. If compaction was interrupted after
    /// it merged several segments, that need not be the first of them. Zeros may follow the
    /// batches, if the file was never truncated.
    ///
    /// The inner error is the position of the damage, and the reason.
    pub fn open(
        fs: &dyn FileSystem,
        dir: &Path,
        base: Offset,
        later: &[Offset],
    ) -> io::Result<Result<SealedSegment, (OffsetPosition, String)>> {
        let file = fs.open_read_only(&segment_path(dir, base, LOG_SUFFIX))?;
        let len = file.len()?;
        let index = segment_path(dir, base, OffsetEntry::SUFFIX);
        let last = IndexFile::open::<OffsetEntry>(fs, &index).and_then(|index| index.last());
        let indexed = OffsetPosition::from_entry(base, last);
        let scan_from = |start: OffsetPosition| -> io::Result<_> {
            let mut scanner = start.scanner(&*file, len, Check::Headers);
            let bad = scanner.scan_to_end(later)?;
            let end = scanner.here();
            Ok(match bad {
                None => Ok(SealedSegment::new(base, end.offset, end.position)),
                Some((_, reason)) => Err((end, reason)),
            })
        };
        if indexed.position < len
            && let Ok(sealed) = scan_from(indexed)?
        {
            return Ok(Ok(sealed));
        }
        // The index entry may be wrong, and not the batches.
        scan_from(OffsetPosition::of_segment(base))
    }

    /// Where to start scanning for `offset`: the position of a batch and its expected base offset.
    /// The caller must compare the two.
    pub fn start_for(
        &self,
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
        offset: Offset,
    ) -> OffsetPosition {
        if self.checked_indexes(fs, dir) != Indexes::Sound {
            return OffsetPosition::of_segment(self.base);
        }
        let path = segment_path(dir, self.base, OffsetEntry::SUFFIX);
        let found = IndexFile::open::<OffsetEntry>(&**fs, &path)
            .and_then(|index| index.lookup::<OffsetEntry>(relative(self.base, offset)));
        OffsetPosition::from_entry(self.base, found)
    }

    /// The index entry of a batch before which all timestamps are smaller than `at`.
    pub fn offset_for_time(
        &self,
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
        at: Timestamp,
    ) -> Option<TimeEntry> {
        if self.checked_indexes(fs, dir) != Indexes::Sound {
            return None;
        }
        let path = segment_path(dir, self.base, TimeEntry::SUFFIX);
        let found = IndexFile::open::<TimeEntry>(&**fs, &path)
            .and_then(|index| index.lookup::<TimeEntry>(TimeEntry::key_before(at)));
        found.ok().flatten()
    }

    /// The segment's largest timestamp. It comes from the time index if the batch there confirms
    /// it, and otherwise from a scan of all headers.
    pub fn largest(
        &self,
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
    ) -> Result<Option<LargestTimestamp>, LogError> {
        if let Some(largest) = self.largest.get() {
            return Ok(Some(*largest));
        }
        let mut largest = None;
        if self.checked_indexes(fs, dir) == Indexes::Sound {
            largest = self.indexed_largest(fs, dir);
        }
        if largest.is_none() {
            largest = self.rebuild(fs, dir)?.largest;
        }
        if let Some(largest) = largest {
            // Another thread may have set the same value meanwhile.
            let _ = self.largest.set(largest);
        }
        Ok(largest)
    }

    fn indexed_largest(&self, fs: &Arc<dyn FileSystem>, dir: &Path) -> Option<LargestTimestamp> {
        let path = segment_path(dir, self.base, TimeEntry::SUFFIX);
        let index = IndexFile::open::<TimeEntry>(&**fs, &path).ok()?;
        let mut last = index.last::<TimeEntry>().ok()??;
        let is_complete = last == TimeEntry::END;
        if is_complete {
            last = index.lookup(TimeEntry::key_before(last.timestamp)).ok()??;
        }
        let offset = self.base + i64::from(last.relative_offset);
        let file = fs
            .open_read_only(&segment_path(dir, self.base, LOG_SUFFIX))
            .ok()?;
        let start = self.start_for(fs, dir, offset);
        let mut scanner = start.scanner(&*file, self.size, Check::Headers);
        // An index that has lost its end would make retention delete the segment too early.
        let (end, mut found) = (if is_complete { offset + 1 } else { self.next }, None);
        let bad = scanner.scan_to(end, |_, header| {
            found = LargestTimestamp::with(found, header)
        });
        let is_valid = matches!(bad, Ok(None));
        found.filter(|it| is_valid && (it.timestamp, it.offset) == (last.timestamp, offset))
    }

    /// Checks both indexes on first use, and rebuilds them if they are missing or wrong. If the
    /// disk refuses that, it is tried again later.
    fn checked_indexes(&self, fs: &Arc<dyn FileSystem>, dir: &Path) -> Indexes {
        if let Some(known) = self.indexes.get() {
            return *known;
        }
        let mut uses = lock(&self.uses_since_refused);
        if let Some(uses) = uses
            .as_mut()
            .filter(|uses| **uses < USES_OF_REFUSED_INDEXES)
        {
            *uses += 1;
            return Indexes::Unusable;
        }
        if let Some(found) = self.indexes.get() {
            return *found;
        }
        match self.check_indexes(fs, dir) {
            Some(found) => *self.indexes.get_or_init(|| found),
            None => {
                *uses = Some(0);
                Indexes::Unusable
            }
        }
    }

    /// `None` if the disk prevents the check or the rebuild.
    fn check_indexes(&self, fs: &Arc<dyn FileSystem>, dir: &Path) -> Option<Indexes> {
        let limit = relative(self.base, self.next);
        let offset_fits =
            |e: &OffsetEntry| e.relative_offset < limit && u64::from(e.position) < self.size;
        let time_fits = |e: &TimeEntry| e.relative_offset < limit || *e == TimeEntry::END;
        let sound =
            self.index_is_sound(fs, dir, offset_fits) && self.index_is_sound(fs, dir, time_fits);
        if sound {
            return Some(Indexes::Sound);
        }
        let path = segment_path(dir, self.base, LOG_SUFFIX);
        log::warn!(
            "the indexes of {} are missing or wrong: rebuilding them",
            path.display()
        );
        let (why, found) = match self.rebuild(fs, dir).map(|rebuilt| rebuilt.written) {
            Ok(Ok(())) => return Some(Indexes::Sound),
            Ok(Err(e)) => (e.to_string(), None),
            Err(e @ LogError::Corrupt { .. }) => (e.to_string(), Some(Indexes::Unusable)),
            Err(e) => (e.to_string(), None),
        };
        log::warn!("can't rebuild the indexes of {}: {why}", path.display());
        found
    }

    fn index_is_sound<E: Entry>(
        &self,
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
        fits: impl Fn(&E) -> bool,
    ) -> bool {
        let path = segment_path(dir, self.base, E::SUFFIX);
        let checked = IndexFile::open::<E>(&**fs, &path).and_then(|index| index.check::<E>(fits));
        matches!(checked, Ok((_, Soundness::Sound)))
    }

    /// Rebuilds both indexes from the batches' headers.
    fn rebuild(&self, fs: &Arc<dyn FileSystem>, dir: &Path) -> Result<Rebuilt, LogError> {
        let files = read_lock(&self.files);
        if *files == Files::Replaced {
            return Err(LogError::Truncated);
        }
        let path = segment_path(dir, self.base, LOG_SUFFIX);
        let file = fs.open_read_only(&path);
        let file = file.map_err(LogError::storage("read", &path))?;
        let mut indexer = Indexer::new(fs, dir, self.base);
        let mut scanner =
            OffsetPosition::of_segment(self.base).scanner(&*file, self.size, Check::Headers);
        while let Some((position, header)) = scanner.next_sealed(&path, self.next)? {
            indexer.add(position, &header, REBUILD_INTERVAL_BYTES);
        }
        Ok(Rebuilt {
            largest: indexer.largest,
            written: indexer.finish().map(|_| ()),
        })
    }
}

/// The result of rebuilding the indexes.
struct Rebuilt {
    largest: Option<LargestTimestamp>,
    /// Fails if the disk is full, for example.
    written: io::Result<()>,
}

/// The distance between two entries of a rebuilt index.
const REBUILD_INTERVAL_BYTES: u64 = 4096;
