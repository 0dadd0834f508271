//! The settings of an instance.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::Upstream;

/// The settings of an instance. Can be made from an application's name, with defaults for the rest.
#[derive(Clone, Debug)]
pub struct Config {
    pub(crate) application: String,
    pub(crate) state_dir: PathBuf,
    pub(crate) dead_letters: Option<String>,
    pub(crate) late_records: Option<String>,
    pub(crate) cache_bytes: usize,
    pub(crate) commit_interval: Duration,
    pub(crate) uses_event_time: bool,
    pub(crate) idle_timeout_ms: i64,
    pub(crate) live_delay_ms: Option<i64>,
    pub(crate) waits_for_idle_partitions: bool,
    pub(crate) upstreams: BTreeMap<String, Upstream>,
    pub(crate) future_tolerance_ms: i64,
    pub(crate) session_timeout: Duration,
    pub(crate) instance_id: Option<String>,
}

impl Config {
    /// The default of [`Config::future_tolerance`].
    pub const FUTURE_TOLERANCE: Duration = Duration::from_secs(60);

    /// Instances with the same name share the work. It names their consumer group, and begins their internal topics' names.
    pub fn new(application: impl Into<String>) -> Config {
        Config {
            application: application.into(),
            state_dir: "klamm-state".into(),
            dead_letters: None,
            late_records: None,
            cache_bytes: 32 << 20,
            commit_interval: Duration::from_millis(10),
            uses_event_time: true,
            idle_timeout_ms: 10_000,
            live_delay_ms: None,
            waits_for_idle_partitions: false,
            upstreams: BTreeMap::new(),
            future_tolerance_ms: millis(Config::FUTURE_TOLERANCE),
            session_timeout: Duration::from_secs(10),
            instance_id: None,
        }
    }

    /// Where local state is kept: `klamm-state` by default. Instances and applications can share it. If it is lost, they
    /// rebuild it from the cluster.
    pub fn state_dir(mut self, path: impl Into<PathBuf>) -> Config {
        self.state_dir = path.into();
        self
    }

    /// Copies malformed records to this topic, and continues. By default the instance stops at the first one.
    pub fn dead_letters(mut self, topic: impl Into<String>) -> Config {
        self.dead_letters = Some(topic.into());
        self
    }

    /// Copies an input record to this topic if it is [late](crate::Counters::late). By default it is only counted.
    ///
    /// Every record then takes its whole input record through repartition topics, and [`combine`](crate::Stream::combine) no longer
    /// mixes such records. The results of timers, windows that close and a [`MapProcessor`](crate::MapProcessor) have no input record.
    pub fn late_records(mut self, topic: impl Into<String>) -> Config {
        self.late_records = Some(topic.into());
        self
    }

    /// The topics for the records that are set aside.
    pub(crate) fn side_topics(&self) -> impl Iterator<Item = &String> {
        self.dead_letters.iter().chain(&self.late_records)
    }

    /// How much state the instance keeps in memory: 32 MiB by default.
    pub fn cache_bytes(mut self, bytes: usize) -> Config {
        self.cache_bytes = bytes;
        self
    }

    /// The shortest time between two commits: 10 ms by default, and at most a minute. A longer one costs less, and delays results.
    pub fn commit_interval(mut self, interval: Duration) -> Config {
        self.commit_interval = interval.min(Duration::from_secs(60));
        self
    }

    /// How long a partition without new records holds windows open: 10 s by default. `Duration::MAX` waits forever.
    pub fn idle_timeout(mut self, timeout: Duration) -> Config {
        self.idle_timeout_ms = millis(timeout).max(1);
        self
    }

    /// Lets the idle timeout apply only once event time has come within `delay` of the wall clock. Older records can then be
    /// loaded with any pauses, but their last windows stay open.
    pub fn idle_only_when_live(mut self, delay: Duration) -> Config {
        self.live_delay_ms = Some(millis(delay));
        self
    }

    /// Lets an idle partition hold windows open until it gets a record, so that a producer's pause makes no record late. The idle
    /// timeout still applies to an operator whose inputs have moved on.
    pub fn wait_for_idle_partitions(mut self) -> Config {
        self.waits_for_idle_partitions = true;
        self
    }

    /// After this long, an idle partition no longer holds event time back.
    pub(crate) fn patience_ms(&self) -> i64 {
        if self.waits_for_idle_partitions {
            i64::MAX
        } else {
            self.idle_timeout_ms
        }
    }

    /// For a topology without windows and timers, which then costs less while it is idle. Event time no longer passes through
    /// repartition topics.
    pub fn without_event_time(mut self) -> Config {
        self.uses_event_time = false;
        self
    }

    /// Makes the event time of an input wait for the application that writes it.
    pub fn upstream(mut self, topic: impl Into<String>, upstream: Upstream) -> Config {
        self.upstreams.insert(topic.into(), upstream);
        self
    }

    /// A record that is further ahead of the wall clock doesn't advance event time: a minute by default.
    pub fn future_tolerance(mut self, tolerance: Duration) -> Config {
        self.future_tolerance_ms = millis(tolerance);
        self
    }

    /// How long the others wait for an instance that doesn't respond, before they take over: 10 s by default. It also limits
    /// how long the application's functions may take for 32 records, or for 256 timers or final results.
    pub fn session_timeout(mut self, timeout: Duration) -> Config {
        self.session_timeout = timeout;
        self
    }

    /// Names this instance. If it restarts within the session timeout, it gets the same partitions again, and so can use its
    /// local state.
    pub fn instance_id(mut self, id: impl Into<String>) -> Config {
        self.instance_id = Some(id.into());
        self
    }
}

impl From<&str> for Config {
    fn from(application: &str) -> Config {
        Config::new(application)
    }
}

/// Timestamps up to here can be added to several durations without an overflow.
pub(crate) const TIMESTAMP_MAX: i64 = i64::MAX / 2;

/// A duration in milliseconds, at most some million years.
pub(crate) fn millis(duration: Duration) -> i64 {
    duration.as_millis().min(TIMESTAMP_MAX as u128 / 8) as i64
}
