//! Compaction: keeps at least the last record of each key (`cleanup.policy=compact`).
//!
//! # Overview
//!
//! A log has a clean part at its start, and a dirty rest. When enough of it is dirty, a cleaner
//! maps each key of the dirty part to its last offset, as far as its memory allows. It then
//! rewrites all segments up to there without the superseded records, and merges small segments.
//! Offsets never change. The active segment, unsynced data and everything from the last stable
//! offset on aren't touched. `transactions` has the rules for aborted batches, and `deletions`
//! those for tombstones and markers.
//!
//! # No gaps
//!
//! Kafka leaves gaps between offsets. Here an empty batch, which is only a header, takes the place
//! of removed offsets, as Kafka does for a producer's last sequence. So batches follow each other
//! without gaps in compacted logs too. Recovery, readers, followers and `klamm log verify` detect a
//! lost batch as in any other log, and need no special cases.
//!
//! # Steps, and the effect of a crash
//!
//! 1. The log's owner plans the compaction ([`Log::plan_compaction`]).
//! 2. A thread of the cleaner ([`Compaction::run`]) writes a cleaned segment to temporary files and
//!    syncs them. After a crash they are removed.
//! 3. The owner puts it in the place of the original segments ([`Log::replace`]), without waiting
//!    for the disk. It removes the first one's indexes and renames the new files. The deciding step
//!    exchanges the names of the data files, which gives the old one the temporary name. After a
//!    crash before this step, the log is as it was, and a missing index is rebuilt.
//! 4. The cleaner syncs the names and removes the old files. After a crash before that, the merged
//!    segment overlaps the next ones, which are removed when the log is opened.
//! 5. After the last segment, the owner records up to which offset the log is clean, and forgets the
//!    aborted transactions below it. If no checkpoint has that offset, the segments are cleaned again.

mod clean;
mod deletions;
mod offset_map;
mod output;
mod throttle;
mod transactions;

#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

pub use clean::CompactionOutcome;
pub(crate) use throttle::Throttle;

use self::deletions::Deletions;
use self::output::{CleanedSegment, remove_temporary, temporary_path};
use self::transactions::PlannedTransactions;
use super::index::{Entry, OffsetEntry, TimeEntry};
use super::scan::{Check, Step};
use super::segment::{
    IndexFiles, LOG_SUFFIX, SNAPSHOT_SUFFIX, SUFFIXES, SealedSegment, remove_if_there,
    segment_path, sync_dir,
};
use super::{Log, LogError};
use crate::fs::FileSystem;
use crate::lease::{Lease, WeakLease};
use klamm_model::{Offset, Timestamp, lock};

/// The compaction settings of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionConfig {
    /// How much of the log must be dirty, in millionths (`min.cleanable.dirty.ratio`).
    pub dirty_millionths_min: u32,
    /// Records younger than this aren't compacted (`min.compaction.lag.ms`).
    pub lag_ms_min: i64,
    /// Older dirty records start a compaction, however few they are (`max.compaction.lag.ms`).
    pub lag_ms_max: i64,
    /// How long a tombstone stays after its first compaction (`delete.retention.ms`).
    pub delete_retention_ms: i64,
}

impl Default for CompactionConfig {
    /// Kafka's defaults.
    fn default() -> CompactionConfig {
        CompactionConfig {
            dirty_millionths_min: 500_000,
            lag_ms_min: 0,
            lag_ms_max: i64::MAX,
            delete_retention_ms: 24 * 60 * 60 * 1000,
        }
    }
}

/// What happens to a log's old records (`cleanup.policy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    /// Retention removes old segments.
    Delete,
    /// Superseded records are removed.
    Compact(CompactionConfig),
    /// Both.
    CompactAndDelete(CompactionConfig),
}

impl Cleanup {
    /// Whether retention removes old segments.
    pub fn deletes(self) -> bool {
        matches!(self, Cleanup::Delete | Cleanup::CompactAndDelete(_))
    }

    /// The compaction settings, if the log is compacted.
    pub fn compaction(self) -> Option<CompactionConfig> {
        match self {
            Cleanup::Delete => None,
            Cleanup::Compact(config) | Cleanup::CompactAndDelete(config) => Some(config),
        }
    }
}

/// Cancels a compaction after its log was closed, dropped, reset or truncated.
#[derive(Clone, Debug, Default)]
pub(super) struct Cancel(Arc<AtomicBool>);

impl Cancel {
    pub fn set(&self) {
        self.0.store(true, Ordering::Release);
    }

    fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// The log's own handle, which cancels the compaction when the log is dropped.
#[derive(Debug, Default)]
pub(super) struct CancelOnDrop(pub Cancel);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.set();
    }
}

/// A planned compaction.
#[derive(Debug)]
pub struct Compaction {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    /// The segments that are still to be cleaned.
    segments: VecDeque<Arc<SealedSegment>>,
    dirty_from: Offset,
    cleanable_to: Offset,
    map_bytes: usize,
    pub(crate) throttle: Throttle,
    segment_bytes: u64,
    index_interval_bytes: u64,
    deletions: Deletions,
    delete_horizon: Timestamp,
    /// The base offset of the last batch of each remembered producer.
    last_of_producers: HashMap<i64, Offset>,
    transactions: PlannedTransactions,
    cancelled: Cancel,
    /// Those of an earlier compaction that was interrupted.
    leftovers: Leftovers,
    /// Weak, so that the log can be opened again while its compaction waits for a cleaner.
    lease: WeakLease,
}

/// A cleaned segment that can replace the segments that it was made from. If it is dropped unused,
/// its files are removed.
#[derive(Debug)]
pub struct Replacement {
    group: Vec<Arc<SealedSegment>>,
    cleaned: CleanedSegment,
    cancelled: Cancel,
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    _lease: Lease,
}

impl Drop for Replacement {
    fn drop(&mut self) {
        // After the replacement these names are free, or belong to the next cleaned segment.
        if !self.group.is_empty() {
            remove_temporary(&*self.fs, &self.dir, self.group[0].base);
        }
    }
}

/// The files of replaced segments: the first one's data file, now under the temporary name, and the
/// files of the others. They are removed once the new names are on disk. Usually the cleaner does
/// it. The log's owner does it before a truncation, since new segments may get the same names.
#[derive(Clone, Debug, Default)]
pub(super) struct Leftovers(Arc<Mutex<Vec<PathBuf>>>);

impl Leftovers {
    fn lock(&self) -> MutexGuard<'_, Vec<PathBuf>> {
        lock(&self.0)
    }

    /// Removes the files, if there are any.
    pub(super) fn remove_any(&self, fs: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
        let is_empty = self.lock().is_empty();
        match is_empty {
            true => Ok(()),
            false => self.remove(fs, dir),
        }
    }

    fn remove(&self, fs: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
        // Dropped after the lock, since freeing disk space takes a while and the log's owner may
        // wait for the lock.
        let mut removed = Vec::new();
        let mut files = self.lock();
        sync_dir(fs, dir)?;
        if files.is_empty() {
            return Ok(());
        }
        for path in &*files {
            removed.extend(remove_if_there(fs, path)?);
        }
        // Otherwise a file could come back after a crash, and fit what is written after a
        // truncation.
        sync_dir(fs, dir)?;
        files.clear();
        drop(files);
        drop(removed);
        Ok(())
    }
}

/// Segments whose place another one has taken.
#[derive(Debug)]
#[must_use = "the others' files stay until finish() is called"]
pub struct ReplacedSegments {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    leftovers: Leftovers,
    _lease: Lease,
}

impl ReplacedSegments {
    /// Syncs the names, and removes the old files.
    fn finish(self) -> Result<(), LogError> {
        self.leftovers.remove(&*self.fs, &self.dir)
    }
}

impl Log {
    /// Plans a compaction if the log is dirty enough. `map_bytes` is the most memory for its key
    /// map. A log must have only one compaction at a time.
    pub fn plan_compaction(
        &self,
        now: Timestamp,
        map_bytes: usize,
    ) -> Result<Option<Compaction>, LogError> {
        self.plan_compaction_below(self.end_offset, now, map_bytes)
    }

    /// Like [`Self::plan_compaction`], but no record from this offset on supersedes another.
    pub fn plan_compaction_below(
        &self,
        upper: Offset,
        now: Timestamp,
        map_bytes: usize,
    ) -> Result<Option<Compaction>, LogError> {
        let Some(config) = self.config.cleanup.compaction() else {
            return Ok(None);
        };
        if self.failure.is_some() {
            return Ok(None);
        }
        let mut cleanable = self.cleanable_segments(config, now)?;
        cleanable.retain(|segment| segment.next <= upper);
        let Some(cleanable_to) = cleanable.back().map(|s| s.next) else {
            return Ok(None);
        };
        let first = cleanable[0].base;
        let dirty_from = self.clean_to.max(first).min(cleanable_to);
        let dirty = cleanable.iter().filter(|s| s.next > dirty_from);
        let dirty_bytes: u64 = dirty.map(|s| s.size).sum();
        let bytes: u64 = cleanable.iter().map(|s| s.size).sum();
        if dirty_bytes == 0 {
            return Ok(None);
        }
        let min = u128::from(config.dirty_millionths_min);
        let is_dirty = u128::from(dirty_bytes) * 1_000_000 >= u128::from(bytes) * min;
        if !is_dirty && !self.is_overdue(&cleanable, dirty_from, config, now)? {
            return Ok(None);
        }
        Ok(Some(Compaction {
            fs: self.fs.clone(),
            dir: self.dir.to_path_buf(),
            segments: cleanable,
            dirty_from,
            cleanable_to,
            map_bytes,
            throttle: Throttle::default(),
            segment_bytes: self.config.segment_bytes,
            index_interval_bytes: self.config.index_interval_bytes,
            deletions: Deletions::of(self, now),
            delete_horizon: Timestamp(now.0.saturating_add(config.delete_retention_ms)),
            last_of_producers: self.producers.last_batches(),
            transactions: PlannedTransactions::of(self),
            cancelled: self.compaction.0.clone(),
            leftovers: self.leftovers.clone(),
            lease: self.lease.downgrade(),
        }))
    }

    /// The segments that may be cleaned, from the first one on: synced with their indexes,
    /// committed, with decided transactions, and old enough.
    fn cleanable_segments(
        &self,
        config: CompactionConfig,
        now: Timestamp,
    ) -> Result<VecDeque<Arc<SealedSegment>>, LogError> {
        let on_disk = self.unsynced.recovery_point(self.synced_offset);
        // If a commit marker were lost, its transaction could be aborted after it has superseded
        // older records.
        let on_disk = on_disk.min(self.decided_on_disk);
        let limit = self.last_stable_offset().min(on_disk);
        let mut cleanable = VecDeque::new();
        for sealed in self.sealed.iter().filter(|s| s.next > self.start_offset) {
            if sealed.next > limit {
                break;
            }
            if config.lag_ms_min > 0 {
                let largest = sealed.largest(&self.fs, &self.dir)?;
                let newest = largest.map_or(Timestamp::NONE, |l| l.timestamp);
                if now - newest < config.lag_ms_min {
                    break;
                }
            }
            cleanable.push_back(sealed.clone());
        }
        Ok(cleanable)
    }

    /// Whether the first dirty record is older than `max.compaction.lag.ms`.
    fn is_overdue(
        &self,
        cleanable: &VecDeque<Arc<SealedSegment>>,
        dirty_from: Offset,
        config: CompactionConfig,
        now: Timestamp,
    ) -> Result<bool, LogError> {
        if config.lag_ms_max == i64::MAX {
            return Ok(false);
        }
        let Some(first) = cleanable.iter().find(|s| s.next > dirty_from) else {
            return Ok(false);
        };
        let path = segment_path(&self.dir, first.base, LOG_SUFFIX);
        let failed = |e| LogError::storage("read", &path)(e);
        let file = self.segment_file(first.base)?;
        let start = self.start_for(dirty_from.max(first.base));
        let mut scanner = start.scanner(&*file, first.size, Check::Headers);
        while let Step::Batch { header, .. } = scanner.next().map_err(failed)? {
            if header.next_offset() > dirty_from && header.max_timestamp.0 >= 0 {
                return Ok(now - header.max_timestamp > config.lag_ms_max);
            }
        }
        Ok(false)
    }

    /// Puts a cleaned segment in the place of those that it was made from. Returns
    /// `Err(Superseded)` if the log has changed, or if indexes of these segments are just being
    /// written. The compaction then ends, and the next one does its work.
    pub fn replace(&mut self, mut replacement: Replacement) -> Result<ReplacedSegments, LogError> {
        let group = &replacement.group;
        let first = self.sealed.partition_point(|s| s.base < group[0].base);
        let there = self.sealed.range(first..).take(group.len());
        let same = there.len() == group.len() && there.zip(group).all(|(a, b)| Arc::ptr_eq(a, b));
        let is_wanted = self.failure.is_none() && !replacement.cancelled.is_set();
        if !is_wanted || !same || !SealedSegment::release_files(group) {
            return Err(LogError::Superseded);
        }
        let group = std::mem::take(&mut replacement.group);
        let (base, next) = (group[0].base, group[group.len() - 1].next);
        self.sealed.drain(first..first + group.len());
        let renamed = self.rename_cleaned(base);
        match &renamed {
            Ok(indexes) => {
                let sealed = SealedSegment::new(base, next, replacement.cleaned.size);
                sealed.set_known(replacement.cleaned.largest, *indexes);
                self.sealed.insert(first, Arc::new(sealed));
            }
            Err(_) => {
                remove_temporary(&*self.fs, &self.dir, base);
                for (at, old) in group.iter().enumerate() {
                    let same = SealedSegment::new(old.base, old.next, old.size);
                    self.sealed.insert(first + at, Arc::new(same));
                }
            }
        }
        // The remembered positions are wrong for the new file.
        self.hints.retire();
        self.hints = Default::default();
        self.last_read.replace(None);
        renamed?;
        let others = group[1..].iter().flat_map(|s| {
            let suffixes = SUFFIXES.into_iter().chain([SNAPSHOT_SUFFIX]);
            suffixes.map(|suffix| segment_path(&self.dir, s.base, suffix))
        });
        let mut leftovers = self.leftovers.lock();
        leftovers.push(temporary_path(&self.dir, base, LOG_SUFFIX));
        leftovers.extend(others);
        drop(leftovers);
        Ok(ReplacedSegments {
            fs: self.fs.clone(),
            dir: self.dir.to_path_buf(),
            leftovers: self.leftovers.clone(),
            _lease: self.lease.clone(),
        })
    }

    /// Removes the files of replaced segments before the log is truncated.
    pub(super) fn remove_leftovers(&self) -> Result<(), LogError> {
        self.leftovers.remove_any(&*self.fs, &self.dir)
    }

    /// Gives the cleaned files their final names. The old data file gets the temporary name. After
    /// an error, the old data file is still in place.
    fn rename_cleaned(&self, base: Offset) -> Result<IndexFiles, LogError> {
        for suffix in [OffsetEntry::SUFFIX, TimeEntry::SUFFIX] {
            remove_if_there(&*self.fs, &segment_path(&self.dir, base, suffix))?;
        }
        let put = |suffix, step: fn(&dyn FileSystem, &Path, &Path) -> io::Result<()>| {
            let path = segment_path(&self.dir, base, suffix);
            let cleaned = temporary_path(&self.dir, base, suffix);
            step(&*self.fs, &cleaned, &path).map_err(LogError::storage("replace", &path))
        };
        put(LOG_SUFFIX, |fs, from, to| fs.replace(from, to))?;
        let rename = |suffix| put(suffix, |fs, from, to| fs.rename(from, to));
        let indexes = rename(OffsetEntry::SUFFIX).and_then(|()| rename(TimeEntry::SUFFIX));
        Ok(match indexes {
            Ok(()) => IndexFiles::InPlace,
            Err(e) => {
                log::warn!("{e}. The segment's indexes will be rebuilt");
                IndexFiles::Missing
            }
        })
    }

    /// Records that a compaction has finished. The next checkpoint includes it.
    pub fn complete_compaction(&mut self, compacted: &CompactionOutcome) {
        if !compacted.cancelled.is_set() {
            self.clean_to = self.clean_to.max(compacted.clean_to.min(self.end_offset));
            let transactions = self.producers.transactions_mut();
            transactions.forget_aborted_below(self.clean_to);
        }
    }
}
