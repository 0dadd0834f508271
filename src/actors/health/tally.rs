//! [`WaitTally`]: how long the records of this node's leaders have waited for each replica.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use klamm_engine::health::{Threshold, Waits};
use klamm_model::{BrokerId, lock};

/// The leaders add to it, and the node's report takes the sums. Clones share them.
#[derive(Clone)]
pub struct WaitTally {
    threshold: Threshold,
    sums: Arc<Mutex<BTreeMap<BrokerId, Waits>>>,
    is_verdict_near: Arc<AtomicBool>,
}

impl Default for WaitTally {
    fn default() -> WaitTally {
        WaitTally::new(Threshold::OFF)
    }
}

impl WaitTally {
    /// An empty tally.
    pub fn new(threshold: Threshold) -> WaitTally {
        WaitTally {
            threshold,
            sums: Arc::default(),
            is_verdict_near: Arc::default(),
        }
    }

    pub(crate) fn threshold(&self) -> Threshold {
        self.threshold
    }

    pub(crate) fn add(&self, waits: Vec<(BrokerId, Waits)>) {
        if waits.is_empty() {
            return;
        }
        let mut sums = lock(&self.sums);
        for (replica, wait) in waits {
            *sums.entry(replica).or_default() += wait;
        }
    }

    /// Whether this node may be declared slow at any moment. With a slow disk, it learns that late.
    pub(crate) fn is_verdict_near(&self) -> bool {
        self.is_verdict_near.load(Relaxed)
    }

    pub(super) fn set_verdict_near(&self, is_near: bool) {
        self.is_verdict_near.store(is_near, Relaxed);
    }

    pub(super) fn take(&self) -> BTreeMap<BrokerId, Waits> {
        std::mem::take(&mut lock(&self.sums))
    }
}
