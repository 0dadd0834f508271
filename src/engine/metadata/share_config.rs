//! The effective configs of a share group, and the rules for its dead-letter topic and for delays.

use super::alter_configs::Configs;
use super::create_topics::NewTopic;
use super::share_catalogue::*;
use super::{BrokerDefaults, ConfigKey, MetadataImage, Topic, TopicConfig};
use klamm_model::{ErrorCode, Isolation, Refusal, RetentionLimits, TopicId, TopicName};

/// A share group's configs, parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    /// `share.auto.offset.reset`.
    pub offset_reset: OffsetReset,
    /// `share.isolation.level`.
    pub isolation: Isolation,
    /// `share.record.lock.duration.ms`.
    pub lock_ms: i64,
    /// `share.delivery.count.limit`.
    pub delivery_limit: u8,
    /// `share.partition.max.record.locks`.
    pub locks_max: i64,
    /// `klamm.share.partition.max.pending`.
    pub pending_max: i64,
    /// `share.renew.acknowledge.enable`.
    pub allows_renewals: bool,
    /// `klamm.share.retry.backoff.ms`.
    pub backoff_ms: i64,
    /// `klamm.share.retry.backoff.max.ms`.
    pub backoff_ms_max: i64,
    /// `klamm.share.ordering`.
    pub orders_by_key: bool,
    /// `errors.deadletterqueue.topic.name`.
    pub dead_letter_topic: Option<String>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_records: bool,
}

/// Where a share group starts in a partition that it hasn't read yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the first record.
    Earliest,
    /// After the last one.
    Latest,
    /// At the first record that is at most this many milliseconds old.
    ByDuration(i64),
}

impl OffsetReset {
    pub(super) fn parse(text: &str) -> Option<OffsetReset> {
        match &*text.trim().to_ascii_lowercase() {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            other => {
                let span: jiff::Span = other.strip_prefix("by_duration:")?.parse().ok()?;
                let duration = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours());
                let ms = i64::try_from(duration.ok()?.as_millis()).ok()?;
                (ms >= 0).then_some(OffsetReset::ByDuration(ms))
            }
        }
    }
}

impl MetadataImage {
    /// The configs of a share group, which needn't exist.
    pub fn share_config(&self, group: &str, defaults: &BrokerDefaults) -> ShareConfig {
        let text = |key| self.group_value(group, key, defaults);
        let number = |key| self.group_number(group, key, defaults);
        ShareConfig {
            offset_reset: OffsetReset::parse(text(&OFFSET_RESET)).unwrap_or(OffsetReset::Earliest),
            isolation: match text(&ISOLATION) {
                "read_committed" => Isolation::ReadCommitted,
                _ => Isolation::ReadUncommitted,
            },
            lock_ms: number(&LOCK_DURATION).into(),
            delivery_limit: number(&DELIVERY_LIMIT).try_into().unwrap_or(u8::MAX),
            locks_max: number(&LOCKS_MAX).into(),
            pending_max: number(&PENDING_MAX).into(),
            allows_renewals: is_true(text(&RENEWALS)),
            backoff_ms: number(&BACKOFF).into(),
            backoff_ms_max: number(&BACKOFF_MAX).into(),
            orders_by_key: text(&ORDERING) == "key",
            dead_letter_topic: Some(text(&DEAD_LETTER_TOPIC).to_owned())
                .filter(|it| !it.is_empty()),
            copies_records: is_true(text(&COPY_RECORD)),
        }
    }

    /// How long, and how much, a group keeps from retention and compaction. `None` if it keeps nothing.
    pub(crate) fn share_hold_limits(&self, group: &str) -> Option<RetentionLimits> {
        // Brokers have no defaults for these.
        let defaults = &BrokerDefaults::default();
        let number = |key| self.group_value(group, key, defaults).parse().unwrap_or(-1);
        let ms = number(&HOLD_MS);
        (ms != 0).then(|| RetentionLimits::new(ms, number(&HOLD_BYTES)))
    }

    /// Only `share.record.lock.duration.ms`, which every response to a member has.
    pub fn share_lock_ms(&self, group: &str, defaults: &BrokerDefaults) -> i32 {
        self.group_number(group, &LOCK_DURATION, defaults)
    }

    /// A share group's session timeout and heartbeat interval.
    pub(crate) fn share_timing_ms(&self, group: &str, defaults: &BrokerDefaults) -> (i32, i32) {
        (
            self.group_number(group, &SESSION_TIMEOUT, defaults),
            self.group_number(group, &HEARTBEAT_INTERVAL, defaults),
        )
    }

    /// Fails unless dead letters may be written to a topic of this name, now or once it is created.
    pub fn check_dead_letter_topic(
        &self,
        name: &str,
        defaults: &BrokerDefaults,
    ) -> Result<(), Refusal> {
        let refuse = |reason: String| {
            Err(Refusal::new(
                ErrorCode::InvalidConfig,
                format!("{name} can't take dead letters: {reason}"),
            ))
        };
        let prefix = self.cluster_value(&TOPIC_PREFIX, defaults);
        if let Err(reason) = name.parse::<TopicName>() {
            return refuse(reason);
        }
        if !name.starts_with(prefix) || name.starts_with('_') {
            return refuse(format!(
                "its name must begin with {prefix:?}, and not with an underscore"
            ));
        }
        let Some(topic) = self.topic_by_name(name) else {
            return Ok(());
        };
        if !topic
            .configs
            .get(TAKES_DEAD_LETTERS)
            .is_some_and(|it| is_true(it))
        {
            return refuse(format!("it needs {TAKES_DEAD_LETTERS}=true"));
        }
        let config = TopicConfig::of(topic, defaults);
        let obstacles = [
            (config.cleanup_policy.compacts(), "it is compacted"),
            (
                config.mirror_source.is_some(),
                "it is a mirror until the cut-over",
            ),
            (!config.schema_rules.is_empty(), "it validates schemas"),
        ];
        let found = obstacles.into_iter().find(|(applies, _)| *applies);
        found.map_or(Ok(()), |(_, reason)| refuse(reason.into()))
    }

    /// Whether the brokers would create `dlq.GROUP` for a group of exactly this name.
    pub fn may_create_dead_letter_topic_of(&self, group: &str, defaults: &BrokerDefaults) -> bool {
        let name = format!("dlq.{group}");
        name.parse::<TopicName>().is_ok()
            && self.topic_by_name(&name).is_none()
            && is_true(self.cluster_value(&CREATES_TOPICS, defaults))
    }

    /// A topic for the dead letters of `source`, unless the brokers may not create one. Its records never expire.
    pub fn new_dead_letter_topic(
        &self,
        name: &str,
        id: TopicId,
        source: &Topic,
        defaults: &BrokerDefaults,
    ) -> Option<NewTopic> {
        let own = [
            (TAKES_DEAD_LETTERS, "true"),
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
        ];
        let inherited = ["max.message.bytes", "min.insync.replicas"]
            .into_iter()
            .filter_map(|name| Some((name, &**source.configs.get(name)?)));
        let configs = own.into_iter().chain(inherited);
        let replicas = source.partition(0)?.target_replicas().len();
        is_true(self.cluster_value(&CREATES_TOPICS, defaults)).then(|| NewTopic {
            name: name.into(),
            id,
            partitions: 1,
            replication_factor: replicas as i16,
            assignments: Vec::new(),
            configs: configs
                .map(|(name, value)| (name.into(), Some(value.into())))
                .collect(),
        })
    }

    fn cluster_value<'a>(&'a self, key: &ConfigKey, defaults: &'a BrokerDefaults) -> &'a str {
        self.dynamic_value(None, key.name)
            .unwrap_or_else(|| defaults.value_or(key.name, key.default))
            .trim()
    }
}

impl Topic {
    /// `klamm.delay.max.ms`, if the topic allows delays.
    pub fn delay_ms_max(&self) -> Option<i64> {
        delay_ms_max(&self.configs)
    }
}

pub(super) fn delay_ms_max(configs: &Configs) -> Option<i64> {
    configs
        .get(DELAY_MAX)?
        .trim()
        .parse()
        .ok()
        .filter(|ms| *ms > 0)
}

/// A record must not expire before it is due.
pub(super) fn check_delay(configs: &Configs, defaults: &BrokerDefaults) -> Result<(), Refusal> {
    let Some(delay) = delay_ms_max(configs) else {
        return Ok(());
    };
    let config = TopicConfig::resolve(configs, defaults);
    match config.retention_ms {
        Some(retention) if config.cleanup_policy.deletes() && retention <= delay => {
            let message = format!("{DELAY_MAX} ({delay}) must be below retention.ms ({retention})");
            Err(Refusal::new(ErrorCode::InvalidConfig, message))
        }
        _ => Ok(()),
    }
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}
