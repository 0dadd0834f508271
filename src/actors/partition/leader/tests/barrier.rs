//! Shows that the leaders of a test do an operation at the same time.

use std::sync::{Condvar, Mutex};

use super::{LEADERS, WAIT_MAX};
use klamm_storage::fs::{FaultyFs, Io};

/// Blocks each thread until enough of them wait. Panics on a timeout. (`std::sync::Barrier` has none.)
pub(super) struct Barrier {
    wanted: usize,
    waiting: Mutex<usize>,
    changed: Condvar,
}

impl Barrier {
    /// From now on all leaders have to do this kind of operation at the same time.
    pub fn install(fs: &FaultyFs, kind: Io) {
        let barrier = Barrier {
            wanted: LEADERS as usize,
            waiting: Mutex::default(),
            changed: Condvar::new(),
        };
        fs.before_each_io(move |io| {
            if io == kind {
                barrier.wait();
            }
        });
    }

    fn wait(&self) {
        let mut waiting = self.waiting.lock().unwrap();
        *waiting += 1;
        self.changed.notify_all();
        let missing = |waiting: &mut usize| *waiting < self.wanted;
        let waited = self.changed.wait_timeout_while(waiting, WAIT_MAX, missing);
        assert!(!waited.unwrap().1.timed_out(), "they run one by one");
    }
}
