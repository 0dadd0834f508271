//! Converts the broker's config file to Kafka's configs.

use std::fmt::Display;

use super::capacity::request_bytes_max;
use super::listeners::KAFKA_LISTENER;
use klamm_config::{
    Config, FRAME_OVERHEAD_BYTES, Listener, MigrationPolicy, Protocol, TimestampType, TlsMode,
};
use klamm_engine::metadata::broker_configs::StaticConfig;
use klamm_engine::metadata::{BrokerDefaults, ConfigKind, ConfigOrigin};
use klamm_model::{ErrorCode, Refusal};

const HOUR_MS: u64 = 60 * 60 * 1000;

/// A broker config for DescribeConfigs.
struct Setting {
    name: &'static str,
    kind: ConfigKind,
    /// Reads the value from the config. `None` if it isn't set.
    value: fn(&Config) -> Option<String>,
    doc: &'static str,
}

/// Ordered by name. Those that can be changed at run time are in [`broker_defaults`].
const SETTINGS: &[Setting] = &[
    Setting {
        name: "auto.create.topics.enable",
        kind: ConfigKind::Boolean,
        value: |c| text(c.topics.auto_create_topics_enable),
        doc: "Whether a metadata request for an unknown topic creates it.",
    },
    Setting {
        name: "broker.heartbeat.interval.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.cluster.broker_heartbeat_interval_ms),
        doc: "The interval of a broker's heartbeats to the active controller.",
    },
    Setting {
        name: "broker.id",
        kind: ConfigKind::Int,
        value: |c| text(c.node.id),
        doc: "This broker's ID in the cluster.",
    },
    Setting {
        name: "broker.rack",
        kind: ConfigKind::String,
        value: |c| c.node.rack.clone(),
        doc: "The rack of this broker.",
    },
    Setting {
        name: "broker.session.timeout.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.cluster.broker_session_timeout_ms),
        doc: "The time without heartbeats after which a broker is fenced.",
    },
    Setting {
        name: "connections.max.idle.ms",
        kind: ConfigKind::Long,
        value: |c| text(c.listeners.kafka.idle_timeout_ms),
        doc: "The time without a request after which a connection is closed.",
    },
    Setting {
        name: "connections.max.reauth.ms",
        kind: ConfigKind::Long,
        value: |c| text(c.security.session_lifetime_ms),
        doc: "The time after which a client must log in again, or 0 for never.",
    },
    Setting {
        name: "delete.topic.enable",
        kind: ConfigKind::Boolean,
        value: |c| text(c.topics.delete_topic_enable),
        doc: "Whether topics can be deleted.",
    },
    Setting {
        name: "group.consumer.assignors",
        kind: ConfigKind::List,
        value: |c| text(String::from(c.groups.consumer_assignors.clone())),
        doc: "The assignors for groups of the consumer protocol. The first one is the default.",
    },
    Setting {
        name: "group.consumer.heartbeat.interval.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.consumer_heartbeat_interval_ms),
        doc: "The heartbeat interval of members in the consumer protocol.",
    },
    Setting {
        name: "group.consumer.max.size",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.consumer_max_size),
        doc: "The maximum number of members of a group in the consumer protocol.",
    },
    Setting {
        name: "group.consumer.migration.policy",
        kind: ConfigKind::String,
        value: |c| text(migration_policy(c)),
        doc: "Whether groups with members may change their protocol.",
    },
    Setting {
        name: "group.consumer.session.timeout.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.consumer_session_timeout_ms),
        doc: "The time without heartbeats after which a member in the consumer protocol is removed.",
    },
    Setting {
        name: "group.coordinator.rebalance.protocols",
        kind: ConfigKind::List,
        value: |_| text("classic,consumer,streams"),
        doc: "The supported group protocols.",
    },
    Setting {
        name: "group.initial.rebalance.delay.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.initial_rebalance_delay_ms),
        doc: "The time that an empty group waits for more members after the first one.",
    },
    Setting {
        name: "group.max.session.timeout.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.max_session_timeout_ms),
        doc: "The maximum session timeout of a member.",
    },
    Setting {
        name: "group.max.size",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.max_size),
        doc: "The maximum number of members of a classic group.",
    },
    Setting {
        name: "group.min.session.timeout.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.min_session_timeout_ms),
        doc: "The minimum session timeout of a member.",
    },
    Setting {
        name: "listener.security.protocol.map",
        kind: ConfigKind::String,
        value: |c| listed(c, |name, it| format!("{name}:{}", security_protocol(it))),
        doc: "The security of each listener for Kafka's clients.",
    },
    Setting {
        name: "listeners",
        kind: ConfigKind::List,
        value: |c| listed(c, |name, it| format!("{name}://{}", it.bind)),
        doc: "The addresses on which the broker accepts Kafka's clients.",
    },
    Setting {
        name: "log.cleaner.enable",
        kind: ConfigKind::Boolean,
        value: |_| text(true),
        doc: "Whether logs are compacted.",
    },
    Setting {
        name: "log.retention.check.interval.ms",
        kind: ConfigKind::Long,
        value: |c| text(c.log.retention_check_interval_ms),
        doc: "The interval at which the broker looks for segments to delete.",
    },
    Setting {
        name: "log.retention.hours",
        kind: ConfigKind::Int,
        value: |c| text(hours(c.log.retention_ms)),
        doc: "The config file's log.retention.ms in hours, rounded down.",
    },
    Setting {
        name: "log.roll.hours",
        kind: ConfigKind::Int,
        value: |c| text(hours(c.log.segment_ms as i64)),
        doc: "The config file's log.roll.ms in hours, rounded down.",
    },
    Setting {
        name: "max.connections",
        kind: ConfigKind::Int,
        value: |c| text(c.listeners.kafka.connections_max),
        doc: "The maximum number of connections.",
    },
    Setting {
        name: "max.connections.per.ip",
        kind: ConfigKind::Int,
        value: |c| text(c.listeners.kafka.connections_per_address_max),
        doc: "The maximum number of connections from an IP address.",
    },
    Setting {
        name: "node.id",
        kind: ConfigKind::Int,
        value: |c| text(c.node.id),
        doc: "This node's ID in the cluster.",
    },
    Setting {
        name: "num.partitions",
        kind: ConfigKind::Int,
        value: |c| text(c.topics.num_partitions),
        doc: "The default number of partitions of a topic.",
    },
    Setting {
        name: "offset.metadata.max.bytes",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.offset_metadata_max_bytes),
        doc: "The maximum size of the metadata that a consumer may commit with an offset.",
    },
    Setting {
        name: "offsets.retention.check.interval.ms",
        kind: ConfigKind::Long,
        value: |c| text(c.groups.offsets_retention_check_interval_ms),
        doc: "The interval at which the broker looks for offsets to delete.",
    },
    Setting {
        name: "offsets.retention.minutes",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.offsets_retention_minutes),
        doc: "The time after which the offsets of a group without members are deleted.",
    },
    Setting {
        name: "offsets.topic.num.partitions",
        kind: ConfigKind::Int,
        value: |c| text(c.groups.offsets_topic_num_partitions),
        doc: "The number of partitions with which __consumer_offsets is created.",
    },
    Setting {
        name: "offsets.topic.replication.factor",
        kind: ConfigKind::Short,
        value: |c| text(c.groups.offsets_topic_replication_factor),
        doc: "The number of replicas with which __consumer_offsets is created. It is lower if there are fewer nodes.",
    },
    Setting {
        name: "producer.id.expiration.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.transactions.producer_id_expiration_ms),
        doc: "The time after which a partition forgets an inactive producer.",
    },
    Setting {
        name: "queued.max.request.bytes",
        kind: ConfigKind::Long,
        value: |c| text(request_bytes_max(&c.listeners)),
        doc: "The maximum size of all unanswered requests together.",
    },
    Setting {
        name: "remote.log.storage.system.enable",
        kind: ConfigKind::Boolean,
        value: |c| text(c.remote.url.is_some()),
        doc: "Whether the broker has a bucket.",
    },
    Setting {
        name: "replica.lag.time.max.ms",
        kind: ConfigKind::Long,
        value: |c| text(c.cluster.replica_lag_time_max_ms),
        doc: "The time after which a follower that is behind isn't in sync any more.",
    },
    Setting {
        name: "socket.request.max.bytes",
        kind: ConfigKind::Int,
        value: |c| text(c.listeners.kafka.frame_bytes_max),
        doc: "The maximum size of a request.",
    },
    Setting {
        name: "transaction.max.timeout.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.transactions.max_timeout_ms),
        doc: "The longest transaction timeout that a producer may ask for.",
    },
    Setting {
        name: "transaction.state.log.min.isr",
        kind: ConfigKind::Int,
        value: |c| text(c.transactions.state_log_min_isr),
        doc: "The min.insync.replicas with which __transaction_state is created.",
    },
    Setting {
        name: "transaction.state.log.num.partitions",
        kind: ConfigKind::Int,
        value: |c| text(c.transactions.state_log_num_partitions),
        doc: "The number of partitions with which __transaction_state is created.",
    },
    Setting {
        name: "transaction.state.log.replication.factor",
        kind: ConfigKind::Short,
        value: |c| text(c.transactions.state_log_replication_factor),
        doc: "The number of replicas with which __transaction_state is created. It is lower if there are fewer nodes.",
    },
    Setting {
        name: "transactional.id.expiration.ms",
        kind: ConfigKind::Int,
        value: |c| text(c.transactions.id_expiration_ms),
        doc: "The time after which an unused transactional id is forgotten.",
    },
];

fn text(value: impl Display) -> Option<String> {
    Some(value.to_string())
}

fn migration_policy(config: &Config) -> &'static str {
    match config.groups.consumer_migration_policy {
        MigrationPolicy::Bidirectional => "bidirectional",
        MigrationPolicy::Upgrade => "upgrade",
        MigrationPolicy::Downgrade => "downgrade",
        MigrationPolicy::Disabled => "disabled",
    }
}

/// The listeners for Kafka's clients: the name of each one's section, its name in Kafka's configs, and its settings.
pub fn kafka_listeners(config: &Config) -> impl Iterator<Item = (&str, String, &Listener)> {
    let all = config.listeners.for_clients();
    let all = all.filter(|(_, listener)| listener.protocol == Protocol::Kafka);
    all.map(|(section, listener)| match section {
        KAFKA_LISTENER => (section, security_protocol(listener).to_owned(), listener),
        _ => (section, section.to_uppercase(), listener),
    })
}

/// One entry for each listener for Kafka's clients.
fn listed(config: &Config, entry: fn(&str, &Listener) -> String) -> Option<String> {
    let entries = kafka_listeners(config).map(|(_, name, listener)| entry(&name, listener));
    text(Vec::from_iter(entries).join(","))
}

/// Kafka's name for the most that the listener offers.
fn security_protocol(listener: &Listener) -> &'static str {
    let has_sasl = listener
        .authentication
        .is_some_and(|it| it.scram || it.plain || it.token);
    match (has_sasl, listener.tls) {
        (false, TlsMode::Off) => "PLAINTEXT",
        (false, _) => "SSL",
        (true, TlsMode::Off) => "SASL_PLAINTEXT",
        (true, _) => "SASL_SSL",
    }
}

/// -1 means without limit, and isn't converted.
fn hours(ms: i64) -> i64 {
    match ms {
        ..0 => -1,
        ms => (ms / HOUR_MS as i64).min(i32::MAX.into()),
    }
}

/// The configs that can't be changed while the broker runs.
pub fn static_configs(config: &Config) -> Vec<StaticConfig> {
    let defaults = Config::default();
    let described = SETTINGS.iter().map(|setting| StaticConfig {
        name: setting.name,
        kind: setting.kind,
        value: (setting.value)(config),
        default: (setting.value)(&defaults),
        doc: setting.doc,
    });
    described.collect()
}

/// The config's values that topics, groups and dynamic broker configs can override, under Kafka's names.
pub fn broker_defaults(config: &Config) -> Result<BrokerDefaults, Refusal> {
    let (log, groups) = (&config.log, &config.groups);
    let timestamp_type = match log.message_timestamp_type {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    };
    let with_own_keys = [
        ("log.segment.bytes", log.segment_bytes.to_string()),
        ("log.roll.ms", log.segment_ms.to_string()),
        ("log.retention.ms", log.retention_ms.to_string()),
        ("log.retention.bytes", log.retention_bytes.to_string()),
        (
            "log.index.interval.bytes",
            log.index_interval_bytes.to_string(),
        ),
        ("message.max.bytes", log.message_max_bytes.to_string()),
        ("log.message.timestamp.type", timestamp_type.to_owned()),
        (
            "min.insync.replicas",
            config.topics.min_insync_replicas.to_string(),
        ),
        (
            "default.replication.factor",
            config.topics.default_replication_factor.to_string(),
        ),
        ("log.cleaner.backoff.ms", log.cleaner_backoff_ms.to_string()),
        (
            "log.cleaner.dedupe.buffer.size",
            log.cleaner_dedupe_buffer_bytes.to_string(),
        ),
        ("log.cleaner.threads", log.cleaner_threads.to_string()),
        (
            "group.consumer.heartbeat.interval.ms",
            groups.consumer_heartbeat_interval_ms.to_string(),
        ),
        (
            "group.consumer.session.timeout.ms",
            groups.consumer_session_timeout_ms.to_string(),
        ),
    ];
    let names = Vec::from_iter(config.defaults.keys().map(|key| key.replace('_', ".")));
    let has_own_key = |name: &&String| with_own_keys.iter().any(|(own, _)| own == name);
    if let Some(name) = names.iter().find(has_own_key) {
        let message = format!("{name} has a key of its own in [log], [topics] or [groups]");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    let further = (names.iter().map(String::as_str)).zip(config.defaults.values().cloned());
    BrokerDefaults::new(with_own_keys.into_iter().chain(further))
}

/// Somebody who has edited the config file would otherwise believe that its values apply.
pub fn warn_of_overrides(configs: &BrokerDefaults) {
    for entry in configs.describe() {
        let mut synonyms = entry.synonyms.iter();
        let of_file = synonyms.find(|it| it.origin == ConfigOrigin::StaticBroker);
        if let Some(ignored) = of_file.filter(|it| it.value != entry.value) {
            let (name, value, ignored) = (entry.key.name, &entry.value, &ignored.value);
            log::warn!(
                "{name}={value} was set at run time, and overrides the config's {ignored} until `klamm config reset`"
            );
        }
    }
}

/// The maximum size of a record batch that fits in the frames of all listeners. A topic's `max.message.bytes` may be higher.
pub fn largest_batch(config: &Config) -> usize {
    let listeners = &config.listeners;
    let for_clients = (listeners.for_clients()).map(|(_, listener)| listener.frame_bytes_max);
    let for_peers = (config.cluster.is_configured()).then_some(listeners.peer.frame_bytes_max);
    let smallest = for_clients.chain(for_peers).min();
    smallest.map_or(usize::MAX, |bytes| bytes - FRAME_OVERHEAD_BYTES)
}
