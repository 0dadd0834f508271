//! Opens a log after any kind of shutdown.
//!
//! Segments below the recovery point are trusted once their last batches lead to the next segment.
//! Their checksums are compared when they are read. From the recovery point on, each batch is
//! checked. If the first invalid one may be a torn write (`torn`), it ends the log: it is moved to
//! the quarantine with everything after it. Any other invalid batch is corruption, as are all
//! *below* the recovery point: nothing is cut, and the log doesn't open.
//!
//! After a failed sync of the last run, the page cache may hold data that isn't on disk. So
//! everything above the recovery point is first dropped from the cache and read again
//! ([`File::drop_cache`]).
//!
//! The scanned part is synced and recorded in the checkpoint. The next start doesn't scan it again,
//! and treats damage there as corruption. After a clean shutdown the recovery point is the log's
//! end, so the same code has nothing to scan.

mod cleanup;
mod cut;
mod segments;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use self::segments::{Ended, ScannedSegment};
use super::compaction::{CancelOnDrop, Leftovers};
use super::epochs::LeaderEpochs;
use super::producer_snapshots::load_producers;
use super::producer_state::ProducerState;
use super::reset::remove_all_segments;
use super::scan::ends_too_early;
use super::segment::{
    ActiveSegment, LOG_SUFFIX, OffsetPosition, SealedSegment, bases_of, remove_if_there,
    segment_path, sync_dir,
};
use super::start_file::{START_SUFFIX, recorded_start};
use super::sync::Unsynced;
use super::{Log, LogConfig, LogError, Shutdown, bounded};
use crate::checkpoint::{
    CHECKPOINT_FILE, CheckpointOrder, LoadedCheckpoint, LogCheckpoint, Producers, Segments,
};
use crate::fs::{File, FileSystem, parent_of};
use crate::lease::Lease;
use crate::log_marker::{LogLocation, LogMarker};
use klamm_model::{LeaderEpoch, Offset, Timestamp};

/// What the caller knows of a log that it opens.
#[derive(Clone, Copy, Debug)]
pub struct Expected {
    /// How its last user ended.
    pub last: Shutdown,
    /// Its start, in case the checkpoint is lost. Logs of releases before 0.4.0 have no other record of it.
    pub start: Offset,
    /// A later leader epoch above the recovery point is damage.
    pub epoch_max: LeaderEpoch,
    /// Whether other replicas are still to be asked for what it lacks. Then no valid batch is cut: a hole counts as
    /// corruption, even if a power loss may have left it.
    pub has_replicas: bool,
}

impl Expected {
    /// Expects nothing beyond how the log's last user ended.
    pub fn after(last: Shutdown) -> Expected {
        Expected {
            last,
            start: Offset::ZERO,
            epoch_max: LeaderEpoch(i32::MAX),
            has_replicas: false,
        }
    }
}

/// The state of a recovery.
struct Recovery {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    marker: LogMarker,
    config: LogConfig,
    now: Timestamp,
    /// Everything below this offset was deleted.
    start: Offset,
    /// Everything below this offset was synced.
    recovery_point: Offset,
    expected: Expected,
    /// Whether invalid batches above the recovery point may be cut off.
    tail: Tail,
    epochs: LeaderEpochs,
    checkpoint: Option<LogCheckpoint>,
    /// Files with data above the recovery point, which must be synced.
    unsynced_files: Vec<Arc<dyn File>>,
    /// Whether files were created or removed, so that the directory must be synced.
    names_changed: bool,
    lease: Lease,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Tail {
    MayBeCut,
    /// No: it isn't known what was synced, because the checkpoint is missing or damaged, as this
    /// text says.
    MustBeWhole(String),
}

impl Log {
    /// Opens the log at this location, or creates it. Fails if the log's marker exists but the log
    /// doesn't.
    ///
    /// `Err(Corrupt)` names the file and the position of the first damaged data. Nothing has been
    /// changed then, and the partition is offline.
    ///
    /// `lease` is dropped with the log or its last job, whichever ends later.
    pub fn open(
        fs: Arc<dyn FileSystem>,
        location: &LogLocation,
        config: LogConfig,
        last: Shutdown,
        now: Timestamp,
        lease: Lease,
    ) -> Result<Log, LogError> {
        Log::open_expecting(fs, location, config, Expected::after(last), now, lease)
    }

    /// [`Log::open`] for a caller that knows more.
    pub fn open_expecting(
        fs: Arc<dyn FileSystem>,
        location: &LogLocation,
        config: LogConfig,
        expected: Expected,
        now: Timestamp,
        lease: Lease,
    ) -> Result<Log, LogError> {
        let dir = &*location.dir;
        let marker = find_marker(&*fs, location)?;
        fs.create_dir_all(dir)
            .map_err(LogError::storage("create", dir))?;
        let names = fs.list(dir).map_err(LogError::storage("list", dir))?;
        let mut segments = bases_of(&names, LOG_SUFFIX);
        check_complete(&*fs, location, expected.has_replicas || names.is_empty())?;
        let loaded = LogCheckpoint::load(&*fs, dir)
            .map_err(LogError::storage("read", &dir.join(CHECKPOINT_FILE)))?;
        let closed_at = match &loaded {
            LoadedCheckpoint::Found(checkpoint) => checkpoint.recovery_point,
            _ => Offset::ZERO,
        };
        let (checkpoint, tail) = interpret_checkpoint(loaded, &segments, marker);
        if let Tail::MustBeWhole(why) = &tail {
            log::warn!(
                "{} {why}: rebuilding it from the segments",
                dir.join(CHECKPOINT_FILE).display()
            );
        }
        let mut start = recorded_start(&names);
        let are_stale = |c: &LogCheckpoint| c.segments == Segments::Stale;
        if checkpoint.as_ref().is_some_and(are_stale) {
            remove_all_segments(&*fs, dir)?;
            segments.clear();
            start = Offset::ZERO;
        }
        let mut recovery = Recovery {
            fs,
            dir: dir.to_owned(),
            marker: location.marker.clone(),
            config: bounded(config),
            now,
            start,
            recovery_point: first_of(&segments),
            expected,
            tail,
            epochs: LeaderEpochs::default(),
            checkpoint: None,
            unsynced_files: Vec::new(),
            names_changed: false,
            lease,
        };
        if let Some(checkpoint) = checkpoint {
            recovery.apply_checkpoint(checkpoint);
        }
        recovery.remove_temporary_files(&names)?;
        recovery.remove_deleted_segments(&mut segments)?;
        let log = recovery.run(segments)?;
        if expected.last == Shutdown::Clean && log.end_offset != closed_at {
            let dir = dir.display();
            log::warn!(
                "{dir} ends at offset {}, but was closed at offset {closed_at}",
                log.end_offset
            );
        }
        Ok(log)
    }
}

fn first_of(segments: &[Offset]) -> Offset {
    segments.first().copied().unwrap_or(Offset::ZERO)
}

/// Looks for the marker. If it exists, the directory must exist and not be empty.
fn find_marker<'a>(
    fs: &dyn FileSystem,
    location: &'a LogLocation,
) -> Result<Option<&'a Path>, LogError> {
    let failed = |e| LogError::storage("access", &location.dir)(e);
    let marker = location.marker.find(fs).map_err(failed)?;
    match marker {
        Some(marker) if !location.has_log(fs).map_err(failed)? => Err(LogError::DirMissing {
            dir: location.dir.clone(),
            marker: marker.to_owned(),
        }),
        _ => Ok(marker),
    }
}

/// Fails if the log is flagged as incomplete. If that `is_harmless`, the flag is removed instead.
fn check_complete(
    fs: &dyn FileSystem,
    location: &LogLocation,
    is_harmless: bool,
) -> Result<(), LogError> {
    let flag = location.marker.find_incomplete_flag(fs);
    match flag.map_err(LogError::storage("access", &location.dir))? {
        Some(flag) if is_harmless => {
            remove_if_there(fs, &flag)?;
            sync_dir(fs, parent_of(&flag))
        }
        Some(flag) => Err(LogError::Incomplete { flag }),
        None => Ok(()),
    }
}

/// Returns the checkpoint, if there is one, and whether invalid batches may be cut off.
fn interpret_checkpoint(
    loaded: LoadedCheckpoint,
    segments: &[Offset],
    marker: Option<&Path>,
) -> (Option<LogCheckpoint>, Tail) {
    let may_be_new = segments.len() <= 1 && first_of(segments) == Offset::ZERO;
    match loaded {
        LoadedCheckpoint::Found(checkpoint) => (Some(checkpoint), Tail::MayBeCut),
        // A log's first sync writes its checkpoint, and then its marker. So this log was never
        // synced.
        LoadedCheckpoint::Missing if may_be_new && marker.is_none() => (None, Tail::MayBeCut),
        LoadedCheckpoint::Missing => (None, Tail::MustBeWhole("is missing".into())),
        LoadedCheckpoint::Damaged(reason) => {
            (None, Tail::MustBeWhole(format!("is damaged ({reason})")))
        }
    }
}

impl Recovery {
    fn apply_checkpoint(&mut self, checkpoint: LogCheckpoint) {
        self.start = self.start.max(checkpoint.start_offset);
        self.recovery_point = checkpoint.recovery_point;
        self.epochs = LeaderEpochs::new(checkpoint.epochs.clone());
        self.epochs.truncate_end(self.recovery_point);
        self.checkpoint = Some(checkpoint);
    }

    fn run(mut self, segments: Vec<Offset>) -> Result<Log, LogError> {
        let Some(first) = segments.first().copied() else {
            return self.create_first_segment();
        };
        self.check_first_segment(first)?;
        // Everything below the first segment was deleted, perhaps before it was synced.
        self.recovery_point = self.recovery_point.max(first);
        let (mut base, mut later) = (first, segments[1..].to_vec());
        let mut sealed = VecDeque::new();
        while later
            .first()
            .is_some_and(|next| *next <= self.recovery_point)
        {
            let segment = self.open_synced_segment(base, &later)?;
            // A merged segment may reach beyond the recovery point.
            if segment.next > self.recovery_point {
                break;
            }
            self.remove_merged(&mut later, segment.next)?;
            base = later.remove(0);
            sealed.push_back(segment);
        }
        let mut scanned = self.scan_segment(base, self.recovery_point, &later)?;
        loop {
            if scanned.ended == Ended::Whole {
                self.remove_merged(&mut later, scanned.end)?;
            }
            let Some(base) = later.first().copied() else {
                break;
            };
            if scanned.ended == Ended::Cut || base != scanned.end {
                if scanned.ended == Ended::Whole {
                    let (offset, position) = (scanned.end, scanned.active.size);
                    let end = OffsetPosition { offset, position };
                    self.prepare_cut(scanned.active.base, end, &later, &ends_too_early(base))?;
                }
                for base in later.iter().rev() {
                    log::warn!(
                        "removing segment {base} of {}, which doesn't continue the log",
                        self.dir.display()
                    );
                    self.remove_segment(*base)?;
                }
                break;
            }
            later.remove(0);
            let next = self.scan_segment(base, base, &later)?;
            let before = std::mem::replace(&mut scanned, next);
            let (segment, files) = before.active.seal(base);
            self.unsynced_files.extend(files);
            self.names_changed = true;
            sealed.push_back(segment);
        }
        if scanned.end < self.start {
            scanned = self.begin_at_start(&mut sealed, scanned)?;
        }
        self.finish(sealed, scanned)
    }

    /// Fails unless the offsets below the first segment are known to have been deleted.
    fn check_first_segment(&self, first: Offset) -> Result<(), LogError> {
        let reason = match &self.checkpoint {
            Some(_) if first > self.start => "the segment is missing".into(),
            None if first > self.start.max(self.expected.start) => format!(
                "the segment is missing, and there is no intact checkpoint. If the records below offset {first} \
                 were deleted, or to accept their loss, create the empty file {}",
                segment_path(&self.dir, first, START_SUFFIX).display()
            ),
            _ => return Ok(()),
        };
        Err(self.corrupt(self.start, 0, self.start, reason))
    }

    /// Creates the first segment, of a new log or of one whose records were all deleted.
    fn create_first_segment(self) -> Result<Log, LogError> {
        let start = self.start;
        if self.recovery_point > start || self.tail != Tail::MayBeCut {
            return Err(self.corrupt(start, 0, start, "all segments are missing".into()));
        }
        let active = ActiveSegment::create(&self.fs, &self.dir, start, self.now)?;
        let was_stale = (self.checkpoint.as_ref()).is_some_and(|c| c.segments == Segments::Stale);
        let mut log = self.into_log(VecDeque::new(), active, start);
        log.unsynced.mark_new_log();
        if was_stale {
            // This must happen before the first append, or the next start would remove the new
            // records too.
            sync_dir(&*log.fs, &log.dir)?;
            log.write_checkpoint(start)?;
        }
        Ok(log)
    }

    /// Starts the log at its start offset. Unsynced records were deleted, and then the log's end
    /// was lost, so that all remaining segments lie below the start.
    fn begin_at_start(
        &mut self,
        sealed: &mut VecDeque<SealedSegment>,
        scanned: ScannedSegment,
    ) -> Result<ScannedSegment, LogError> {
        let start = self.start;
        let active = ActiveSegment::create(&self.fs, &self.dir, start, self.now)?;
        self.remove_segment(scanned.active.base)?;
        while let Some(segment) = sealed.pop_back() {
            self.remove_segment(segment.base)?;
        }
        // The epochs of the lost records are lost with them.
        self.epochs = LeaderEpochs::default();
        Ok(ScannedSegment {
            active,
            end: start,
            ended: Ended::Whole,
        })
    }

    fn corrupt(&self, segment: Offset, position: u64, offset: Offset, reason: String) -> LogError {
        let path = segment_path(&self.dir, segment, LOG_SUFFIX);
        LogError::corrupt(path, OffsetPosition { offset, position }, reason)
    }

    /// Syncs the remaining files and loads the producers.
    fn finish(
        self,
        sealed: VecDeque<SealedSegment>,
        scanned: ScannedSegment,
    ) -> Result<Log, LogError> {
        for file in &self.unsynced_files {
            file.sync_data()
                .map_err(LogError::storage("sync", &self.dir))?;
        }
        let producers_from = match &self.checkpoint {
            Some(checkpoint) if checkpoint.producers == Producers::None => self.recovery_point,
            _ => Offset::ZERO,
        };
        // The scanned files' names may not be on disk either.
        let names_changed = self.names_changed || !self.unsynced_files.is_empty();
        let had_checkpoint = self.checkpoint.is_some();
        let scanned_from = self.recovery_point;
        let mut log = self.into_log(sealed, scanned.active, scanned.end);
        let removed = log.remove_snapshots_beyond(log.end_offset)?;
        let distrusted = !had_checkpoint && log.remove_snapshots_with_transactions()?;
        if removed || distrusted || names_changed {
            sync_dir(&*log.fs, &log.dir)?;
        }
        log.producers = load_producers(&log, producers_from)?;
        log.decided_on_disk = log.decided_offset();
        if log.clean_to < log.checkpoint_order.clean_to() {
            // A truncation was interrupted. The next records must not count as compacted.
            log.write_checkpoint(log.end_offset)?;
        }
        // The last run may have created a segment without a sync of its name. The next sync covers
        // it.
        log.unsynced.mark_names_changed();
        let unmarked = log.marker.is_missing(&*log.fs);
        let unmarked = unmarked.map_err(LogError::storage("look for the marker of", &log.dir))?;
        let is_incomplete = !had_checkpoint || unmarked;
        if is_incomplete {
            log.unsynced.mark_new_log();
        }
        // The first sync of a new log writes its checkpoint.
        let is_new = !had_checkpoint && log.end_offset == Offset::ZERO;
        if !is_new && (is_incomplete || log.end_offset != scanned_from) {
            match log.write_checkpoint(log.end_offset) {
                Err(e) if e.is_fatal() => return Err(e),
                Err(e) => log::warn!("{e}. The next start will scan this log again"),
                Ok(()) => {}
            }
        }
        Ok(log)
    }

    fn into_log(
        mut self,
        sealed: VecDeque<SealedSegment>,
        active: ActiveSegment,
        end: Offset,
    ) -> Log {
        let first = sealed.front().map_or(active.base, |s| s.base);
        let checkpoint = self.checkpoint.as_ref();
        let start = checkpoint.map_or(self.expected.start.min(end), |c| c.start_offset);
        let start = start.max(self.start).max(first);
        let high_watermark = checkpoint.map_or(start, |c| c.high_watermark);
        let clean_to = checkpoint.map_or(Offset::ZERO, |c| c.clean_to);
        self.epochs.truncate_end(end);
        self.epochs.truncate_start(start);
        Log {
            fs: self.fs,
            dir: self.dir.into(),
            marker: self.marker,
            config: self.config,
            sealed: sealed.into_iter().map(Arc::new).collect(),
            active,
            start_offset: start,
            end_offset: end,
            synced_offset: end,
            decided_on_disk: start,
            high_watermark: high_watermark.max(start).min(end),
            epochs: self.epochs,
            producers: ProducerState::default(),
            unsynced: Unsynced::default(),
            truncations: 0,
            hints: Arc::default(),
            last_read: RefCell::new(None),
            checkpoint_order: Arc::new(CheckpointOrder::new(clean_to)),
            checkpoint_number: Cell::new(0),
            clean_to: clean_to.min(end),
            compaction: CancelOnDrop::default(),
            leftovers: Leftovers::default(),
            failure: None,
            lease: self.lease,
        }
    }
}
