//! Waits for a condition, up to a limit.

use std::fmt::Display;
use std::time::{Duration, Instant};

use tokio::time::Sleep;

/// The limit for anything that a test waits for. Never reached when all is well. It is generous because brokers,
/// clients and builds may share two cores.
pub const WAIT_MAX: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Paces a test that checks something again and again.
///
/// Most checks ask a broker or start a program, which takes CPU time from the other tests. So the pauses grow with the
/// wait: each is a quarter of the time so far.
pub struct Wait {
    began: Instant,
}

impl Wait {
    pub fn begin() -> Wait {
        let began = Instant::now();
        Wait { began }
    }

    /// Blocks until the next check is due. After [`WAIT_MAX`] it panics with the reason why the last check failed.
    #[track_caller]
    pub fn pause(&self, reason: impl Display) {
        std::thread::sleep(self.next_pause(reason));
    }

    /// [`Self::pause`] for async tests.
    #[track_caller]
    pub fn pause_async(&self, reason: impl Display) -> Sleep {
        tokio::time::sleep(self.next_pause(reason))
    }

    #[track_caller]
    fn next_pause(&self, reason: impl Display) -> Duration {
        let waited = self.began.elapsed();
        assert!(waited < WAIT_MAX, "{reason}");
        (waited / 4).clamp(PAUSE_MIN, PAUSE_MAX)
    }
}

/// Blocks until the condition holds. Panics with its description after [`WAIT_MAX`].
#[track_caller]
pub fn eventually(description: &str, mut holds: impl FnMut() -> bool) {
    let wait = Wait::begin();
    while !holds() {
        wait.pause(format!("still not so: {description}"));
    }
}

/// [`eventually`] for async tests: it doesn't block the thread.
pub async fn eventually_async(description: &str, mut holds: impl FnMut() -> bool) {
    let wait = Wait::begin();
    while !holds() {
        let reason = format!("still not so: {description}");
        wait.pause_async(reason).await;
    }
}

/// Repeats the attempt until it succeeds. Panics with its last error after [`WAIT_MAX`].
#[track_caller]
pub fn retry<T, E: Display>(description: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let wait = Wait::begin();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => wait.pause(format!("{description}: {error}")),
        }
    }
}
