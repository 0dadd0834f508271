//! The two clocks, each with a type of its own.
//!
//! The wall clock ([`Timestamp`]) can be set forward or back at any moment. It is for times that are stored, sent or
//! shown. The monotonic clock ([`Uptime`]) is never set, but means nothing outside its process. It is for timeouts,
//! sessions and rates.
//!
//! Only actors, clients and tools read the clocks: the pure cores get the time as an argument.

use std::ops::{Add, Sub};
use std::sync::LazyLock;
#[cfg(feature = "chaos")]
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// A larger step forward of the wall clock has to settle.
const STEP_MS_MAX: i64 = 60_000;
/// Longer than producers repeat a batch by default: two minutes in Java, five in librdkafka.
const SETTLE_MS: i64 = 10 * 60_000;

/// How far this process's wall clock is ahead of the machine's.
#[cfg(feature = "chaos")]
static CLOCK_ERROR_MS: AtomicI64 = AtomicI64::new(0);

/// Milliseconds since 1970-01-01T00:00:00Z, as in Kafka.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// "No timestamp", as Kafka writes it.
    pub const NONE: Timestamp = Timestamp(-1);

    /// Reads the wall clock.
    pub fn now() -> Timestamp {
        let ms = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, millis);
        #[cfg(feature = "chaos")]
        let ms = ms.saturating_add(CLOCK_ERROR_MS.load(Relaxed)).max(0);
        Timestamp(ms)
    }

    /// Sets the wall clock of this process alone, to `ms` milliseconds ahead of the machine's. For chaos tests.
    #[cfg(feature = "chaos")]
    pub fn set_clock_ahead(ms: i64) {
        CLOCK_ERROR_MS.store(ms, Relaxed);
    }
}

/// The difference in milliseconds.
impl Sub for Timestamp {
    type Output = i64;

    fn sub(self, other: Timestamp) -> i64 {
        self.0.saturating_sub(other.0)
    }
}

display_inner!(Timestamp);

/// Milliseconds on the monotonic clock since this process first read it; negative for earlier times. It can't be
/// serialized, because no other process could interpret it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uptime(pub i64);

impl Uptime {
    /// Earlier than any other time.
    pub const MIN: Uptime = Uptime(i64::MIN);
    /// A deadline that never passes.
    pub const NEVER: Uptime = Uptime(i64::MAX);

    /// Reads the monotonic clock.
    pub fn now() -> Uptime {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        Uptime(millis(START.elapsed()))
    }

    /// The deadline for a timeout that starts now.
    pub fn after(timeout: Duration) -> Uptime {
        Uptime::now() + millis(timeout)
    }
}

/// So many milliseconds later.
impl Add<i64> for Uptime {
    type Output = Uptime;

    fn add(self, ms: i64) -> Uptime {
        Uptime(self.0.saturating_add(ms))
    }
}

/// The difference in milliseconds.
impl Sub for Uptime {
    type Output = i64;

    fn sub(self, other: Uptime) -> i64 {
        self.0.saturating_sub(other.0)
    }
}

display_inner!(Uptime);

/// The present on both clocks, for a core that keeps deadlines and also stores times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// For records.
    pub wall: Timestamp,
    /// For deadlines.
    pub uptime: Uptime,
}

impl Now {
    /// Reads both clocks.
    pub fn read() -> Now {
        Now {
            wall: Timestamp::now(),
            uptime: Uptime::now(),
        }
    }

    /// Both clocks show this many milliseconds, as in a simulation.
    pub const fn at(ms: i64) -> Now {
        Now {
            wall: Timestamp(ms),
            uptime: Uptime(ms),
        }
    }

    /// Places the stored time of a past event on the monotonic clock. A time in the future counts as now: the clock
    /// that it was read from was ahead.
    pub fn uptime_of(self, stored: Timestamp) -> Uptime {
        self.uptime + (stored - self.wall).min(0)
    }
}

/// So many milliseconds later, on both clocks.
impl Add<i64> for Now {
    type Output = Now;

    fn add(self, ms: i64) -> Now {
        Now {
            wall: Timestamp(self.wall.0.saturating_add(ms)),
            uptime: self.uptime + ms,
        }
    }
}

/// The wall clock for decisions that delete something because of its age. It follows a large step forward only when
/// that has lasted for ten minutes.
///
/// Such a step makes everything look old at once. If it was a mistake and is taken back in time, nothing is lost.
/// Otherwise active producers have written again by then, so a log doesn't forget one that still repeats a batch.
#[derive(Clone, Copy, Debug)]
pub struct SettledClock {
    /// The last reading that was followed.
    settled: Now,
    stepped_at: Option<Uptime>,
}

impl SettledClock {
    /// Starts at the wall clock's time.
    pub fn new(now: Now) -> SettledClock {
        SettledClock {
            settled: now,
            stepped_at: None,
        }
    }

    /// The wall clock's time, without a step forward that hasn't settled yet.
    pub fn time(&mut self, now: Now) -> Timestamp {
        let expected = (self.settled + (now.uptime - self.settled.uptime)).wall;
        if now.wall - expected > STEP_MS_MAX {
            let stepped_at = *self.stepped_at.get_or_insert(now.uptime);
            if now.uptime - stepped_at < SETTLE_MS {
                return expected;
            }
        }
        *self = SettledClock::new(now);
        now.wall
    }
}

/// Whole milliseconds, or `i64::MAX` if there are more.
pub fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    fn stepped(uptime_ms: i64, step_ms: i64) -> Now {
        Now {
            wall: Timestamp(uptime_ms + step_ms),
            uptime: Uptime(uptime_ms),
        }
    }

    #[test]
    fn a_large_step_forward_counts_when_it_has_lasted_and_other_steps_at_once() {
        let mut clock = SettledClock::new(Now::at(0));
        let mut followed = |ms, step_ms| clock.time(stepped(ms, step_ms)).0 - ms;
        assert_eq!(followed(1, DAY_MS), 0);
        // It is taken back, so the next one has to settle anew.
        assert_eq!(followed(2, 0), 0);
        assert_eq!(followed(3, DAY_MS), 0);
        assert_eq!(followed(2 + SETTLE_MS, DAY_MS), 0);
        assert_eq!(followed(3 + SETTLE_MS, DAY_MS), DAY_MS);
        assert_eq!(followed(4 + SETTLE_MS, 0), 0);
        assert_eq!(followed(5 + SETTLE_MS, STEP_MS_MAX), STEP_MS_MAX);
    }

    #[test]
    fn a_stored_time_keeps_its_age_on_the_monotonic_clock_and_is_never_in_the_future() {
        let now = stepped(10, DAY_MS);
        assert_eq!(now.uptime_of(Timestamp(DAY_MS - 90)), Uptime(-90));
        assert_eq!(now.uptime_of(Timestamp(2 * DAY_MS)), Uptime(10));
    }
}
