//! Resets a log: a follower drops everything and starts again at another offset.
//!
//! This happens when a follower's log has nothing in common with its leader's. The follower may
//! have been away while the leader deleted all records that follow the follower's last one, or the
//! two logs may agree nowhere. The follower then copies the leader's log from its start (KIP-101,
//! and Kafka's `truncateFullyAndStartAt`). The producers are dropped too, since it isn't known what
//! they wrote in between. The leader of a tiered partition sends a *seed* to replace them.
//!
//! # After a crash
//!
//! | last step on disk | what the next start finds |
//! |---|---|
//! | none | the old log |
//! | a checkpoint with the new start and `segments stale` | removes the remaining segments and starts the log there |
//! | the old files removed, the first segment created, the directory synced | the same |
//! | a checkpoint without `segments stale` | the new log |
//!
//! No old file can come back: nothing is appended before the last step, and pending jobs of the old
//! log have no effect. Their syncs cover nothing, their checkpoints aren't written, compactions
//! end, and files to remove are gone already.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::compaction::{CancelOnDrop, Leftovers};
use super::epochs::LeaderEpochs;
use super::producer_state::{ProducerState, Snapshot};
use super::segment::{
    ActiveSegment, SNAPSHOT_SUFFIX, SUFFIXES, base_of, remove_if_there, segment_path, sync_dir,
};
use super::start_file::START_SUFFIX;
use super::{Log, LogError};
use crate::checkpoint::{CheckpointJob, LogCheckpoint, Producers, Segments};
use crate::fs::{FileSystem, free_in_background, replace_file};
use crate::lease::Lease;
use klamm_model::{Offset, Timestamp};

/// Replaces a log's files by an empty segment.
pub struct ResetJob {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    offset: Offset,
    now: Timestamp,
    leftovers: Leftovers,
    producers: ProducerState,
    /// The checkpoint that marks the segments as stale.
    stale: CheckpointJob,
    /// The checkpoint of the new log.
    fresh: CheckpointJob,
    _lease: Lease,
}

/// The first segment of a log that was reset.
pub struct FirstSegment {
    offset: Offset,
    active: ActiveSegment,
    producers: ProducerState,
}

impl ResetJob {
    /// Lets the new log begin with the producers from [`Log::seed`].
    pub fn seeded(mut self, seed: &[u8]) -> Result<ResetJob, LogError> {
        self.producers = Snapshot::decode(seed)
            .ok_or_else(|| LogError::Failed("the leader's producers can't be decoded".into()))?
            .state;
        self.fresh.checkpoint.producers = Producers::Some;
        Ok(self)
    }

    /// Runs the job. Waits for the disk.
    pub fn run(self) -> Result<FirstSegment, LogError> {
        let write =
            |job: &CheckpointJob| job.run().map_err(LogError::storage("write", &job.path()));
        write(&self.stale)?;
        self.leftovers.remove_any(&*self.fs, &self.dir)?;
        remove_all_segments(&*self.fs, &self.dir)?;
        let active = ActiveSegment::create(&self.fs, &self.dir, self.offset, self.now)?;
        if !self.producers.is_empty() {
            let path = segment_path(&self.dir, self.offset, SNAPSHOT_SUFFIX);
            replace_file(&*self.fs, &path, &self.producers.encode(self.offset))
                .map_err(LogError::storage("write", &path))?;
        }
        sync_dir(&*self.fs, &self.dir)?;
        write(&self.fresh)?;
        Ok(FirstSegment {
            offset: self.offset,
            active,
            producers: self.producers,
        })
    }
}

impl Log {
    /// Starts a reset to an empty log at `offset`, which may be any offset.
    /// The log refuses appends until [`Self::complete_reset`] gets the job's result. After an error
    /// the log must be opened again, and is then either the old or the new one.
    pub fn begin_reset(&mut self, offset: Offset, now: Timestamp) -> Result<ResetJob, LogError> {
        self.check_not_failed()?;
        self.stop_direct_writes()?;
        self.failure = Some(format!("it is being reset to offset {offset}"));
        self.compaction = CancelOnDrop::default();
        self.invalidate_reads();
        let empty = |segments| {
            self.checkpoint_of(LogCheckpoint {
                start_offset: offset,
                recovery_point: offset,
                high_watermark: offset,
                segments,
                clean_to: Offset::ZERO,
                producers: Producers::None,
                largest: None,
                epochs: Vec::new(),
            })
        };
        Ok(ResetJob {
            fs: self.fs.clone(),
            dir: self.dir.to_path_buf(),
            offset,
            now,
            leftovers: self.leftovers.clone(),
            producers: ProducerState::default(),
            stale: empty(Segments::Stale),
            fresh: empty(Segments::Current),
            _lease: self.lease.clone(),
        })
    }

    /// Takes the job's result.
    pub fn complete_reset(
        &mut self,
        begun: Result<FirstSegment, LogError>,
    ) -> Result<(), LogError> {
        let FirstSegment {
            offset,
            active,
            producers,
        } = match begun {
            Ok(begun) => begun,
            Err(error) => {
                self.failure = Some(format!("its reset failed: {error}"));
                return Err(error);
            }
        };
        self.active = active;
        self.sealed.clear();
        self.start_offset = offset;
        self.end_offset = offset;
        self.synced_offset = offset;
        self.decided_on_disk = offset;
        self.high_watermark = offset;
        self.clean_to = Offset::ZERO;
        self.epochs = LeaderEpochs::default();
        self.producers = producers;
        self.unsynced.forget_all();
        self.failure = None;
        Ok(())
    }
}

/// Removes all segments, indexes, producer snapshots and start files, in any order.
pub(super) fn remove_all_segments(fs: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
    let names = fs.list(dir).map_err(LogError::storage("list", dir))?;
    let suffixes = [&SUFFIXES[..], &[SNAPSHOT_SUFFIX, START_SUFFIX]].concat();
    let is_ours = |name: &&String| suffixes.iter().any(|s| base_of(name, s).is_some());
    let mut removed = Vec::new();
    for name in names.iter().filter(is_ours) {
        removed.extend(remove_if_there(fs, &dir.join(name))?);
    }
    free_in_background(removed);
    Ok(())
}

/// Resets the log and waits.
#[cfg(test)]
pub(super) fn begin_reset(log: &mut Log, offset: Offset) -> Result<(), LogError> {
    let begun = log.begin_reset(offset, super::tests::NOW)?.run();
    log.complete_reset(begun)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::tests::{
        NOW, batch_at, location, make_parent, read_all_from, stamp, stamped, sync,
    };
    use super::super::{LogConfig, Shutdown};
    use super::*;
    use crate::fs::FaultyFs;
    use klamm_model::LeaderEpoch;
    use klamm_record::{Batch, Codec, ProducerStamp};

    const EPOCH: LeaderEpoch = LeaderEpoch(7);
    const OLD_EPOCH: LeaderEpoch = LeaderEpoch(5);

    fn open(fs: &FaultyFs) -> Log {
        let config = LogConfig {
            segment_bytes: 4 << 10,
            retention_ms: None,
            ..LogConfig::default()
        };
        let fs = Arc::new(fs.clone());
        Log::open(
            fs,
            &location(),
            config,
            Shutdown::Unclean,
            NOW,
            Lease::none(),
        )
        .unwrap()
    }

    fn batch(stamp: ProducerStamp) -> Batch {
        batch_at(NOW, 2, 500, stamp, Codec::None)
    }

    /// A batch as the leader sends it.
    fn pushed(offset: i64) -> Batch {
        let bytes = stamped(&batch(stamp(3, 40)), Offset(offset), OLD_EPOCH);
        Batch::parse(bytes.into()).unwrap()
    }

    /// A log with several segments, a producer, and an unsynced end.
    fn filled(fs: &FaultyFs) -> (Log, Vec<u8>) {
        make_parent(fs);
        let mut log = open(fs);
        for at in 0..12 {
            log.append(&[batch(stamp(3, 2 * at))], EPOCH, NOW).unwrap();
        }
        sync(&mut log);
        let synced = read_all_from(&log, Offset::ZERO).unwrap();
        log.append(&[batch(ProducerStamp::NONE)], EPOCH, NOW)
            .unwrap();
        (log, synced)
    }

    fn assert_goes_on(mut log: Log, fs: &FaultyFs, base: i64) {
        let batch = pushed(base);
        let end = log.append_replicated(std::slice::from_ref(&batch), NOW);
        assert_eq!(end.unwrap(), Offset(base + 2));
        sync(&mut log);
        drop(log);
        let log = open(&fs.crash());
        assert_eq!(log.start_offset(), Offset(base));
        assert_eq!(log.epoch_of(Offset(base)), Some(OLD_EPOCH));
        let read = read_all_from(&log, Offset(base)).unwrap();
        assert_eq!(read, batch.bytes()[..]);
    }

    #[test]
    fn a_reset_log_has_nothing_of_the_old_one() {
        for offset in [0, 7, 20, 1_000] {
            let fs = FaultyFs::new(1);
            let (mut log, _) = filled(&fs);
            begin_reset(&mut log, Offset(offset)).unwrap();
            let ends = [log.start_offset(), log.high_watermark(), log.end_offset()];
            assert_eq!(ends, [Offset(offset); 3]);
            assert_eq!(log.latest_epoch(), None);
            assert!(log.producers.is_empty());
            assert_eq!(log.size_bytes(), 0);
            assert_goes_on(log, &fs, offset);
        }
    }

    #[test]
    fn power_loss_at_every_step_leaves_the_old_log_or_the_new_one() {
        for offset in [0, 7, 20, 1_000] {
            let (mut old, mut new) = (0, 0);
            for operation in 1..40 {
                let fs = FaultyFs::new(operation);
                let (mut log, synced) = filled(&fs);
                fs.lose_power_at(fs.operations() + operation);
                let begun = begin_reset(&mut log, Offset(offset));
                drop(log);
                let fs = fs.crash();
                let log = open(&fs);
                if log.end_offset() == Offset(offset) && log.start_offset() == Offset(offset) {
                    new += 1;
                    assert_eq!(log.latest_epoch(), None, "{operation}");
                    // The power may fail again before anything else happens.
                    drop(log);
                    let fs = fs.crash();
                    assert_goes_on(open(&fs), &fs, offset);
                } else {
                    old += 1;
                    assert!(begun.is_err(), "{operation}");
                    let read = read_all_from(&log, Offset::ZERO).unwrap();
                    assert!(read.starts_with(&synced), "{operation}");
                }
            }
            assert!(old > 0 && new > 0, "{offset}: {old} {new}");
        }
    }

    #[test]
    fn an_error_at_any_step_leaves_a_log_that_opens_and_refuses_appends_until_then() {
        for operation in 1..40 {
            let fs = FaultyFs::new(operation);
            let (mut log, _) = filled(&fs);
            fs.fail_at(fs.operations() + operation);
            if begin_reset(&mut log, Offset(20)).is_ok() {
                continue;
            }
            let refused = log.append_replicated(&[pushed(20)], NOW);
            assert_matches!(refused, Err(LogError::Failed(_)), "{operation}");
            drop(log);
            let log = open(&fs);
            assert!(log.end_offset() >= Offset(20), "{operation}");
        }
    }

    #[test]
    fn jobs_for_the_old_log_do_not_change_the_new_one() {
        let fs = FaultyFs::new(1);
        let (mut log, _) = filled(&fs);
        log.set_high_watermark(Offset(24));
        let sync_job = log.begin_sync().unwrap();
        let checkpoint = log.checkpoint();
        let second = log.sealed[0].next;
        let removed = log.delete_records_before(log.sealed[1].next).unwrap();
        begin_reset(&mut log, second).unwrap();
        removed.run().unwrap();
        checkpoint.run().unwrap();
        let batch = pushed(second.0);
        log.append_replicated(&[batch], NOW).unwrap();
        sync_job.run().unwrap();
        log.complete_sync(sync_job.covers());
        assert_eq!(log.synced_offset(), second);
        sync(&mut log);
        drop(log);
        let log = open(&fs.crash());
        assert_eq!((log.start_offset(), log.end_offset()), (second, second + 2));
    }
}
