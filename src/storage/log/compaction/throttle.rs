//! Limits the rate at which compactions read and write.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klamm_model::lock;

/// A compaction that waits notices this soon that it is cancelled, or that the limit has changed. It is also the idle
/// time that can be made up for.
const PAUSE_SECONDS_MAX: f64 = 0.05;

/// Its clones share one limit. By default there is none.
#[derive(Clone, Debug, Default)]
pub struct Throttle(Arc<Mutex<Option<Bucket>>>);

#[derive(Debug)]
struct Bucket {
    bytes_per_second: f64,
    /// Negative if more bytes were used than allowed.
    available_bytes: f64,
    refilled: Instant,
}

impl Throttle {
    /// Sets or removes the limit. A rate must be above 0.
    pub(crate) fn set_rate(&self, bytes_per_second: Option<f64>, now: Instant) {
        *lock(&self.0) = bytes_per_second.map(|bytes_per_second| Bucket {
            bytes_per_second,
            available_bytes: 0.0,
            refilled: now,
        });
    }

    pub(super) fn charge(&self, bytes: usize) {
        if let Some(bucket) = &mut *lock(&self.0) {
            bucket.available_bytes -= bytes as f64;
        }
    }

    /// How long to wait before asking again. `None` if the work can continue.
    pub(super) fn pause(&self, now: impl FnOnce() -> Instant) -> Option<Duration> {
        let mut bucket = lock(&self.0);
        let bucket = bucket.as_mut()?;
        let (rate, now) = (bucket.bytes_per_second, now());
        let earned = rate * (now - bucket.refilled).as_secs_f64();
        bucket.available_bytes = (bucket.available_bytes + earned).min(rate * PAUSE_SECONDS_MAX);
        bucket.refilled = now;
        let seconds = -bucket.available_bytes / rate;
        (seconds > 0.0).then(|| Duration::from_secs_f64(seconds.min(PAUSE_SECONDS_MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_waits_until_the_rate_allows_it_or_the_limit_is_removed() {
        let (throttle, start) = (Throttle::default(), Instant::now());
        let waits_at = |ms| {
            throttle
                .pause(|| start + Duration::from_millis(ms))
                .is_some()
        };
        throttle.set_rate(Some(1_000.0), start);
        throttle.clone().charge(2_000);
        assert!(waits_at(1_990));
        assert!(!waits_at(2_010));

        assert!(!waits_at(60_000));
        throttle.charge(2_000);
        assert!(waits_at(61_000), "an idle minute earns nothing");
        throttle.set_rate(None, start);
        assert!(!waits_at(61_000));
    }
}
