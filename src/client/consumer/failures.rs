//! Consecutive retriable errors, and when the application hears of them.

use tokio::time::Instant;

use super::ConsumerConfig;
use crate::ClientError;
use crate::cluster::LATE_AFTER;

/// Retriable errors in a row, of one partition or of a group membership.
#[derive(Debug)]
pub(super) struct Failures {
    count: u32,
    /// When the first occurred, or when `poll` last reported one.
    since: Instant,
    /// Since when the brokers answer that the topic or partition doesn't exist.
    unknown_since: Option<Instant>,
    last: ClientError,
    /// Whether `poll` has reported the last error.
    is_reported: bool,
}

impl Failures {
    pub(super) fn new(error: ClientError, now: Instant) -> Failures {
        Failures {
            count: 1,
            since: now,
            unknown_since: error.is_unknown_topic().then_some(now),
            last: error,
            is_reported: false,
        }
    }

    /// Adds an error and returns the new count.
    pub(super) fn add(&mut self, error: ClientError, now: Instant) -> u32 {
        self.count = self.count.saturating_add(1);
        self.unknown_since = match error.is_unknown_topic() {
            true => self.unknown_since.or(Some(now)),
            false => None,
        };
        self.last = error;
        self.is_reported = false;
        self.count
    }

    pub(super) fn count(&self) -> u32 {
        self.count
    }

    /// Whether the errors have gone on for longer than a leader change usually takes.
    pub(super) fn persists(&self, now: Instant) -> bool {
        now >= self.since + LATE_AFTER
    }

    /// Whether the last error was that the topic or partition doesn't exist.
    pub(super) fn is_unknown_topic(&self) -> bool {
        self.unknown_since.is_some()
    }

    /// When `poll` is to report the last error; `None` if it has.
    pub(super) fn deadline(&self, config: &ConsumerConfig) -> Option<Instant> {
        if self.is_reported {
            return None;
        }
        let any = self.since + config.retry_timeout;
        let unknown = self.unknown_since;
        Some(unknown.map_or(any, |since| any.min(since + config.unknown_topic_timeout)))
    }

    /// Returns the last error for `poll` to report, and restarts the timeouts.
    pub(super) fn report(&mut self, now: Instant) -> ClientError {
        self.since = now;
        self.unknown_since = self.unknown_since.map(|_| now);
        self.is_reported = true;
        self.last.clone()
    }
}
