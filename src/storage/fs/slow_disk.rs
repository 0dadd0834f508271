//! Simulates a slow disk, in a build for chaos tests: each sync of the logs and of the metadata store takes longer.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A sync that is waiting notices a new delay within this time.
const STEP: Duration = Duration::from_millis(50);

/// Global, since a process has one disk.
static DELAY_MS: AtomicU64 = AtomicU64::new(0);

/// Delays each sync by this time, including the syncs that are waiting now.
pub fn set_delay_ms(delay_ms: u64) {
    DELAY_MS.store(delay_ms, Relaxed);
}

pub(crate) fn delay_sync() {
    let began = Instant::now();
    while let Some(rest) = Duration::from_millis(DELAY_MS.load(Relaxed))
        .checked_sub(began.elapsed())
        .filter(|rest| !rest.is_zero())
    {
        sleep(rest.min(STEP));
    }
}
