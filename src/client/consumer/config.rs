//! The consumer's configuration.

use std::time::Duration;

use crate::cluster::FOREVER;
#[cfg(doc)]
use crate::{ClientError, Consumer};

/// What to do when an offset is out of range, for example because its records were deleted, or the topic was
/// recreated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OffsetReset {
    /// [`Consumer::poll`] returns [`ClientError::OffsetOutOfRange`], or [`ClientError::NoCommittedOffset`] if a
    /// group has none. The partition isn't read until a seek.
    #[default]
    Error,
    /// Continue at the first available record.
    Earliest,
    /// Continue at the end.
    Latest,
}

/// How a consumer behaves.
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// What to do when an offset is out of range, or a group has committed none.
    pub offset_reset: OffsetReset,
    /// The consumer's rack. With `cluster.replica_selector = "rack-aware"` it reads from a replica in this rack
    /// (KIP-392).
    pub client_rack: Option<String>,
    /// How long a broker waits for new records before it returns an empty response. An empty partition that was
    /// just assigned or moved by a seek may take this long to join the long poll of the others.
    pub max_wait: Duration,
    /// The maximum size of a fetch response. The first batch is returned even if it is larger; that also holds for
    /// the next two limits.
    pub fetch_bytes_max: i32,
    /// The maximum size of a partition's records in a fetch response.
    pub partition_bytes_max: i32,
    /// The maximum size of all batches that are requested or wait for a poll, as sent: compressed. A single fetch
    /// may use half of it, divided by the number of brokers.
    pub buffer_bytes: usize,
    /// The maximum size of the records that a poll returns, decompressed. A larger batch is returned alone.
    pub poll_bytes_max: usize,
    /// The maximum size of a batch's records when they are decompressed.
    pub records_bytes_max: usize,
    /// How long an unknown topic or partition is retried before `poll` returns the error: not every broker knows a
    /// new one at once.
    pub unknown_topic_timeout: Duration,
    /// How long any other retriable error is retried before `poll` returns it. If a broker accepts requests and
    /// never answers, the first error takes `max_wait` plus
    /// [`ClientConfig::request_timeout`](crate::ClientConfig::request_timeout).
    pub retry_timeout: Duration,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        ConsumerConfig {
            offset_reset: OffsetReset::Error,
            client_rack: None,
            max_wait: Duration::from_millis(500),
            fetch_bytes_max: 8 * 1024 * 1024,
            partition_bytes_max: 1024 * 1024,
            buffer_bytes: 16 * 1024 * 1024,
            poll_bytes_max: 16 * 1024 * 1024,
            records_bytes_max: 128 * 1024 * 1024,
            unknown_topic_timeout: Duration::from_secs(5),
            retry_timeout: Duration::from_secs(30),
        }
    }
}

impl ConsumerConfig {
    /// Limits all durations, so that adding them to an `Instant` doesn't overflow.
    pub(super) fn bounded(self) -> ConsumerConfig {
        ConsumerConfig {
            max_wait: self.max_wait.min(FOREVER),
            unknown_topic_timeout: self.unknown_topic_timeout.min(FOREVER),
            retry_timeout: self.retry_timeout.min(FOREVER),
            ..self
        }
    }
}
