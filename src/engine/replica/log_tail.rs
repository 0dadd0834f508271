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

    /// The same with the epochs of all records, so that [`Self::kept_by`] is exact.
    pub fn with_history(log: &impl Epochs, high_watermark: Offset) -> LogTail {
        LogTail {
            high_watermark,
            ..LogTail::of(log, log.start_offset())
        }
    }

    /// The offset where this log is truncated if `leader` is elected. Records whose epochs are unknown count as truncated.
    pub fn kept_by(&self, leader: &LogTail) -> Offset {
        let end = self.end.min(leader.end);
        let changes = self.epochs.iter().chain(&leader.epochs);
        let ends = changes.map(|(_, from)| *from).chain([end]);
        let agree = |offset: &Offset| {
            let epoch = self.epoch_before(*offset);
            *offset <= end && epoch.is_some() && epoch == leader.epoch_before(*offset)
        };
        // What the leader has deleted is no loss.
        let deleted_to = self.start.max(leader.start).min(self.end);
        ends.filter(agree).max().unwrap_or(deleted_to)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn log(offsets: std::ops::Range<i64>, epochs: &[(i32, i64)]) -> LogTail {
        let epoch = |(epoch, from): &(i32, i64)| (LeaderEpoch(*epoch), Offset(*from));
        LogTail {
            start: Offset(offsets.start),
            high_watermark: Offset(offsets.end),
            end: Offset(offsets.end),
            epochs: epochs.iter().map(epoch).collect(),
        }
    }

    #[test]
    fn a_log_is_kept_as_far_as_it_agrees_with_the_leader() {
        let long = log(0..200, &[(0, 0), (1, 50)]);
        for (other, kept_of_long, kept_of_other) in [
            (long.clone(), 200, 200),
            (log(0..70, &[(0, 0), (1, 50)]), 70, 70),
            (log(0..105, &[(0, 0), (1, 50), (2, 100)]), 100, 100),
            (log(0..60, &[(0, 0)]), 50, 50),
            (log(0..5, &[(2, 0)]), 0, 0),
            (log(0..0, &[]), 0, 0),
            (log(300..310, &[(2, 300)]), 200, 300),
        ] {
            let kept = (long.kept_by(&other).0, other.kept_by(&long).0);
            assert_eq!(kept, (kept_of_long, kept_of_other), "{other:?}");
        }
    }
}
