//! [`LogTail`]: enough of a log's end to compare it with another log.

use serde::{Deserialize, Serialize};

use super::Epochs;
use klamm_model::{LeaderEpoch, LogSummary, Offset};

/// Where a log ends, and which leaders wrote its last records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogTail {
    /// The first offset that can be read.
    pub start: Offset,
    /// At least the records below it are committed.
    pub high_watermark: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// The epochs from the last committed record on, each with an offset from which it applies. Both ascend.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

impl LogTail {
    /// Describes an open log.
    pub fn of(log: &impl Epochs, high_watermark: Offset) -> LogTail {
        let (start, end) = (log.start_offset(), log.end_offset());
        let (mut epochs, mut at) = (Vec::new(), start.max(high_watermark + -1));
        while let Some((epoch, next)) = log.epoch_of(at).and_then(|it| log.end_of(it)) {
            epochs.push((epoch, at));
            at = next;
        }
        LogTail {
            start,
            high_watermark,
            end,
            epochs,
        }
    }

    /// The epoch of the record before `offset`. `None` if it is deleted, or older than the last committed one.
    pub fn epoch_before(&self, offset: Offset) -> Option<LeaderEpoch> {
        let entry = self.epochs.iter().rfind(|(_, from)| *from < offset);
        entry.map(|(epoch, _)| *epoch)
    }

    /// Whether this log has every record of `other` below `offset` that may be committed. Two logs that have a record
    /// with the same offset and epoch agree up to there.
    pub fn covers(&self, other: &LogTail, offset: Offset) -> bool {
        let epochs = self.epoch_before(offset).zip(other.epoch_before(offset));
        self.end >= offset && epochs.is_none_or(|(ours, theirs)| ours == theirs)
    }

    /// Whether this log is known to agree with all of `other`. A log whose records are all deleted can't confirm the
    /// ones that this log still has in their place.
    pub fn continues(&self, other: &LogTail) -> bool {
        let is_comparable = other.start < other.end || self.start >= other.end;
        is_comparable && self.covers(other, other.end)
    }
}

impl From<LogSummary> for LogTail {
    fn from(log: LogSummary) -> LogTail {
        let last_epoch = log.last_epoch.filter(|_| !log.is_empty());
        LogTail {
            start: log.start,
            high_watermark: log.end,
            end: log.end,
            epochs: Vec::from_iter(last_epoch.map(|epoch| (epoch, log.end + -1))),
        }
    }
}
