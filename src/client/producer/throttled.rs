//! When each leader last delivered a batch with a pause because of a quota.
//!
//! The batches of all its partitions queue on one connection, so their delivery timeouts count from then.

use std::collections::HashMap;
use std::sync::{Mutex, OnceLock};

use tokio::time::Instant;

use klamm_model::{BrokerId, lock};

/// A producer that was never throttled takes no lock.
#[derive(Debug, Default)]
pub(super) struct ThrottledLeaders(OnceLock<Mutex<HashMap<BrokerId, Instant>>>);

impl ThrottledLeaders {
    pub(super) fn note(&self, leader: BrokerId) {
        lock(self.0.get_or_init(Mutex::default)).insert(leader, Instant::now());
    }

    pub(super) fn last_delivery(&self, leader: BrokerId) -> Option<Instant> {
        let times = lock(self.0.get()?);
        times.get(&leader).copied()
    }
}
