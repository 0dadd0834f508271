//! [`RetentionLimits`]: how much of a log is kept.

use crate::Offset;

/// The oldest part of a log goes when either limit is exceeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionLimits {
    /// `None` for no limit.
    pub ms: Option<i64>,
    /// `None` for no limit.
    pub bytes: Option<u64>,
}

impl RetentionLimits {
    /// A negative value means no limit, as in a topic's configs.
    pub fn new(ms: i64, bytes: i64) -> RetentionLimits {
        RetentionLimits {
            ms: (ms >= 0).then_some(ms),
            bytes: bytes.try_into().ok(),
        }
    }

    /// Whether the oldest part goes, if it has this age and `rest` bytes follow it.
    pub fn is_exceeded(self, age_ms: i64, rest: u64) -> bool {
        self.ms.is_some_and(|max| age_ms > max) || self.bytes.is_some_and(|max| rest >= max)
    }
}

/// A queue's claim to its unfinished records. Retention and compaction spare them until the hold's own limits are exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hold {
    /// The first offset that may be unfinished.
    pub from: Offset,
    /// Beyond these, the topic's configs alone decide.
    pub limits: RetentionLimits,
}

impl Hold {
    /// The least hold that includes both.
    pub fn union(self, other: Hold) -> Hold {
        let (own, others) = (self.limits, other.limits);
        let limits = RetentionLimits {
            ms: own.ms.zip(others.ms).map(|(a, b)| a.max(b)),
            bytes: own.bytes.zip(others.bytes).map(|(a, b)| a.max(b)),
        };
        Hold {
            from: self.from.min(other.from),
            limits,
        }
    }
}
