//! Rolling: seals the active segment and starts a new one.

use std::sync::Arc;

use super::read::KeptFile;
use super::segment::ActiveSegment;
use super::{Log, LogError};
use klamm_model::Timestamp;
use klamm_record::BatchHeader;

/// The largest distance between the offsets of a segment: Kafka's indexes have an i32.
const OFFSETS_A_SEGMENT_MAX: i64 = i32::MAX as i64;

impl Log {
    /// Whether a new segment must start before this batch, which follows the `staged` ones of
    /// `staged_bytes`. The reasons are size, age and the number of offsets.
    ///
    /// As in Kafka, a segment's age is the difference between the timestamps of its first batch and
    /// this one. Without timestamps, the time since the segment was created counts.
    pub(super) fn must_roll(
        &self,
        header: &BatchHeader,
        staged_bytes: u64,
        staged: &[BatchHeader],
        now: Timestamp,
    ) -> bool {
        let size = self.active.size + staged_bytes;
        if size == 0 {
            return false;
        }
        if size + header.size() as u64 > self.config.segment_bytes {
            return true;
        }
        if header.next_offset() - self.active.base > OFFSETS_A_SEGMENT_MAX {
            return true;
        }
        let staged_first = || staged.first().map(|h| h.max_timestamp);
        let first = self.active.first_timestamp.or_else(staged_first);
        let age_ms = match first {
            Some(first) if first.0 >= 0 => header.max_timestamp - first,
            _ => now - self.active.since,
        };
        // Compaction doesn't touch the active segment, so it may not grow older than the lag
        // allows.
        let compaction = self.config.cleanup.compaction();
        let lag_ms_max = compaction.map_or(i64::MAX, |config| config.lag_ms_max);
        age_ms > self.config.segment_ms.min(lag_ms_max)
    }

    /// Seals the active segment and starts a new one at the log's end.
    pub(super) fn roll(&mut self, now: Timestamp) -> Result<(), LogError> {
        let cached = self
            .active
            .direct
            .is_some()
            .then(|| self.active.file.clone());
        self.stop_direct_writes()?;
        let base = self.end_offset;
        if self.unsynced.is_new_log() {
            // Only a log with one segment may lack a checkpoint. That is how recovery tells a log
            // that was never synced from one that lost its checkpoint.
            self.write_checkpoint(self.synced_offset)?;
        }
        let mut active = ActiveSegment::create(&self.fs, &self.dir, base, now)?;
        active.continue_from(&self.active);
        let before = std::mem::replace(&mut self.active, active);
        let (sealed, files) = before.seal(base);
        self.unsynced.add_sealed(sealed.base, base, files);
        self.write_snapshot(&self.producers, sealed.base, base);
        if let Some(file) = cached {
            // Its readers still find its end in the tail cache.
            self.last_read.replace(KeptFile::new(sealed.base, file));
        }
        self.sealed.push_back(Arc::new(sealed));
        Ok(())
    }
}
