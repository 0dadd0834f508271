//! [`RetentionLimits`]: how much of a log is kept.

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
