//! Limits for a single request.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

/// The maximum time that a request waits, even if its timeout is longer.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The partitions of a request so far, to detect repeated ones. As in Kafka these get an error. Otherwise a request
/// could cause the same work thousands of times.
#[derive(Default)]
pub struct SeenPartitions(HashMap<Arc<str>, HashSet<i32>>);

impl SeenPartitions {
    /// The partitions of a topic, which may occur several times in a request.
    pub fn topic(&mut self, name: &str) -> &mut HashSet<i32> {
        self.0.entry(name.into()).or_default()
    }
}

/// Converts the timeout of a request, and limits it.
pub fn wait_time(timeout_ms: i32) -> Duration {
    let requested = u64::try_from(timeout_ms).unwrap_or(0);
    Duration::from_millis(requested).min(WAIT_MAX)
}
