//! Truncates the end of a log, when a follower has records that its leader doesn't have.

use std::io::IoSlice;
use std::path::PathBuf;

use super::compaction::CancelOnDrop;
use super::indexer::Indexer;
use super::producer_snapshots::load_producers;
use super::scan::{Check, Step, ends_too_early};
use super::segment::{
    ActiveSegment, LOG_SUFFIX, OffsetPosition, SUFFIXES, remove_if_there, segment_path, sync_dir,
};
use super::{Log, LogError};
use crate::fs::{RemovedFile, free_in_background};
use crate::quarantine::Piece;
use klamm_model::{Offset, Timestamp};
use klamm_record::{EmptyBatch, ProducerStamp};

/// The place where a segment is truncated.
struct Cut {
    /// The end of what remains of the segment.
    end: Offset,
    position: u64,
    /// The indexes up to there.
    indexer: Indexer,
    /// Replaces the empty or deleted part of a batch that reaches beyond the requested offset.
    rest: Option<EmptyBatch>,
}

impl Log {
    /// Removes everything from `offset` on, and waits for the disk. Only followers do this, and
    /// seldom.
    ///
    /// If `offset` lies within a batch of records, the whole batch is removed. An empty batch,
    /// which compaction makes from several batches, is shortened instead, since other replicas may
    /// have a batch that ends at `offset`.
    ///
    /// If the cut goes below the synced offset, a checkpoint with a lower recovery point is written
    /// first. Then the newest segments are removed first. So a crash leaves a valid log.
    pub fn truncate_to(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset >= self.end_offset {
            return Ok(());
        }
        self.check_not_failed()?;
        let offset = offset.max(self.start_offset);
        let cut = self
            .cut_segments(offset)
            .and_then(|()| self.reload_producers());
        if let Err(e) = &cut {
            self.failure = Some(format!("it couldn't be truncated to offset {offset}: {e}"));
        }
        cut
    }

    /// A job that copies all batches from the one with `offset` on to the [quarantine](crate::quarantine), with a warning,
    /// and waits for the disk. It returns the copy's directory, or `None` if there are no such batches.
    ///
    /// It fails if the copy would take more than half of the free space. The log doesn't change in any case.
    pub fn plan_quarantine(
        &mut self,
        offset: Offset,
    ) -> Result<impl FnOnce() -> Result<Option<PathBuf>, LogError> + Send + use<>, LogError> {
        self.stop_direct_writes()?;
        let pieces = self.pieces_from(offset.max(self.start_offset))?;
        let (fs, dir, marker) = (self.fs.clone(), self.dir.clone(), self.marker.clone());
        Ok(move || {
            let saved = marker
                .quarantine(&*fs, &dir)
                .save(&dir, &pieces, Timestamp::now());
            saved.map_err(LogError::storage("quarantine the end of", &dir))
        })
    }

    /// A job that brings into the page cache what a truncation to `offset` will read: the headers of its whole segment. It
    /// leaves errors to the truncation.
    pub fn plan_warm_up(&self, offset: Offset) -> impl FnOnce() + Send + use<> {
        let (base, _, size) = self.segment_with(offset.max(self.start_offset));
        let file = self.segment_file(base);
        move || {
            if let Ok(file) = file {
                let mut scanner =
                    OffsetPosition::of_segment(base).scanner(&*file, size, Check::Headers);
                let _ = scanner.scan_to(offset, |_, _| ());
            }
        }
    }

    fn pieces_from(&self, offset: Offset) -> Result<Vec<Piece>, LogError> {
        if offset >= self.end_offset {
            return Ok(Vec::new());
        }
        let sealed = self.sealed.iter().filter(|it| it.next > offset);
        let segments = sealed.map(|it| (it.base, it.size));
        let mut pieces = Vec::new();
        for (base, size) in segments.chain([(self.active.base, self.active.size)]) {
            let OffsetPosition { offset, position } =
                self.find_batch(base, size, offset.max(base))?;
            pieces.push(Piece {
                file: segment_path(&self.dir, base, LOG_SUFFIX),
                bytes: position..size,
                offset,
            });
        }
        Ok(pieces)
    }

    /// The start of the batch with `offset` in a segment of this size. If damage hides it, an earlier place.
    fn find_batch(
        &self,
        segment: Offset,
        size: u64,
        offset: Offset,
    ) -> Result<OffsetPosition, LogError> {
        let (file, start) = (self.segment_file(segment)?, self.start_for(offset));
        let mut found = OffsetPosition::of_segment(segment);
        let mut scanner = start.scanner(&*file, size.max(start.position), Check::Headers);
        let scanned = scanner.scan_to(offset + 1, |position, header| {
            let offset = header.base_offset;
            found = OffsetPosition { offset, position };
        });
        scanned.map_err(LogError::storage("read", &self.dir))?;
        Ok(found)
    }

    /// Truncates everything but the producers. After an error, the log and its files differ.
    pub(super) fn cut_segments(&mut self, offset: Offset) -> Result<(), LogError> {
        self.stop_direct_writes()?;
        let (segment, ..) = self.segment_with(offset);
        let cut = self.find_cut(segment, offset)?;
        let (mut end, position) = (cut.end, cut.position);
        // Checkpoints don't promise anything above the synced offset. So none is needed, which a
        // full disk couldn't take.
        if end < self.synced_offset {
            // After an unclean election. What is appended next must not count as committed after a crash.
            self.high_watermark = self.high_watermark.min(offset);
            self.write_checkpoint(self.unsynced.recovery_point(end))?;
        }
        self.invalidate_reads();
        self.remove_leftovers()?;

        let mut file = self.active.file.clone();
        if segment < self.active.base {
            // A compaction may know keys only from the records that go.
            self.compaction = CancelOnDrop::default();
            file = self
                .fs
                .open(&segment_path(&self.dir, segment, LOG_SUFFIX))
                .map_err(LogError::storage("open", &self.dir))?;
            let mut removed = self.remove_segment(self.active.base)?;
            while let Some(last) = self.sealed.pop_back() {
                if last.base == segment {
                    break;
                }
                removed.extend(self.remove_segment(last.base)?);
            }
            free_in_background(removed);
        }
        let path = segment_path(&self.dir, segment, LOG_SUFFIX);
        self.fs
            .protect_sent_pages(&path, position)
            .and_then(|()| file.set_len(position))
            .map_err(LogError::storage("truncate", &path))?;
        self.remove_snapshots_beyond(end)?;
        if let Some(rest) = cut.rest {
            // A crash must not mix it with the old batch, which would look like damage.
            file.sync_data().map_err(LogError::storage("sync", &path))?;
            file.write_vectored_at(&[IoSlice::new(&rest.encode())], position)
                .map_err(LogError::storage("write", &path))?;
        }
        // Otherwise the removed data could come back after a crash and fit what is written next.
        file.sync_data().map_err(LogError::storage("sync", &path))?;
        sync_dir(&*self.fs, &self.dir)?;

        let since = self.active.since;
        self.active = ActiveSegment::new(file, path, position, cut.indexer, since);
        if let Some(rest) = cut.rest {
            let interval_bytes = self.config.index_interval_bytes;
            self.active.add_batch(&rest.header(), interval_bytes);
            end = rest.header().next_offset();
        }
        self.active.find_first_timestamp()?;
        self.end_offset = end;
        self.decided_on_disk = self.decided_on_disk.min(end);
        self.synced_offset = self.synced_offset.min(end);
        self.high_watermark = self.high_watermark.min(end);
        self.epochs.truncate_end(end);
        self.unsynced.truncate(end);
        if end < self.clean_to {
            // Otherwise the next records would count as compacted after a crash, and their aborted
            // transactions would be forgotten.
            self.clean_to = end;
            self.write_checkpoint(self.unsynced.recovery_point(self.synced_offset))?;
        }
        Ok(())
    }

    /// Restores the producers' state at the log's end.
    fn reload_producers(&mut self) -> Result<(), LogError> {
        let mut producers = load_producers(self, Offset::ZERO)?;
        producers.copy_last_seen_from(&self.producers);
        self.producers = producers;
        self.decided_on_disk = self.decided_on_disk.min(self.decided_offset());
        Ok(())
    }

    fn find_cut(&self, segment: Offset, offset: Offset) -> Result<Cut, LogError> {
        let path = segment_path(&self.dir, segment, LOG_SUFFIX);
        let failed = |e| LogError::storage("read", &path)(e);
        let (_, next, size) = self.segment_with(segment);
        let file = self.segment_file(segment)?;
        let mut indexer = Indexer::new(&self.fs, &self.dir, segment);
        let mut scanner = OffsetPosition::of_segment(segment).scanner(&*file, size, Check::Headers);
        loop {
            let (end, position) = (scanner.expected(), scanner.position());
            let cut = |indexer, rest| Cut {
                end,
                position,
                indexer,
                rest,
            };
            match scanner.next().map_err(failed)? {
                Step::Batch { header, .. } if header.last_offset() >= offset => {
                    // The log must not end below its start, which may be within a batch of records.
                    let kept_to = if header.record_count == 0 {
                        offset
                    } else {
                        offset.min(self.start_offset)
                    };
                    let rest = (end < kept_to).then(|| EmptyBatch {
                        base_offset: end,
                        last_offset: kept_to + -1,
                        leader_epoch: header.leader_epoch,
                        stamp: ProducerStamp::NONE,
                    });
                    return Ok(cut(indexer, rest));
                }
                Step::Batch { position, header } => {
                    indexer.add(position, &header, self.config.index_interval_bytes)
                }
                Step::End | Step::Zeros if end == next => return Ok(cut(indexer, None)),
                Step::End | Step::Zeros => {
                    let (at, reason) = (scanner.here(), ends_too_early(next));
                    return Err(LogError::corrupt(path, at, reason));
                }
                Step::Bad { reason, .. } => {
                    return Err(LogError::corrupt(path, scanner.here(), reason));
                }
            }
        }
    }

    /// Removes a segment's data file and indexes.
    fn remove_segment(&self, base: Offset) -> Result<Vec<RemovedFile>, LogError> {
        let mut removed = Vec::new();
        for suffix in SUFFIXES {
            let path = segment_path(&self.dir, base, suffix);
            removed.extend(remove_if_there(&*self.fs, &path)?);
        }
        Ok(removed)
    }

    /// Invalidates planned reads, which could return a mixture of old and new data.
    pub(super) fn invalidate_reads(&mut self) {
        self.truncations += 1;
        self.hints.retire();
        self.hints = Default::default();
        self.last_read.replace(None);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW, batch, config, open, read_all_from, stamped, sync};
    use super::*;
    use crate::fs::FaultyFs;
    use klamm_model::LeaderEpoch;
    use klamm_record::Batch;

    const EPOCH: LeaderEpoch = LeaderEpoch(1);
    const NEXT_EPOCH: LeaderEpoch = LeaderEpoch(2);

    fn records(base: i64, epoch: LeaderEpoch) -> Batch {
        let bytes = stamped(&batch(5, 10), Offset(base), epoch);
        Batch::parse(bytes.into()).unwrap()
    }

    /// The empty batch that compaction leaves for the offsets from `base` to `next`.
    fn empty(base: i64, next: i64) -> Batch {
        let empty = EmptyBatch {
            base_offset: Offset(base),
            last_offset: Offset(next - 1),
            leader_epoch: EPOCH,
            stamp: ProducerStamp::NONE,
        };
        Batch::parse(empty.encode()).unwrap()
    }

    /// A leader epoch may end there on another replica, which was compacted at other times.
    #[test]
    fn an_empty_batch_is_cut_where_it_is_asked_and_the_log_goes_on_there() {
        for offset in (0..=120).step_by(3) {
            for start in [0, 30] {
                let fs = FaultyFs::new(1);
                let mut log = open(&fs, config()).unwrap();
                // The second segment is a single empty batch.
                for batches in [
                    &[records(0, EPOCH), empty(5, 50)][..],
                    &[empty(50, 100)],
                    &[empty(100, 110), records(110, EPOCH), empty(115, 120)],
                ] {
                    log.append_replicated(batches, NOW).unwrap();
                    log.roll(NOW).unwrap();
                }
                sync(&mut log);
                log.set_high_watermark(log.end_offset());
                let deleted = log.delete_records_before(Offset(start)).unwrap();
                deleted.run().unwrap();
                log.truncate_to(Offset(offset)).unwrap();
                let end = match offset.max(start) {
                    within @ (0..5 | 110..115) => within - within % 5,
                    end => end,
                };
                assert_eq!(log.end_offset(), Offset(end), "{offset}");
                let next = records(end, NEXT_EPOCH);
                log.append_replicated(&[next], NOW).unwrap();
                sync(&mut log);
                let read = read_all_from(&log, Offset(start)).unwrap();
                drop(log);
                let log = open(&fs.crash(), config()).unwrap();
                let ends = (log.start_offset(), log.end_offset());
                assert_eq!(ends, (Offset(start), Offset(end + 5)), "{offset}");
                assert_eq!(read_all_from(&log, Offset(start)).unwrap(), read);
                assert_eq!(log.epoch_of(Offset(end)), Some(NEXT_EPOCH));
                let before = (end > start).then_some(EPOCH);
                assert_eq!(log.epoch_of(Offset(end - 1)), before, "{offset}");
            }
        }
    }
}
