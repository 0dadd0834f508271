//! Appending as a follower: its log is a byte-for-byte copy of the leader's.

use super::append::{STAMP_END, StagedBatches};
use super::producer_state::{Undo, copied_at};
use super::{Log, LogError};
use klamm_model::{Offset, Timestamp};
use klamm_record::{Batch, EmptyBatch, ProducerStamp, Removed};

impl Log {
    /// Appends batches unchanged, and returns the log's new end.
    ///
    /// The batches must continue the log: the first one starts at the log's end, and leader epochs
    /// never decrease. Otherwise nothing is appended, and neither after an error of the disk.
    pub fn append_replicated(
        &mut self,
        batches: &[Batch],
        now: Timestamp,
    ) -> Result<Offset, LogError> {
        let end = self.all_or_nothing(|log, undo| log.replicate(batches, now, undo))?;
        if batches
            .iter()
            .any(|batch| copied_at(batch.header(), now) < now)
        {
            self.producers.make_room(now);
        }
        Ok(end)
    }

    /// The rest of the leader's empty batch, if this log has the first of its offsets from the same
    /// leader epoch.
    ///
    /// Appending only the rest spares a truncation to the batch's start. That could remove a marker
    /// which the leader's compaction has dropped, while this log still has the transaction's batches.
    pub fn rest_of_empty_batch(&self, batch: &Batch) -> Option<Batch> {
        let header = batch.header();
        let epoch = header.leader_epoch;
        let (_, common_end) = self.end_offset_of_epoch(epoch)?;
        let is_common = self.epoch_of(common_end + -1) == Some(epoch);
        let is_within = header.base_offset < common_end && common_end < header.next_offset();
        if header.record_count != 0 || !is_common || !is_within {
            return None;
        }
        let rest = EmptyBatch {
            base_offset: common_end,
            last_offset: header.last_offset(),
            leader_epoch: epoch,
            stamp: ProducerStamp::NONE,
        };
        Batch::parse(rest.encode_in_place_of(Removed::with(header))).ok()
    }

    fn replicate(
        &mut self,
        batches: &[Batch],
        now: Timestamp,
        undo: &mut Vec<Undo>,
    ) -> Result<Offset, LogError> {
        let mut staged = StagedBatches::default();
        let mut next = self.end_offset;
        let mut epoch = self.epochs.latest();
        for batch in batches {
            let header = *batch.header();
            if header.base_offset != next || epoch.is_some_and(|epoch| header.leader_epoch < epoch)
            {
                return Err(LogError::Discontinuous {
                    end: next,
                    got: header.base_offset,
                    epoch: header.leader_epoch,
                });
            }
            if self.must_roll(&header, staged.bytes, &staged.headers, now) {
                self.write(&mut staged)?;
                self.roll(now)?;
            }
            let written = copied_at(&header, now);
            undo.extend(match batch.marker() {
                Ok(Some(marker)) => Some(self.producers.record_marker(&marker, next, written)),
                _ => self.producers.record(&header, next, written),
            });
            staged.push(header, &batch.bytes()[..STAMP_END], batch.bytes());
            next = header.next_offset();
            epoch = Some(header.leader_epoch);
        }
        self.write(&mut staged)?;
        Ok(next)
    }
}
