//! The keys that every sink has: its topics, its group and its dead letter topic.

use std::collections::BTreeSet;
use std::time::Duration;

use klamm_connect::{ConfigError, Settings, SinkFactory};
use klamm_model::{CONNECT_OFFSETS_TOPIC, CONNECT_TOPIC, Collect, Isolation, TopicName};
use klamm_transforms::Pattern;

use super::keys::{GROUP_ID, TOPICS, TOPICS_REGEX};
use super::{TopicTemplate, duration_if_set};
use crate::task::check_writable;

pub struct SinkConfig {
    pub factory: &'static dyn SinkFactory,
    pub topics: Topics,
    pub group: String,
    pub start: StartPolicy,
    pub isolation: Isolation,
    /// The most records in one call of `put`.
    pub records_max: usize,
    pub session_timeout: Option<Duration>,
    pub dead_letters: Option<Box<SideTopicConfig>>,
    pub has_context_headers: bool,
    pub result_reports: Option<Box<SideTopicConfig>>,
    pub error_reports: Option<Box<SideTopicConfig>>,
}

/// What a sink reads.
pub enum Topics {
    Named(BTreeSet<String>),
    Matching(Pattern),
}

/// `auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPolicy {
    /// A new partition is read from its beginning. An offset that is out of range is an error, subject to
    /// `errors.tolerance`.
    Unset,
    Earliest,
    Latest,
    /// A missing offset and one that is out of range fail the task.
    Fail,
}

/// A topic that a sink writes: for dead letters or for reports.
pub struct SideTopicConfig {
    pub topic: String,
    pub template: TopicTemplate,
}

impl SinkConfig {
    pub(super) fn new(
        factory: &'static dyn SinkFactory,
        name: &str,
        keys: &Settings,
    ) -> Result<SinkConfig, ConfigError> {
        let topics = Topics::new(keys)?;
        let chosen_group = keys.get(GROUP_ID);
        Ok(SinkConfig {
            factory,
            dead_letters: SideTopicConfig::new(
                keys,
                "errors.deadletterqueue",
                "dead letters",
                name,
                &topics,
            )?,
            has_context_headers: keys.boolean("errors.deadletterqueue.context.headers.enable"),
            result_reports: None,
            error_reports: None,
            topics,
            group: chosen_group.map_or_else(|| format!("connect-{name}"), str::to_owned),
            start: match keys.text("consumer.override.auto.offset.reset") {
                "earliest" => StartPolicy::Earliest,
                "latest" => StartPolicy::Latest,
                "none" => StartPolicy::Fail,
                _ => StartPolicy::Unset,
            },
            isolation: match keys.text("consumer.override.isolation.level") {
                "read_uncommitted" => Isolation::ReadUncommitted,
                _ => Isolation::ReadCommitted,
            },
            records_max: keys.integer("consumer.override.max.poll.records"),
            session_timeout: duration_if_set(keys, "consumer.override.session.timeout.ms"),
        })
    }

    /// Takes the topics for reports from the connector's own keys.
    pub(super) fn add_reporter(&mut self, name: &str, own: &Settings) -> Result<(), ConfigError> {
        let topic = |prefix| SideTopicConfig::new(own, prefix, "reports", name, &self.topics);
        (self.result_reports, self.error_reports) =
            (topic("reporter.result")?, topic("reporter.error")?);
        Ok(())
    }
}

impl Topics {
    fn new(keys: &Settings) -> Result<Topics, ConfigError> {
        let named = keys.list(TOPICS).map(str::to_owned).collect_set();
        match (named.is_empty(), keys.get(TOPICS_REGEX)) {
            (true, None) => Err(ConfigError::new(
                TOPICS,
                "a sink needs topics or topics.regex",
            )),
            (false, Some(_)) => Err(ConfigError::new(
                TOPICS_REGEX,
                "can't be set together with topics",
            )),
            (true, Some(regex)) => Pattern::new(regex)
                .map(Topics::Matching)
                .map_err(|error| ConfigError::new(TOPICS_REGEX, error)),
            (false, None) => {
                let checked = named.iter().try_for_each(|name| check_readable(name));
                checked.map_err(|error| ConfigError::new(TOPICS, error))?;
                Ok(Topics::Named(named))
            }
        }
    }

    pub fn include(&self, topic: &str) -> bool {
        match self {
            Topics::Named(names) => names.contains(topic),
            Topics::Matching(pattern) => pattern.matches(topic).unwrap_or(false),
        }
    }
}

/// Connect's own topics have the passwords and the offsets of other users' connectors.
pub fn check_readable(topic: &str) -> Result<(), String> {
    topic
        .parse::<TopicName>()
        .map_err(|error| error.to_string())?;
    match topic {
        CONNECT_TOPIC | CONNECT_OFFSETS_TOPIC => {
            Err(format!("connectors can't read the internal topic {topic}"))
        }
        _ => Ok(()),
    }
}

impl SideTopicConfig {
    /// `prefix` is that of the topic's keys, and `contents` says what it is for.
    fn new(
        keys: &Settings,
        prefix: &str,
        contents: &str,
        connector: &str,
        read: &Topics,
    ) -> Result<Option<Box<SideTopicConfig>>, ConfigError> {
        let [name, replicas, partitions] =
            ["name", "replication.factor", "partitions"].map(|key| format!("{prefix}.topic.{key}"));
        if !keys.contains(&name) || keys.get(&name).is_none() {
            return Ok(None);
        }
        let topic = keys.text(&name).replace("${connector}", connector);
        let invalid = |message: String| ConfigError::new(&name, message);
        topic
            .parse::<TopicName>()
            .map_err(|error| invalid(error.to_string()))?;
        check_writable(&topic).map_err(|error| invalid(error.to_string()))?;
        if read.include(&topic) {
            return Err(invalid(format!(
                "the connector reads {topic}, so it would get its own {contents} again"
            )));
        }
        let template = TopicTemplate {
            partitions: if keys.contains(&partitions) {
                keys.integer(&partitions)
            } else {
                1
            },
            replication_factor: if keys.contains(&replicas) {
                keys.integer(&replicas)
            } else {
                -1
            },
            ..TopicTemplate::default()
        };
        if template.replication_factor == 0 {
            return Err(ConfigError::new(
                replicas,
                "must be positive, or -1 for the cluster's default",
            ));
        }
        Ok(Some(Box::new(SideTopicConfig { topic, template })))
    }
}
