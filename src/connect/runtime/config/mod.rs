//! A connector's config: Kafka Connect's common keys, and those of its connector, transforms and converters.
//!
//! Each key acts, is harmless, or is refused with the reason. [`Plugins::parse`] checks all that needs no I/O, and
//! [`ConnectorConfig::validate`] the rest.

mod converters;
mod keys;
mod nulls;
mod plugins;
mod sink;
#[cfg(test)]
mod tests;
mod topic_creation;
mod unused;

use std::sync::Arc;
use std::time::Duration;

use klamm_connect::{Config, ConfigError, Connector, Settings, SourceFactory};
use klamm_record::Codec;

pub use converters::ConverterConfigs;
pub use keys::{CLASS, NODE};
pub use plugins::Plugins;
pub use sink::{SideTopicConfig, SinkConfig, StartPolicy, Topics, check_readable};
pub use topic_creation::{TopicCreation, TopicTemplate};

use crate::task::{Host, Owner};

/// A config that is known to be valid.
pub struct ConnectorConfig {
    pub name: Arc<str>,
    pub connector: &'static Connector,
    /// The connector's own keys.
    pub settings: Settings,
    /// `tasks.max`, or fewer if a source can't use that many.
    pub tasks: usize,
    /// The keys of the transforms and predicates.
    pub transforms: Config,
    pub converters: ConverterConfigs,
    pub errors: ErrorPolicy,
    /// The client id that the user has chosen, for quotas.
    pub client_id: Option<String>,
    pub role: Role,
    /// Names the keys that have no effect, although their author may expect one.
    pub warning: Option<String>,
    /// For a source's change event with NULL in a column that has a default.
    pub null_warning: Option<String>,
    /// Whether a source fails rather than let a transform or a converter lose data.
    pub is_exact: bool,
}

/// The settings that are specific to sources or to sinks.
pub enum Role {
    Source(SourceConfig),
    Sink(SinkConfig),
}

pub struct SourceConfig {
    pub factory: &'static dyn SourceFactory,
    pub topic_creation: TopicCreation,
    pub codec: Codec,
    pub transaction_timeout: Option<Duration>,
}

/// The keys `errors.*`.
#[derive(Clone, Copy, Debug)]
pub struct ErrorPolicy {
    pub is_tolerant: bool,
    /// `None` retries without a limit.
    pub retry_timeout: Option<Duration>,
    pub retry_delay_max: Duration,
    pub logs_each: bool,
    pub logs_contents: bool,
    /// Whether the records are changes of a table, so that skipping one would make a copy differ.
    pub has_events: bool,
}

impl ErrorPolicy {
    fn new(common: &Settings, has_events: bool) -> ErrorPolicy {
        let retry_timeout_ms = u64::try_from(common.integer::<i64>("errors.retry.timeout"));
        ErrorPolicy {
            is_tolerant: common.text("errors.tolerance") == "all",
            retry_timeout: retry_timeout_ms
                .ok()
                .filter(|ms| *ms > 0)
                .map(Duration::from_millis),
            retry_delay_max: common.duration_ms("errors.retry.delay.max.ms"),
            logs_each: common.boolean("errors.log.enable"),
            logs_contents: common.boolean("errors.log.include.messages"),
            has_events,
        }
    }
}

impl SourceConfig {
    fn new(
        factory: &'static dyn SourceFactory,
        connector: &Connector,
        keys: &Settings,
    ) -> Result<SourceConfig, Vec<ConfigError>> {
        if keys.text("exactly.once.support") == "required" && !connector.is_exactly_once {
            let message = "this connector can't deliver each record exactly once, so only requested is allowed";
            return Err(vec![ConfigError::new("exactly.once.support", message)]);
        }
        Ok(SourceConfig {
            factory,
            topic_creation: TopicCreation::new(keys)?,
            codec: match keys.text("producer.override.compression.type") {
                "gzip" => Codec::Gzip,
                "snappy" => Codec::Snappy,
                "lz4" => Codec::Lz4,
                "zstd" => Codec::Zstd,
                _ => Codec::None,
            },
            transaction_timeout: duration_if_set(keys, "producer.override.transaction.timeout.ms"),
        })
    }
}

fn duration_if_set(keys: &Settings, key: &str) -> Option<Duration> {
    keys.contains(key).then(|| keys.duration_ms(key))
}

impl ConnectorConfig {
    /// Whether its input can be read again later. Only then may its tasks be slowed down for the sake of other producers:
    /// one that receives messages could lose them.
    pub fn can_catch_up(&self) -> bool {
        matches!(self.role, Role::Sink(_)) || self.connector.is_exactly_once
    }

    /// Checks what needs the node or the other system. Rights are left to the tasks, since they may be granted
    /// later.
    pub async fn validate(&self, host: &Host, owner: &Owner) -> Vec<ConfigError> {
        let converters = self.converters.create(&host.environment(owner));
        let mut errors = converters.err().unwrap_or_default();
        errors.extend(self.connector.validate(&self.settings, &host.sandbox).await);
        errors
    }
}
