//! [`WaitTally`]: how long the records of this node's leaders have waited for each replica.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use klamm_engine::health::{Threshold, Waits};
use klamm_model::{BrokerId, lock};

/// The leaders add to it, and the node's report takes the sums. Clones share them.
#[derive(Clone)]
pub struct WaitTally {
    threshold: Threshold,
    sums: Arc<Mutex<BTreeMap<BrokerId, Waits>>>,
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

    pub(super) fn take(&self) -> BTreeMap<BrokerId, Waits> {
        std::mem::take(&mut lock(&self.sums))
    }
}
