//! One user of a log's directory at a time.
//!
//! A job on a log may outlive the handle through which it was started. For example, a supervisor fails while the data
//! of a partition that has moved away is being removed. The next supervisor doesn't know of that job, and the
//! partition may come back. So a lease belongs to the partition's id, not to a handle.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use klamm_model::{PartitionId, lock};

/// To be locked while the log's directory is used.
pub type LogLease = Arc<tokio::sync::Mutex<()>>;

/// The leases that anybody holds a reference to. Clones share them.
#[derive(Clone, Default)]
pub struct LogLeases(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    leases: HashMap<PartitionId, Weak<tokio::sync::Mutex<()>>>,
    /// At this size, unused leases are removed.
    len_max: usize,
}

impl LogLeases {
    /// Returns the same lease to all callers as long as one of them keeps it.
    pub fn of(&self, id: PartitionId) -> LogLease {
        let mut known = lock(&self.0);
        if let Some(lease) = known.leases.get(&id).and_then(Weak::upgrade) {
            return lease;
        }
        if known.leases.len() >= known.len_max {
            known.leases.retain(|_, lease| lease.strong_count() > 0);
            known.len_max = (2 * known.leases.len()).max(64);
        }
        let lease = LogLease::default();
        known.leases.insert(id, Arc::downgrade(&lease));
        lease
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::TopicId;

    fn partition(partition: i32) -> PartitionId {
        PartitionId {
            topic_id: TopicId::NONE,
            partition,
        }
    }

    #[test]
    fn a_lease_excludes_other_users_of_the_same_log_and_unused_ones_are_removed() {
        let leases = LogLeases::default();
        let held = leases.of(partition(1)).try_lock_owned().unwrap();
        assert!(leases.of(partition(1)).try_lock().is_err());
        assert!(leases.of(partition(2)).try_lock().is_ok());
        drop(held);
        assert!(leases.of(partition(1)).try_lock().is_ok());
        for number in 0..10_000 {
            leases.of(partition(number));
        }
        assert!(leases.0.lock().unwrap().leases.len() <= 64);
    }
}
