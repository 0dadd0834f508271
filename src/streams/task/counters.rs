//! [`Counters`]: what has become of the input.

use std::ops::AddAssign;

/// What has become of the input since an instance started. Only committed work counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Records that were read from the topology's input topics.
    pub records: u64,
    /// Records that came after their window had closed, once for each such window. In a join of streams, those that may
    /// have missed a partner.
    pub late: u64,
    /// Records beyond the [future tolerance](crate::Config::future_tolerance).
    pub in_future: u64,
    /// Records that a table, aggregate, join or processor has skipped because their key is `None`.
    pub without_key: u64,
    /// Records that were copied to the [topic for dead letters](crate::Config::dead_letters).
    pub dead_letters: u64,
}

impl AddAssign for Counters {
    fn add_assign(&mut self, other: Counters) {
        self.records += other.records;
        self.late += other.late;
        self.in_future += other.in_future;
        self.without_key += other.without_key;
        self.dead_letters += other.dead_letters;
    }
}
