//! [`Backoff`]: the delays between attempts.

use std::time::Duration;

/// Delays that double with each failure, up to a maximum. Sleeping and jitter are left to the caller.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    previous: Duration,
}

impl Backoff {
    /// `max` also limits the first delay.
    pub const fn new(first: Duration, max: Duration) -> Backoff {
        Backoff {
            first,
            max,
            previous: Duration::ZERO,
        }
    }

    /// Counts a failure, and returns how long to wait after it.
    pub fn next_delay(&mut self) -> Duration {
        self.previous = self.after(self.previous);
        self.previous
    }

    /// The delay that follows `previous`. Zero is followed by the first one.
    pub fn after(&self, previous: Duration) -> Duration {
        previous.saturating_mul(2).max(self.first).min(self.max)
    }

    /// The delay after a failure that follows this many others.
    pub fn delay(&self, earlier_failures: u32) -> Duration {
        let factor = 2u32.saturating_pow(earlier_failures);
        self.first.saturating_mul(factor).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn delays_double_up_to_the_maximum() {
        for (first, max, delays) in [(1, 5, [1, 2, 4, 5, 5]), (3, 2, [2; 5]), (0, 5, [0; 5])] {
            let mut backoff = Backoff::new(first * SECOND, max * SECOND);
            for (failures, seconds) in (0..).zip(delays) {
                assert_eq!(backoff.delay(failures).as_secs(), seconds);
                assert_eq!(backoff.next_delay().as_secs(), seconds);
            }
        }
    }

    #[test]
    fn long_delays_do_not_overflow() {
        let backoff = Backoff::new(Duration::MAX / 2, Duration::MAX);
        assert_eq!(backoff.delay(u32::MAX), Duration::MAX);
        assert_eq!(backoff.after(Duration::MAX), Duration::MAX);
    }
}
