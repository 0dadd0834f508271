//! The client's configuration, and the pauses between retries.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::time::Duration;

use super::{FOREVER, bootstrap};
use crate::ClientError;
use klamm_model::Backoff;

/// The first retries of a transaction's request have short pauses: this many, of this length. They cover a fail-over.
const QUICK_RETRIES: u32 = 50;
const QUICK_PAUSE: Duration = Duration::from_millis(20);

/// How a client reaches its cluster. Can be made from a bootstrap string, with defaults for the rest.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// `host:port` of one or more brokers, separated by commas. One that answers is enough. The default port is 7070.
    pub bootstrap: String,
    /// The client's name in the broker's logs, at most 255 bytes.
    pub client_id: String,
    /// How long to wait for a response, in addition to the time that the request itself lets the broker wait.
    pub request_timeout: Duration,
    /// How long to wait for a connection, and then for its handshake.
    pub connect_timeout: Duration,
    /// The pause before the first retry. It doubles with each further one.
    pub retry_backoff: Duration,
    /// The longest pause between two retries.
    pub retry_backoff_max: Duration,
    /// The maximum number of requests in flight on a connection.
    pub in_flight_max: usize,
    /// How long a topic's metadata is used before it is refreshed. A producer may take this long to use new partitions,
    /// and a consumer to notice a leader change that caused no error.
    pub metadata_age_max: Duration,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            bootstrap: "127.0.0.1:7070".into(),
            client_id: "klamm-rust".into(),
            request_timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(5),
            retry_backoff: Duration::from_millis(50),
            retry_backoff_max: Duration::from_secs(1),
            in_flight_max: 1024,
            metadata_age_max: Duration::from_secs(60),
        }
    }
}

impl From<&str> for ClientConfig {
    fn from(bootstrap: &str) -> Self {
        ClientConfig {
            bootstrap: bootstrap.into(),
            ..ClientConfig::default()
        }
    }
}

impl ClientConfig {
    /// The `host:port` of each bootstrap address. Fails if there is none, or if one is a URL.
    pub fn bootstrap_addresses(&self) -> Result<Vec<String>, ClientError> {
        bootstrap::parse(&self.bootstrap)
    }

    /// Limits all durations, so that adding them to an `Instant` doesn't overflow.
    pub(super) fn bounded(self) -> ClientConfig {
        ClientConfig {
            request_timeout: self.request_timeout.min(FOREVER),
            connect_timeout: self.connect_timeout.min(FOREVER),
            retry_backoff: self.retry_backoff.min(FOREVER),
            ..self
        }
    }

    /// The pause after this many failures in a row. It doubles each time, and is up to a fifth shorter at random,
    /// so that clients don't retry in step.
    pub(crate) fn backoff(&self, failures: u32) -> Duration {
        let backoff = Backoff::new(self.retry_backoff, self.retry_backoff_max);
        let chance = RandomState::new().hash_one(failures) % 200;
        backoff.delay(failures.saturating_sub(1).min(16)) * (1000 - chance as u32) / 1000
    }

    /// Like [`ClientConfig::backoff`], for a transaction: consumers wait for its end.
    pub(crate) fn quick_backoff(&self, failures: u32) -> Duration {
        match failures.checked_sub(QUICK_RETRIES) {
            Some(later) => self.backoff(later),
            None => self.backoff(1).min(QUICK_PAUSE),
        }
    }
}
