//! When to dial again: soon at first, since a restarted process is back within a moment, and less often later.

use std::time::Duration;

use klamm_model::Backoff;

/// The pause after the second failure; there is none after the first. Each later one is twice as long, up to
/// [`SOON_MAX`].
const FIRST: Duration = Duration::from_millis(5);
/// The longest pause during the first [`SOON_ATTEMPTS`].
const SOON_MAX: Duration = Duration::from_millis(50);
const SOON_ATTEMPTS: u32 = 40;
/// The longest pause of all.
const LATE_MAX: Duration = Duration::from_secs(1);
/// After a refusal, whose reason won't be gone at once.
const REJECTED_MIN: Duration = Duration::from_millis(500);
/// Each pause is up to a quarter longer, at random, so that links which broke together don't dial at the same time.
const JITTER: u32 = 4;

/// The longest pause of a control link while nothing listens at the peer's address. A node that starts there with an
/// empty disk must learn of its cluster before it founds another.
pub const REDIAL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// The outcome of an attempt to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The connection has lasted for a while.
    Held,
    Failed,
    /// One side has refused the other.
    Rejected,
}

/// The pauses between attempts.
#[derive(Debug, Default)]
pub struct DialBackoff {
    failed: u32,
}

impl DialBackoff {
    /// The pause after an attempt. `random` is any number.
    pub fn after(&mut self, attempt: Attempt, random: u32) -> Duration {
        if attempt == Attempt::Held {
            self.failed = 0;
            return Duration::ZERO;
        }
        let pause = match self.failed {
            0 => Duration::ZERO,
            soon if soon < SOON_ATTEMPTS => Backoff::new(FIRST, SOON_MAX).delay(soon - 1),
            late => Backoff::new(SOON_MAX, LATE_MAX).delay(late - SOON_ATTEMPTS + 1),
        };
        let pause = match attempt {
            Attempt::Rejected => pause.max(REJECTED_MIN),
            _ => pause,
        };
        self.failed = self.failed.saturating_add(1);
        let more = pause / JITTER;
        pause + more * (random % 1024) / 1024
    }

    /// The peer can be reached again.
    pub fn reset(&mut self) {
        self.failed = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_link_is_dialed_at_once_then_soon_then_less_often() {
        let mut backoff = DialBackoff::default();
        assert_eq!(backoff.after(Attempt::Held, 7), Duration::ZERO);
        let pauses: Vec<u128> = (0..=60)
            .map(|_| backoff.after(Attempt::Failed, 0).as_millis())
            .collect();
        assert_eq!(pauses[..7], [0, 5, 10, 20, 40, 50, 50]);
        assert_eq!(pauses[39..46], [50, 100, 200, 400, 800, 1000, 1000]);
        assert!(pauses.is_sorted());
        backoff.reset();
        assert_eq!(backoff.after(Attempt::Failed, 0), Duration::ZERO);
        assert_eq!(backoff.after(Attempt::Failed, 0), FIRST);
    }

    #[test]
    fn jitter_lengthens_a_pause_by_at_most_a_quarter() {
        for random in [0, 1, 511, 1023, 1024, u32::MAX] {
            let pause = DialBackoff::default().after(Attempt::Rejected, random);
            assert!((REJECTED_MIN..=REJECTED_MIN * 5 / 4).contains(&pause));
        }
    }
}
