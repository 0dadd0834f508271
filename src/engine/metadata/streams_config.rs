//! The configs of streams groups (KIP-1071).

use super::valid_value::{ConfigKind, Valid, list_items};
use super::{BrokerDefaults, ConfigKey, MetadataImage};

pub static GROUP_KEYS: &[&ConfigKey] = &[
    &RECOVERY_LAG,
    &ASSIGNOR,
    &HEARTBEAT_INTERVAL,
    &INITIAL_DELAY,
    &STANDBY_REPLICAS,
    &RACK_TAGS,
    &SESSION_TIMEOUT,
    &OFFSET_INTERVAL,
];

static RECOVERY_LAG: ConfigKey = ConfigKey {
    name: "streams.acceptable.recovery.lag",
    kind: ConfigKind::Long,
    default: "10000",
    broker_synonym: "group.streams.acceptable.recovery.lag",
    doc: "The lag at which members count a task's state as restored.",
    valid: Valid::AtLeast(0),
};
static ASSIGNOR: ConfigKey = ConfigKey {
    name: "streams.assignor.name",
    kind: ConfigKind::String,
    default: "sticky",
    broker_synonym: "",
    doc: "The assignor of a streams group.",
    valid: Valid::Words(&["sticky"]),
};
pub static HEARTBEAT_INTERVAL: ConfigKey = ConfigKey {
    name: "streams.heartbeat.interval.ms",
    kind: ConfigKind::Int,
    default: "1000",
    broker_synonym: "group.streams.heartbeat.interval.ms",
    doc: "The heartbeat interval of members in a streams group.",
    valid: Valid::AtLeast(50),
};
static INITIAL_DELAY: ConfigKey = ConfigKey {
    name: "streams.initial.rebalance.delay.ms",
    kind: ConfigKind::Int,
    default: "3000",
    broker_synonym: "group.streams.initial.rebalance.delay.ms",
    doc: "How long the first member waits for others before tasks are assigned.",
    valid: Valid::AtLeast(0),
};
static STANDBY_REPLICAS: ConfigKey = ConfigKey {
    name: "streams.num.standby.replicas",
    kind: ConfigKind::Int,
    default: "0",
    broker_synonym: "group.streams.num.standby.replicas",
    doc: "How many other instances keep a copy of each task's state.",
    valid: Valid::Between(0, 2),
};
static RACK_TAGS: ConfigKey = ConfigKey {
    name: "streams.rack.aware.assignment.tags",
    kind: ConfigKind::List,
    default: "",
    broker_synonym: "group.streams.rack.aware.assignment.tags",
    doc: "The client tags in which the instances that have a task should differ.",
    valid: Valid::Any,
};
pub static SESSION_TIMEOUT: ConfigKey = ConfigKey {
    name: "streams.session.timeout.ms",
    kind: ConfigKind::Int,
    default: "45000",
    broker_synonym: "group.streams.session.timeout.ms",
    doc: "The time without heartbeats after which a member of a streams group is removed.",
    valid: Valid::Between(1_000, 3_600_000),
};
static OFFSET_INTERVAL: ConfigKey = ConfigKey {
    name: "streams.task.offset.interval.ms",
    kind: ConfigKind::Int,
    default: "60000",
    broker_synonym: "group.streams.task.offset.interval.ms",
    doc: "How often members report the offsets of their state.",
    valid: Valid::AtLeast(1_000),
};

/// A streams group's configs, parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsConfig {
    /// `streams.initial.rebalance.delay.ms`.
    pub initial_delay_ms: i64,
    /// `streams.num.standby.replicas`.
    pub standby_replicas: u8,
    /// `streams.rack.aware.assignment.tags`.
    pub rack_tags: Vec<String>,
    /// `streams.task.offset.interval.ms`.
    pub offset_interval_ms: i32,
    /// `streams.acceptable.recovery.lag`.
    pub recovery_lag: i64,
}

impl MetadataImage {
    /// The configs of a streams group, which needn't exist.
    pub fn streams_config(&self, group: &str, defaults: &BrokerDefaults) -> StreamsConfig {
        let text = |key| self.group_value(group, key, defaults);
        StreamsConfig {
            initial_delay_ms: self.group_number(group, &INITIAL_DELAY, defaults).into(),
            standby_replicas: text(&STANDBY_REPLICAS).parse().unwrap_or(0),
            rack_tags: list_items(text(&RACK_TAGS))
                .into_iter()
                .map(Into::into)
                .collect(),
            offset_interval_ms: self.group_number(group, &OFFSET_INTERVAL, defaults),
            recovery_lag: text(&RECOVERY_LAG).parse().unwrap_or(i64::MAX),
        }
    }

    /// A streams group's session timeout and heartbeat interval.
    pub(crate) fn streams_timing_ms(&self, group: &str, defaults: &BrokerDefaults) -> (i32, i32) {
        (
            self.group_number(group, &SESSION_TIMEOUT, defaults),
            self.group_number(group, &HEARTBEAT_INTERVAL, defaults),
        )
    }
}
