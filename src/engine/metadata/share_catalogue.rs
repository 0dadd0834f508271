//! The catalogue of the configs for queues.

use super::ConfigKey;
use super::valid_value::{ConfigKind, Valid};
use klamm_model::queue::{
    DEAD_LETTER_TOPIC_CONFIG, HOLD_CONFIG, OFFSET_RESET_CONFIG, RENEWALS_CONFIG,
};

/// The topic config that lets share groups write dead letters to it.
pub const TAKES_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";
/// The topic config that allows delays.
pub const DELAY_MAX: &str = "klamm.delay.max.ms";

/// Those of a group, by name.
pub static GROUP_KEYS: &[&ConfigKey] = &[
    &COPY_RECORD,
    &DEAD_LETTER_TOPIC,
    &HOLD_BYTES,
    &HOLD_MS,
    &ORDERING,
    &PENDING_MAX,
    &BACKOFF_MAX,
    &BACKOFF,
    &OFFSET_RESET,
    &DELIVERY_LIMIT,
    &HEARTBEAT_INTERVAL,
    &ISOLATION,
    &LOCKS_MAX,
    &LOCK_DURATION,
    &RENEWALS,
    &SESSION_TIMEOUT,
];

pub static COPY_RECORD: ConfigKey = ConfigKey {
    name: "errors.deadletterqueue.copy.record.enable",
    kind: ConfigKind::Boolean,
    default: "true",
    broker_synonym: "",
    doc: "Whether a dead letter has the key, value and headers of its record.",
    valid: Valid::TrueOrFalse,
};
pub static DEAD_LETTER_TOPIC: ConfigKey = ConfigKey {
    name: DEAD_LETTER_TOPIC_CONFIG,
    kind: ConfigKind::String,
    default: "",
    broker_synonym: "",
    doc: "The topic for records that are rejected or reach the delivery limit. Without one, they are skipped.",
    valid: Valid::Any,
};
pub static HOLD_BYTES: ConfigKey = ConfigKey {
    name: "klamm.share.hold.bytes",
    kind: ConfigKind::Long,
    default: "10737418240",
    broker_synonym: "",
    doc: "How much of a partition klamm.share.hold.ms keeps at most; -1 for no limit.",
    valid: Valid::AtLeast(-1),
};
pub static HOLD_MS: ConfigKey = ConfigKey {
    name: HOLD_CONFIG,
    kind: ConfigKind::Long,
    default: "0",
    broker_synonym: "",
    doc: "Up to this age, retention and compaction spare the group's unfinished records; -1 for no limit.",
    valid: Valid::AtLeast(-1),
};
pub static ORDERING: ConfigKey = ConfigKey {
    name: "klamm.share.ordering",
    kind: ConfigKind::String,
    default: "none",
    broker_synonym: "",
    doc: "'key' delivers a record only when the earlier ones with its key are finished.",
    valid: Valid::Words(&["none", "key"]),
};
pub static PENDING_MAX: ConfigKey = ConfigKey {
    name: "klamm.share.partition.max.pending",
    kind: ConfigKind::Int,
    default: "100000",
    broker_synonym: "",
    doc: "The number of a partition's unfinished records at which its leader stops reading more. Delayed records don't count.",
    valid: Valid::Between(100, 10_000_000),
};
pub static BACKOFF_MAX: ConfigKey = ConfigKey {
    name: "klamm.share.retry.backoff.max.ms",
    kind: ConfigKind::Int,
    default: "300000",
    broker_synonym: "",
    doc: "The longest wait between two deliveries of a record.",
    valid: Valid::AtLeast(0),
};
pub static BACKOFF: ConfigKey = ConfigKey {
    name: "klamm.share.retry.backoff.ms",
    kind: ConfigKind::Int,
    default: "0",
    broker_synonym: "",
    doc: "The wait before a record's second delivery. It doubles with each further one.",
    valid: Valid::AtLeast(0),
};
pub static OFFSET_RESET: ConfigKey = ConfigKey {
    name: OFFSET_RESET_CONFIG,
    kind: ConfigKind::String,
    default: "latest",
    broker_synonym: "",
    doc: "Where a share group starts in a topic: 'latest', 'earliest', or 'by_duration:PT1H' for an hour ago.",
    valid: Valid::OffsetReset,
};
pub static DELIVERY_LIMIT: ConfigKey = ConfigKey {
    name: "share.delivery.count.limit",
    kind: ConfigKind::Int,
    default: "5",
    broker_synonym: "group.share.delivery.count.limit",
    doc: "How often a record is delivered at most.",
    valid: Valid::Between(1, 100),
};
pub static HEARTBEAT_INTERVAL: ConfigKey = ConfigKey {
    name: "share.heartbeat.interval.ms",
    kind: ConfigKind::Int,
    default: "1000",
    broker_synonym: "group.share.heartbeat.interval.ms",
    doc: "The heartbeat interval of members in a share group.",
    valid: Valid::AtLeast(50),
};
pub static ISOLATION: ConfigKey = ConfigKey {
    name: "share.isolation.level",
    kind: ConfigKind::String,
    default: "read_uncommitted",
    broker_synonym: "",
    doc: "Whether a share group gets the records of open and aborted transactions.",
    valid: Valid::Words(&["read_committed", "read_uncommitted"]),
};
pub static LOCKS_MAX: ConfigKey = ConfigKey {
    name: "share.partition.max.record.locks",
    kind: ConfigKind::Int,
    default: "2000",
    broker_synonym: "group.share.partition.max.record.locks",
    doc: "How many of a partition's records the members may hold at once.",
    valid: Valid::Between(100, 10_000),
};
pub static LOCK_DURATION: ConfigKey = ConfigKey {
    name: "share.record.lock.duration.ms",
    kind: ConfigKind::Int,
    default: "30000",
    broker_synonym: "group.share.record.lock.duration.ms",
    doc: "How long a member may hold a record without acknowledging it.",
    valid: Valid::Between(1_000, 3_600_000),
};
pub static RENEWALS: ConfigKey = ConfigKey {
    name: RENEWALS_CONFIG,
    kind: ConfigKind::Boolean,
    default: "true",
    broker_synonym: "",
    doc: "Whether members may renew their locks.",
    valid: Valid::TrueOrFalse,
};
pub static SESSION_TIMEOUT: ConfigKey = ConfigKey {
    name: "share.session.timeout.ms",
    kind: ConfigKind::Int,
    default: "45000",
    broker_synonym: "group.share.session.timeout.ms",
    doc: "The time without heartbeats after which a member of a share group is removed.",
    valid: Valid::Between(1_000, 3_600_000),
};
pub static CREATES_TOPICS: ConfigKey = ConfigKey {
    name: "errors.deadletterqueue.auto.create.topics.enable",
    kind: ConfigKind::Boolean,
    default: "true",
    broker_synonym: "",
    doc: "Whether a missing topic for dead letters is created.",
    valid: Valid::TrueOrFalse,
};
pub static TOPIC_PREFIX: ConfigKey = ConfigKey {
    name: "errors.deadletterqueue.topic.name.prefix",
    kind: ConfigKind::String,
    default: "dlq.",
    broker_synonym: "",
    doc: "What the name of a topic for dead letters must begin with.",
    valid: Valid::Any,
};

/// Those of the brokers, which include defaults for groups.
pub fn broker_keys() -> impl Iterator<Item = ConfigKey> {
    let defaults = GROUP_KEYS.iter().filter_map(|key| key.on_broker());
    defaults.chain([CREATES_TOPICS.clone(), TOPIC_PREFIX.clone()])
}

/// Whether a config of a group, a topic or the brokers is for queues.
pub fn is_queue_config(name: &str) -> bool {
    [TAKES_DEAD_LETTERS, DELAY_MAX].contains(&name)
        || GROUP_KEYS.iter().any(|key| key.name == name)
        || broker_keys().any(|key| key.name == name)
}
