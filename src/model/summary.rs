//! [`LogSummary`]: what a node remembers of a log that is closed.

use crate::{LeaderEpoch, Offset, Timestamp};

/// What opening a closed log would find. Such a log is on disk, all its records are committed, and it has no open
/// transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSummary {
    /// The first offset that can be read.
    pub start: Offset,
    /// The offset that the next record gets. It is also the high watermark and the last stable offset.
    pub end: Offset,
    /// The epoch of the record at `start`, if there is one.
    pub first_epoch: Option<LeaderEpoch>,
    /// The epoch of the last record that was written, if it is known.
    pub last_epoch: Option<LeaderEpoch>,
    /// Of all segments.
    pub size_bytes: u64,
    /// Of the oldest segment, which retention deletes first.
    pub first_segment_bytes: u64,
    /// The time from which retention counts the age of the oldest segment.
    pub first_segment_time: Timestamp,
    /// The share of the sealed segments that isn't compacted. It is 0 only if there are no such bytes.
    pub dirty_millionths: u32,
}

impl LogSummary {
    /// A log that was never written.
    pub const EMPTY: LogSummary = LogSummary {
        start: Offset::ZERO,
        end: Offset::ZERO,
        first_epoch: None,
        last_epoch: None,
        size_bytes: 0,
        first_segment_bytes: 0,
        first_segment_time: Timestamp::NONE,
        dirty_millionths: 0,
    };

    /// Whether there are no records, perhaps because all were deleted.
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }
}
