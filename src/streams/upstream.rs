//! [`Upstream`]: the progress of another application, whose results are an input.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use klamm_model::{Offset, Timestamp, lock};

/// Tells instances how far the application that writes [one of their inputs](crate::Config::upstream) has come. Its backlogs
/// and outages then make no record late. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Upstream {
    is_ordered: Arc<AtomicBool>,
    confirmed: Arc<Mutex<(Timestamp, Vec<Offset>)>>,
}

impl Upstream {
    /// Says whether each partition has the order of one partition of the original input. Until then, event time advances only
    /// with confirmations.
    pub fn set_ordered(&self, is_ordered: bool) {
        self.is_ordered.store(is_ordered, Relaxed);
    }

    /// Confirms that the results of all input up to this time of the wall clock are below these offsets, one for each partition.
    /// Only confirmed time counts toward the [idle timeout](crate::Config::idle_timeout).
    ///
    /// With [`Config::wait_for_idle_partitions`](crate::Config::wait_for_idle_partitions), `time` is event time instead: no record
    /// from these offsets on is older.
    pub fn confirm(&self, time: Timestamp, ends: Vec<Offset>) {
        *lock(&self.confirmed) = (time, ends);
    }

    pub(crate) fn is_ordered(&self) -> bool {
        self.is_ordered.load(Relaxed)
    }

    pub(crate) fn confirmed(&self, partition: i32) -> Option<(Timestamp, Offset)> {
        let (time, ends) = &*lock(&self.confirmed);
        Some((*time, *ends.get(partition as usize)?))
    }
}
