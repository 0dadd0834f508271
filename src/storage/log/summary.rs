//! The summary of a log that is about to be closed.

use super::retention::ANY_TIME;
use super::{Log, LogError};
use klamm_model::LogSummary;

impl Log {
    /// `None` unless all records are committed and no transaction is open. It holds once the log is closed.
    pub fn summary(&self) -> Result<Option<LogSummary>, LogError> {
        self.check_not_failed()?;
        let end = self.end_offset;
        if self.last_stable_offset() < end || self.decided_offset() < end {
            return Ok(None);
        }
        let (first_segment_bytes, first_segment_time) = match self.sealed.front() {
            Some(first) => (first.size, self.time_of_sealed(first, ANY_TIME)?),
            None => (self.active.size, self.time_of_active(ANY_TIME)?),
        };
        Ok(Some(LogSummary {
            start: self.start_offset,
            end,
            first_epoch: self.epoch_of(self.start_offset),
            last_epoch: self.latest_epoch(),
            size_bytes: self.size_bytes(),
            first_segment_bytes,
            first_segment_time,
            dirty_millionths: self.dirty_millionths(),
        }))
    }

    fn dirty_millionths(&self) -> u32 {
        let bytes_above = |offset| -> u128 {
            let segments = self.sealed.iter().filter(|it| it.next > offset);
            segments.map(|it| u128::from(it.size)).sum()
        };
        let (dirty, all) = (
            bytes_above(self.clean_to.max(self.start_offset)),
            bytes_above(self.start_offset),
        );
        (dirty * 1_000_000).div_ceil(all.max(1)) as u32
    }
}
