//! Event time.
//!
//! As in Kafka Streams, an operator's time is the latest timestamp that it has seen. Two bounds correct that:
//!
//! - **The ceiling.** Several tasks write to a partition of a repartition topic, and the fastest would make the records of the
//!   others late. So each announces its [`Progress`] there, and time stays behind the slowest.
//! - **The floor.** An operator that gets no records would never close its windows. So after the idle timeout it follows the time
//!   of its inputs, and while those are quiet too, the wall clock's pace.

use serde::{Deserialize, Serialize};

use crate::Config;

/// Before all timestamps.
pub const NO_TIME: i64 = -1;
/// A longer time without news of a partition means an outage, in which producers may have been waiting too.
pub const QUIET_STEP_MAX_MS: i64 = 1000;

/// How far some partitions have come.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// The time of the slowest. An idle one is expected to continue with current timestamps, so it counts as up to date.
    pub watermark: i64,
    /// The same without that guess.
    #[serde(default)]
    pub strict_watermark: i64,
    /// The latest timestamp in any of them.
    pub latest: i64,
    /// For how long all have been without records.
    pub quiet_ms: i64,
}

impl Progress {
    const UNKNOWN: Progress = Progress {
        watermark: NO_TIME,
        strict_watermark: NO_TIME,
        latest: NO_TIME,
        quiet_ms: 0,
    };
    const OF_NOTHING: Progress = Progress {
        watermark: i64::MAX,
        strict_watermark: i64::MAX,
        latest: NO_TIME,
        quiet_ms: i64::MAX,
    };

    /// The progress of a partition that has just received a record.
    fn at(latest: i64) -> Progress {
        Progress {
            watermark: latest,
            strict_watermark: latest,
            latest,
            quiet_ms: 0,
        }
    }

    pub fn of_all(parts: impl Iterator<Item = Progress>) -> Progress {
        parts.fold(Progress::OF_NOTHING, |all, part| Progress {
            watermark: all.watermark.min(part.watermark),
            strict_watermark: all.strict_watermark.min(part.strict_watermark),
            latest: all.latest.max(part.latest),
            quiet_ms: all.quiet_ms.min(part.quiet_ms),
        })
    }

    /// The floor for an idle operator whose last timestamp was `observed`.
    pub fn floor(self, observed: i64, idle_timeout_ms: i64) -> i64 {
        let estimate = observed.max(self.latest).saturating_add(self.quiet_ms);
        self.watermark.min(estimate - idle_timeout_ms)
    }
}

/// The value of a record without a key in a repartition topic.
#[derive(Serialize, Deserialize)]
pub struct Announcement {
    /// The partition of the task that wrote it.
    pub task: i32,
    /// How many tasks write to the topic.
    pub tasks: i32,
    pub progress: Progress,
}

/// The progress of a task's partition of one source.
pub struct InputTime {
    /// One for each task that writes to a repartition topic, and otherwise one in all.
    writers: Vec<Progress>,
    /// When the last record came, if it had no usable time.
    timeless_at: Option<i64>,
    /// When the last record with a time came.
    last_record_at: Option<i64>,
    /// The limit for the watermark, if the partition is in no useful order.
    unordered_limit: Option<Limit>,
    /// The latest event time that an upstream application has confirmed.
    promised: i64,
}

/// What bounds the watermark of a partition whose own timestamps say nothing about its next records.
#[derive(Clone, Copy)]
enum Limit {
    /// A guess from the wall clock.
    Guessed(i64),
    /// [`InputTime::promised`].
    Promised,
}

impl InputTime {
    pub fn new(writers: i32) -> InputTime {
        InputTime {
            writers: (0..writers).map(|_| Progress::UNKNOWN).collect(),
            timeless_at: None,
            last_record_at: None,
            unordered_limit: None,
            promised: NO_TIME,
        }
    }

    pub fn progress(&self) -> Progress {
        let progress = Progress::of_all(self.writers.iter().copied());
        let (watermark, strict_watermark) = match self.unordered_limit {
            None => return progress,
            Some(Limit::Guessed(limit)) => (progress.watermark.min(limit), NO_TIME),
            Some(Limit::Promised) => (self.promised, self.promised),
        };
        Progress {
            watermark,
            strict_watermark,
            ..progress
        }
    }

    /// For a partition with an [`Upstream`](crate::Upstream) that confirms event time: no further record is older than `confirmed`.
    pub fn follow_promise(&mut self, is_ordered: bool, confirmed: Option<i64>) {
        self.unordered_limit = (!is_ordered).then_some(Limit::Promised);
        if let Some(time) = confirmed.filter(|time| *time > self.promised) {
            self.promised = time;
            // Like a record, it ends the quiet, so that a resting task announces its progress.
            self.writers[0] = Progress::at(self.writers[0].latest.max(time));
        }
    }

    /// For a partition with an [`Upstream`](crate::Upstream) that confirms the wall clock's time, in place of
    /// [`Self::stayed_quiet`]. The task has the results of all that the other application got up to the time `confirmed`.
    pub fn follow_upstream(&mut self, is_ordered: bool, confirmed: Option<i64>, config: &Config) {
        self.unordered_limit = (!is_ordered).then_some(Limit::Guessed(NO_TIME));
        let Some(now) = confirmed else { return };
        let timeout = config.idle_timeout_ms;
        self.writers[0].quiet_ms = 0;
        let quiet_ms = (now - *self.last_record_at.get_or_insert(now)).max(0);
        self.stayed_quiet(quiet_ms, now, timeout);
        let is_current = self.writers[0].latest >= now - config.live_delay_ms.unwrap_or(timeout);
        if !is_ordered && (is_current || quiet_ms >= timeout) {
            self.unordered_limit = Some(Limit::Guessed(now - timeout));
        }
    }

    /// Returns whether the writer's watermark has gone back, since it is no longer idle.
    pub fn announced(
        &mut self,
        Announcement {
            task,
            tasks,
            progress,
        }: Announcement,
    ) -> bool {
        // The upstream topic may have got more partitions.
        self.writers
            .extend((self.writers.len() as i32..tasks).map(|_| Progress::UNKNOWN));
        let known = self.writers.get_mut(task as usize);
        known.is_some_and(|known| progress.watermark < std::mem::replace(known, progress).watermark)
    }

    /// Returns for how long the partition had been quiet before this record.
    pub fn record(&mut self, timestamp: i64, now: i64) -> i64 {
        (self.timeless_at, self.last_record_at) = (None, Some(now));
        if let Some(Limit::Guessed(limit)) = &mut self.unordered_limit {
            *limit = NO_TIME;
        }
        let latest = self.writers[0].latest.max(timestamp);
        std::mem::replace(&mut self.writers[0], Progress::at(latest)).quiet_ms
    }

    /// A partition with only malformed records, or only those of a fast clock, counts as quiet. It would stop time otherwise.
    pub fn record_without_time(&mut self, now: i64, idle_timeout_ms: i64) {
        let elapsed_ms = self.timeless_at.map_or(0, |at| now - at);
        self.stayed_quiet(elapsed_ms.clamp(0, QUIET_STEP_MAX_MS), now, idle_timeout_ms);
        self.timeless_at = Some(now);
    }

    pub fn stayed_quiet(&mut self, elapsed_ms: i64, now: i64, idle_timeout_ms: i64) {
        self.timeless_at = None;
        let progress = &mut self.writers[0];
        progress.quiet_ms += elapsed_ms;
        if progress.quiet_ms >= idle_timeout_ms {
            progress.watermark = progress.latest.max(now - idle_timeout_ms);
        }
    }
}

/// The bounds of an operator's time, as of the last tick.
#[derive(Clone, Copy)]
pub struct Bounds {
    pub ceiling: i64,
    pub floor: i64,
    /// By the wall clock.
    pub last_record_at: i64,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            ceiling: NO_TIME,
            floor: NO_TIME,
            last_record_at: NO_TIME,
        }
    }
}
