//! The effective configs of a topic: its own settings, then the broker's defaults, then Kafka's defaults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::config_catalogue::MAX_DECOMPRESSED_BYTES;
use super::config_catalogue::{
    CLEANUP_POLICY, FOLLOWER_THROTTLED_REPLICAS, LEADER_THROTTLED_REPLICAS, MAX_MESSAGE_BYTES,
};
use super::mirror_configs::{is_mirror_config, mirror_source};
use super::schema_configs::{is_schema_config, schema_rules};
use super::share_catalogue::is_queue_config;
use super::share_config::delay_ms_max;
use super::throttles::ThrottledReplicas;
use super::valid_value::list_items;
use super::{
    BrokerDefaults, ConfigEntry, ConfigKey, ConfigOrigin, MetadataLimits, Refusal,
    TOPIC_CONFIG_KEYS, TierConfig, Topic,
};
use crate::replica::FlushLimits;
use klamm_model::{ErrorCode, RetentionLimits, SchemaRules};

pub use klamm_model::TimestampType;

/// How old records are removed: `cleanup.policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupPolicy {
    /// Deletes old segments by `retention.ms` and `retention.bytes`. With an empty policy, nothing is deleted.
    Delete,
    /// Keeps the last record of each key.
    Compact,
    /// Compacts the log and also deletes old segments.
    CompactAndDelete,
}

impl CleanupPolicy {
    fn of(list: &str) -> CleanupPolicy {
        let items = list_items(list);
        match (items.contains(&"compact"), items.contains(&"delete")) {
            (true, true) => CleanupPolicy::CompactAndDelete,
            (true, false) => CleanupPolicy::Compact,
            (false, _) => CleanupPolicy::Delete,
        }
    }

    /// Whether the log cleaner compacts the topic.
    pub fn compacts(self) -> bool {
        self != CleanupPolicy::Delete
    }

    /// Whether retention deletes the topic's old segments.
    pub fn deletes(self) -> bool {
        self != CleanupPolicy::Compact
    }
}

/// How batches are compressed in the log: `compression.type`, with the codec's level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Batches stay as the producer sent them.
    Producer,
    /// Batches that the producer compressed are decompressed.
    Uncompressed,
    /// Gzip.
    Gzip {
        /// 1 to 9, or -1 for the library's default level.
        level: i32,
    },
    /// Snappy, the only codec without a level.
    Snappy,
    /// LZ4, in its frame format.
    Lz4 {
        /// 1 to 17.
        level: i32,
    },
    /// Zstandard.
    Zstd {
        /// -131072 to 22.
        level: i32,
    },
}

/// All configs of one topic, parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicConfig {
    /// `cleanup.policy`.
    pub cleanup_policy: CleanupPolicy,
    /// `compression.type`, and the level of its codec.
    pub compression: Compression,
    /// `klamm.delay.max.ms`, if the topic allows delays.
    pub delay_ms_max: Option<i64>,
    /// `max.decompressed.message.bytes`, if it is set.
    pub decompressed_record_bytes_max: Option<usize>,
    /// `delete.retention.ms`: how long compaction keeps tombstones.
    pub delete_retention_ms: i64,
    /// `flush.messages` and `flush.ms`.
    pub flush: FlushLimits,
    /// `follower.replication.throttled.replicas`: replicas that receive data no faster than their broker's rate limit.
    pub follower_throttled: ThrottledReplicas,
    /// `index.interval.bytes`: bytes of the log between two entries of the offset index.
    pub index_interval_bytes: i32,
    /// `leader.replication.throttled.replicas`: replicas that send data no faster than their broker's rate limit.
    pub leader_throttled: ThrottledReplicas,
    /// `max.compaction.lag.ms`: the maximum time until a record is compacted. `i64::MAX` means no limit.
    pub max_compaction_lag_ms: i64,
    /// `max.message.bytes`: the largest record batch that is accepted, after compression.
    pub max_message_bytes: i32,
    /// `message.timestamp.after.max.ms`: how far a timestamp may be ahead of the broker's clock.
    pub message_timestamp_after_max_ms: i64,
    /// `message.timestamp.before.max.ms`: how far a timestamp may be behind the broker's clock.
    pub message_timestamp_before_max_ms: i64,
    /// `message.timestamp.type`.
    pub message_timestamp_type: TimestampType,
    /// `min.cleanable.dirty.ratio`, in millionths.
    pub min_cleanable_dirty_millionths: u32,
    /// `min.compaction.lag.ms`: younger records aren't compacted.
    pub min_compaction_lag_ms: i64,
    /// `min.insync.replicas`: with fewer in-sync replicas, writes with acks=all are refused.
    pub min_insync_replicas: usize,
    /// `klamm.mirror.source`, until the cut-over.
    pub mirror_source: Option<Arc<str>>,
    /// `retention.bytes`. `None` means no limit.
    pub retention_bytes: Option<i64>,
    /// `retention.ms`. `None` means no limit.
    pub retention_ms: Option<i64>,
    /// `confluent.key.*` and `confluent.value.*`.
    pub schema_rules: SchemaRules,
    /// `segment.bytes`: the size at which a new segment starts.
    pub segment_bytes: i32,
    /// `segment.ms`: the age at which a new segment starts, regardless of the size of the current one.
    pub segment_ms: i64,
    /// `None` unless `remote.storage.enable` is set.
    pub tier: Option<TierConfig>,
}

impl TopicConfig {
    /// The effective configs of an existing topic.
    pub fn of(topic: &Topic, defaults: &BrokerDefaults) -> TopicConfig {
        TopicConfig::resolve(&topic.configs, &defaults.for_topic(&topic.name, topic.id))
    }

    /// Computes the effective configs. `set` holds the configs from the topic's entry in the image. An invalid value
    /// there can only come from a later version, and counts as not set.
    pub fn resolve(set: &BTreeMap<String, String>, defaults: &BrokerDefaults) -> TopicConfig {
        let effective = |name: &str| effective(name, set, defaults);
        let long = |name| TopicConfig::configured_number(name, set, defaults);
        let int = |name| i32::try_from(long(name)).unwrap_or(i32::MAX);
        let mirror_source = mirror_source(set);
        let (tier, policy) = (
            TierConfig::resolve(set, long),
            TopicConfig::configured_policy(set, defaults),
        );
        // With an empty policy, everything is kept. A mirror deletes what its source has deleted.
        let keeps_all = list_items(effective(CLEANUP_POLICY)).is_empty()
            || mirror_source.is_some()
            || (tier.is_some() && !policy.deletes());
        let limit = |name| Some(long(name)).filter(|n| *n >= 0 && !keeps_all);
        let timestamp_type = match effective("message.timestamp.type").trim() {
            "LogAppendTime" => TimestampType::LogAppendTime,
            _ => TimestampType::CreateTime,
        };
        let compression = match effective("compression.type").trim() {
            "uncompressed" => Compression::Uncompressed,
            "gzip" => Compression::Gzip {
                level: int("compression.gzip.level"),
            },
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4 {
                level: int("compression.lz4.level"),
            },
            "zstd" => Compression::Zstd {
                level: int("compression.zstd.level"),
            },
            _ => Compression::Producer,
        };
        let ratio: f64 = effective("min.cleanable.dirty.ratio")
            .trim()
            .parse()
            .unwrap_or(1.0);
        let replicas = |name| {
            let parsed = ThrottledReplicas::parse(effective(name));
            parsed.unwrap_or(ThrottledReplicas::These(BTreeSet::new()))
        };
        TopicConfig {
            // A tiered topic isn't compacted, even if that becomes the brokers' default.
            cleanup_policy: tier.map_or(policy, |_| CleanupPolicy::Delete),
            compression,
            delay_ms_max: delay_ms_max(set),
            decompressed_record_bytes_max: set
                .get(MAX_DECOMPRESSED_BYTES)
                .and_then(|it| it.trim().parse().ok()),
            delete_retention_ms: long("delete.retention.ms"),
            flush: FlushLimits {
                messages: long("flush.messages"),
                ms: long("flush.ms"),
            },
            follower_throttled: replicas(FOLLOWER_THROTTLED_REPLICAS),
            index_interval_bytes: int("index.interval.bytes"),
            leader_throttled: replicas(LEADER_THROTTLED_REPLICAS),
            max_compaction_lag_ms: long("max.compaction.lag.ms"),
            max_message_bytes: int(MAX_MESSAGE_BYTES),
            message_timestamp_after_max_ms: long("message.timestamp.after.max.ms"),
            message_timestamp_before_max_ms: long("message.timestamp.before.max.ms"),
            message_timestamp_type: timestamp_type,
            min_cleanable_dirty_millionths: (ratio * 1e6) as u32,
            min_compaction_lag_ms: long("min.compaction.lag.ms"),
            min_insync_replicas: usize::try_from(int("min.insync.replicas")).unwrap_or(1),
            mirror_source,
            retention_bytes: limit("retention.bytes"),
            retention_ms: limit("retention.ms"),
            schema_rules: schema_rules(effective),
            segment_bytes: int("segment.bytes"),
            segment_ms: long("segment.ms"),
            tier,
        }
    }

    /// `retention.ms` and `retention.bytes`.
    pub fn retention(&self) -> RetentionLimits {
        RetentionLimits {
            ms: self.retention_ms,
            bytes: self.retention_bytes.map(i64::unsigned_abs),
        }
    }

    pub(super) fn configured_policy(
        set: &BTreeMap<String, String>,
        defaults: &BrokerDefaults,
    ) -> CleanupPolicy {
        CleanupPolicy::of(effective(CLEANUP_POLICY, set, defaults))
    }

    pub(super) fn configured_number(
        name: &str,
        set: &BTreeMap<String, String>,
        defaults: &BrokerDefaults,
    ) -> i64 {
        effective(name, set, defaults)
            .trim()
            .parse()
            .unwrap_or(i64::MAX)
    }

    /// Only `min.insync.replicas`. Elections need it once for each topic, and there may be thousands of topics.
    pub fn min_insync_replicas(set: &BTreeMap<String, String>, defaults: &BrokerDefaults) -> usize {
        let value = effective("min.insync.replicas", set, defaults);
        value.trim().parse().unwrap_or(1)
    }

    /// Only `unclean.leader.election.enable`.
    pub(super) fn allows_unclean_election(
        set: &BTreeMap<String, String>,
        defaults: &BrokerDefaults,
    ) -> bool {
        let value = effective("unclean.leader.election.enable", set, defaults);
        value.trim().eq_ignore_ascii_case("true")
    }

    /// Every config with its value and source, by name. Those that Kafka 4.3 doesn't have are listed only if they are
    /// set, so that tools can copy the list to such a cluster.
    pub fn describe<'a>(
        set: &'a BTreeMap<String, String>,
        defaults: &'a BrokerDefaults,
    ) -> impl Iterator<Item = ConfigEntry> + 'a {
        let is_of_kafka = |name| {
            !is_schema_config(name)
                && !is_mirror_config(name)
                && !is_queue_config(name)
                && name != MAX_DECOMPRESSED_BYTES
        };
        let is_listed = move |key: &&ConfigKey| is_of_kafka(key.name) || set.contains_key(key.name);
        let listed = TOPIC_CONFIG_KEYS.iter().filter(is_listed);
        listed.map(|key| defaults.describe_inherited(key, set, ConfigOrigin::Topic))
    }
}

fn effective<'a>(
    name: &str,
    set: &'a BTreeMap<String, String>,
    defaults: &'a BrokerDefaults,
) -> &'a str {
    let key = TOPIC_CONFIG_KEYS.iter().find(|key| key.name == name);
    key.map_or("", |key| defaults.inherited(key, set))
}

/// Checks the configs of a new topic.
pub(super) fn check_settings(
    set: &BTreeMap<String, String>,
    limits: &MetadataLimits,
) -> Result<(), Refusal> {
    check_altered(&BTreeMap::new(), set, limits)
}

/// Checks the new configs of a topic whose current ones are `now`. Unchanged configs aren't checked again: another
/// build, or this build with a different config file, may have accepted them, and they must not block changes of other
/// configs.
pub(super) fn check_altered(
    now: &BTreeMap<String, String>,
    wanted: &BTreeMap<String, String>,
    limits: &MetadataLimits,
) -> Result<(), Refusal> {
    let new = wanted
        .iter()
        .filter(|(name, value)| now.get(*name) != Some(*value));
    for (name, value) in new {
        check_one(name, value, ConfigKey::find, limits)?;
    }
    check_lags(wanted, &BrokerDefaults::default())
}

/// Checks a single config. `find` looks it up in the catalogue.
pub(super) fn check_one(
    name: &str,
    value: &str,
    find: fn(&str) -> Result<&'static ConfigKey, Refusal>,
    limits: &MetadataLimits,
) -> Result<(), Refusal> {
    let key = find(name)?;
    let max = limits.config_value_bytes_max;
    if value.len() > max {
        let message = format!(
            "The configuration value cannot be added because it exceeds the maximum value size of {max} bytes."
        );
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    key.check(value)
}

/// The minimum compaction lag must not exceed the maximum.
pub(super) fn check_lags(
    set: &BTreeMap<String, String>,
    defaults: &BrokerDefaults,
) -> Result<(), Refusal> {
    let config = TopicConfig::resolve(set, defaults);
    let (min, max) = (config.min_compaction_lag_ms, config.max_compaction_lag_ms);
    if min <= max {
        return Ok(());
    }
    let message = format!(
        "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
    );
    Err(Refusal::new(ErrorCode::InvalidConfig, message))
}
