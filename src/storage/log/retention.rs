//! Removes the start of a log: by size, by age, or for a DeleteRecords request.

use std::path::PathBuf;

use super::index::{Entry, OffsetEntry, TimeEntry};
use super::segment::{LOG_SUFFIX, LargestTimestamp, SNAPSHOT_SUFFIX, SealedSegment, segment_path};
use super::tiering::FirstSnapshot;
use super::{Log, LogError};
use crate::checkpoint::CheckpointJob;
use crate::fs::free_in_background;
use klamm_model::{Offset, RetentionLimits, Timestamp};

/// Retention deletes no record before its time, however far ahead that is.
pub(super) const ANY_TIME: Timestamp = Timestamp(i64::MAX);

/// Removes the files below the log's start, on another thread. If it fails, the next job removes
/// them.
///
/// Kafka renames such files to `.deleted` at once. Here they keep their names until the checkpoint
/// with the new start is on disk. So after a crash, either all segments are there, or the
/// checkpoint says which ones to ignore. There is never a gap.
#[derive(Debug)]
#[must_use = "the files stay until run() is called"]
pub struct RemovalJob {
    /// It also holds the lease on the directory while files are removed.
    checkpoint: CheckpointJob,
    /// The log's start when the job was created.
    start_offset: Offset,
    /// A snapshot of the producers that is synced first.
    pub(super) snapshot: Option<FirstSnapshot>,
}

impl RemovalJob {
    /// Whether there are no files to remove.
    pub fn is_empty(&self) -> bool {
        !self.checkpoint.has_removals()
    }

    /// The log's first offset after the removal.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// Makes the new start durable, then removes the files. Deleted records don't come back afterwards.
    pub fn run(self) -> Result<(), LogError> {
        if self.is_empty() {
            return Ok(());
        }
        if let Some(snapshot) = &self.snapshot {
            snapshot.sync(&*self.checkpoint.fs)?;
        }
        let removed = self.checkpoint.run_and_remove();
        let removed = removed.map_err(|(file, error)| LogError::storage("update", &file)(error))?;
        free_in_background(removed);
        Ok(())
    }
}

impl Log {
    /// Moves the log's start to `offset` for a DeleteRecords request. Segments that lie below it as
    /// a whole are removed. Fails if `offset` is above the high watermark.
    pub fn delete_records_before(&mut self, offset: Offset) -> Result<RemovalJob, LogError> {
        if offset > self.high_watermark {
            return Err(LogError::OffsetOutOfRange {
                asked: offset,
                start: self.start_offset,
                end: self.high_watermark,
            });
        }
        Ok(self.move_start(offset))
    }

    /// Removes the oldest segments, as far as `retention.bytes` and `retention.ms` demand it and
    /// the high watermark allows it. If all sealed segments go, the active one may go too. A log
    /// that is only compacted keeps its segments. Also forgets idle producers.
    pub fn apply_retention(&mut self, now: Timestamp) -> Result<RemovalJob, LogError> {
        self.apply_retention_below(self.end_offset, now)
    }

    /// Like [`Self::apply_retention`], but keeps the records from this offset on.
    pub fn apply_retention_below(
        &mut self,
        upper: Offset,
        now: Timestamp,
    ) -> Result<RemovalJob, LogError> {
        let end = self.end_of_excess(self.retention(), upper, now, ANY_TIME)?;
        self.remove_expired(end, now)
    }

    /// The limits by which segments are removed.
    pub fn retention(&self) -> RetentionLimits {
        match self.config.cleanup.deletes() {
            true => RetentionLimits {
                ms: self.config.retention_ms,
                bytes: self.config.retention_bytes,
            },
            false => RetentionLimits::default(),
        }
    }

    /// Like [`Self::apply_retention`], for a log whose records below `uploaded` are in a bucket.
    pub fn apply_local_retention(
        &mut self,
        limits: RetentionLimits,
        uploaded: Offset,
        now: Timestamp,
    ) -> Result<RemovalJob, LogError> {
        self.remove_expired(self.end_of_excess(limits, uploaded, now, now)?, now)
    }

    fn remove_expired(
        &mut self,
        end: Option<Offset>,
        now: Timestamp,
    ) -> Result<RemovalJob, LogError> {
        self.producers
            .expire(now, self.config.producer_expiration_ms);
        let mut start = end.unwrap_or(Offset::ZERO);
        if start > self.active.base {
            match self.roll(now) {
                Ok(()) => {}
                Err(error) if error.is_fatal() => return Err(error),
                // The disk may have no space for a new segment before the old ones are gone.
                Err(error) => {
                    log::warn!("can't remove an expired segment yet: {error}");
                    start = self.active.base;
                }
            }
        }
        Ok(self.move_start(start))
    }

    /// The end of the oldest segments that exceed these limits, as far as they are committed.
    pub fn expired_to(
        &self,
        limits: RetentionLimits,
        now: Timestamp,
    ) -> Result<Option<Offset>, LogError> {
        self.end_of_excess(limits, self.end_offset, now, ANY_TIME)
    }

    /// The same for limits that only move records to a bucket. A timestamp in the future doesn't delay that.
    pub fn expired_locally_to(
        &self,
        limits: RetentionLimits,
        now: Timestamp,
    ) -> Result<Option<Offset>, LogError> {
        self.end_of_excess(limits, self.end_offset, now, now)
    }

    fn end_of_excess(
        &self,
        limits: RetentionLimits,
        upper: Offset,
        now: Timestamp,
        trusted_until: Timestamp,
    ) -> Result<Option<Offset>, LogError> {
        let (upper, mut rest, mut end) = (upper.min(self.high_watermark), self.size_bytes(), None);
        let is_too_large = |rest| limits.bytes.is_some_and(|max| rest >= max);
        for sealed in &self.sealed {
            rest -= sealed.size;
            let is_old = |ms| self.is_older_than(ms, sealed, now, trusted_until);
            if sealed.next > upper || !(is_too_large(rest) || limits.ms.is_some_and(is_old)) {
                return Ok(end);
            }
            end = Some(sealed.next);
        }
        let may_go = rest > 0
            && self.failure.is_none()
            && self.end_offset <= upper
            && limits != RetentionLimits::default();
        let goes = may_go && limits.is_exceeded(now - self.time_of_active(trusted_until)?, 0);
        Ok(goes.then_some(self.end_offset).or(end))
    }

    /// If that can't be determined now, the segment stays, and so do the later ones.
    fn is_older_than(
        &self,
        ms: i64,
        sealed: &SealedSegment,
        now: Timestamp,
        trusted_until: Timestamp,
    ) -> bool {
        match self.time_of_sealed(sealed, trusted_until) {
            Ok(time) => now - time > ms,
            Err(error) => {
                let path = segment_path(&self.dir, sealed.base, LOG_SUFFIX);
                log::error!("can't tell whether {} has expired: {error}", path.display());
                false
            }
        }
    }

    /// The time from which the age of a segment counts.
    pub(super) fn time_of_sealed(
        &self,
        sealed: &SealedSegment,
        trusted_until: Timestamp,
    ) -> Result<Timestamp, LogError> {
        time_of(sealed.largest(&self.fs, &self.dir)?, trusted_until, || {
            let path = segment_path(&self.dir, sealed.base, LOG_SUFFIX);
            let file = self.fs.open_read_only(&path);
            file.and_then(|f| f.modified())
                .map_err(LogError::storage("access", &path))
        })
    }

    pub(super) fn time_of_active(&self, trusted_until: Timestamp) -> Result<Timestamp, LogError> {
        let active = &self.active;
        time_of(active.largest(), trusted_until, || {
            let modified = active.file.modified();
            modified.map_err(LogError::storage("access", &active.path))
        })
    }

    fn move_start(&mut self, start: Offset) -> RemovalJob {
        // A segment that was active when its last record was deleted goes later.
        let moves =
            start > self.start_offset || self.sealed.front().is_some_and(|it| it.next <= start);
        self.start_offset = self.start_offset.max(start);
        self.high_watermark = self.high_watermark.max(self.start_offset);
        let mut gone = Vec::new();
        if moves {
            self.epochs.truncate_start(self.start_offset);
            let transactions = self.producers.transactions_mut();
            transactions.forget_aborted_below(self.start_offset);
            let count = self.sealed.partition_point(|s| s.next <= self.start_offset);
            gone = self.sealed.drain(..count).map(|s| s.base).collect();
            self.unsynced.forget_below(self.start_offset);
            // An open file would keep its space.
            self.last_read
                .get_mut()
                .take_if(|kept| gone.contains(&kept.base));
        }
        let checkpoint = self.checkpoint();
        if moves {
            let indexes = [OffsetEntry::SUFFIX, TimeEntry::SUFFIX];
            let all = [[LOG_SUFFIX, SNAPSHOT_SUFFIX], indexes].concat();
            checkpoint
                .remove_after_write(self.files_of(&gone, &all), self.files_of(&gone, &indexes));
        }
        RemovalJob {
            checkpoint,
            start_offset: self.start_offset,
            snapshot: None,
        }
    }

    fn files_of(&self, segments: &[Offset], suffixes: &[&str]) -> Vec<PathBuf> {
        let of = |base: &Offset| {
            let path = |suffix: &&str| segment_path(&self.dir, *base, suffix);
            suffixes.iter().map(path).collect::<Vec<_>>()
        };
        segments.iter().flat_map(of).collect()
    }
}

/// Records without a timestamp, or with one before 1970 or after `trusted_until`, are as old as their file.
fn time_of(
    largest: Option<LargestTimestamp>,
    trusted_until: Timestamp,
    modified: impl FnOnce() -> Result<Timestamp, LogError>,
) -> Result<Timestamp, LogError> {
    let newest = largest
        .map(|it| it.timestamp)
        .filter(|it| (Timestamp(0)..=trusted_until).contains(it));
    newest.map_or_else(modified, Ok)
}

#[cfg(test)]
mod tests {
    use super::super::LogConfig;
    use super::super::tests::{NOW, append, batch, batch_at, config, fill, open};
    use super::*;
    use crate::fs::FaultyFs;
    use klamm_record::{Codec, ProducerStamp};

    fn retain(retention_bytes: Option<u64>, retention_ms: Option<i64>) -> LogConfig {
        LogConfig {
            retention_bytes,
            retention_ms,
            ..config()
        }
    }

    fn apply(log: &mut Log, now: Timestamp) {
        log.apply_retention(now).unwrap().run().unwrap();
    }

    #[test]
    fn no_bytes_or_no_time_to_keep_empty_the_log_up_to_its_end() {
        for config in [retain(Some(0), None), retain(None, Some(0))] {
            let fs = FaultyFs::new(1);
            let mut log = open(&fs, config.clone()).unwrap();
            fill(&mut log, 40);
            let end = log.end_offset();
            let later = Timestamp(NOW.0 + 1_000);
            // The uncommitted record stays, and so does its segment.
            log.set_high_watermark(end + -1);
            apply(&mut log, later);
            assert!(log.start_offset() > Offset(0));
            assert!(log.size_bytes() > 0);
            log.set_high_watermark(end);
            apply(&mut log, later);
            assert_eq!((log.start_offset(), log.size_bytes()), (end, 0));
            // An empty log doesn't change.
            assert!(log.apply_retention(later).unwrap().is_empty());
            assert_eq!(append(&mut log, &[batch(1, 1)]), [end]);
            drop(log);
            let log = open(&fs.restart(), config).unwrap();
            assert_eq!((log.start_offset(), log.end_offset()), (end, end + 1));
        }
    }

    /// Removing segments is how a full disk gets space again.
    #[test]
    fn a_disk_without_any_room_is_room_enough_to_remove_segments() {
        let fs = FaultyFs::new(1);
        let mut log = open(&fs, retain(Some(0), None)).unwrap();
        fill(&mut log, 40);
        log.set_high_watermark(log.end_offset());
        // The new active segment exists already.
        let removed = log.apply_retention(NOW).unwrap();
        let before = fs.used_bytes();
        fs.limit_capacity(Some(before));
        removed.run().unwrap();
        assert!(
            fs.used_bytes() < before / 2,
            "{} of {before}",
            fs.used_bytes()
        );
    }

    #[test]
    fn files_that_could_not_be_removed_are_removed_the_next_time() {
        for failing in 1..20 {
            let fs = FaultyFs::new(failing);
            let mut log = open(&fs, config()).unwrap();
            fill(&mut log, 40);
            let end = log.end_offset();
            log.set_high_watermark(end);
            let before = fs.used_bytes();
            let removed = log.delete_records_before(end).unwrap();
            fs.fail_at(fs.operations() + failing);
            let first = removed.run();
            fs.fail_at(0);
            let again = log.delete_records_before(end).unwrap();
            assert_eq!(again.is_empty(), first.is_ok(), "operation {failing}");
            again.run().unwrap();
            assert!(fs.used_bytes() < before / 2, "operation {failing}");
            let log = open(&fs.crash(), config()).unwrap();
            assert_eq!(log.start_offset(), end, "operation {failing}");
        }
    }

    #[test]
    fn a_single_byte_to_keep_is_the_active_segment() {
        let mut log = open(&FaultyFs::new(1), retain(Some(1), None)).unwrap();
        fill(&mut log, 40);
        log.set_high_watermark(log.end_offset());
        apply(&mut log, NOW);
        assert_eq!(log.start_offset(), log.active.base);
        assert!(log.size_bytes() > 0);
    }

    #[test]
    fn records_without_a_time_are_as_old_as_the_last_write() {
        let fs = FaultyFs::new(1);
        let mut log = open(&fs, retain(None, Some(1_000))).unwrap();
        let written = Timestamp(NOW.0 + 5_000);
        fs.set_time(written);
        for at in [Timestamp::NONE, Timestamp(-50_000)] {
            let batch = batch_at(at, 1, 10, ProducerStamp::NONE, Codec::None);
            append(&mut log, &[batch]);
        }
        log.set_high_watermark(log.end_offset());
        apply(&mut log, Timestamp(written.0 + 1_000));
        assert_eq!(log.start_offset(), Offset(0));
        apply(&mut log, Timestamp(written.0 + 1_001));
        assert_eq!(log.start_offset(), log.end_offset());
    }
}
