//! `[groups]`: consumer groups and their committed offsets.

use serde::{Deserialize, Serialize};

use super::ConfigError;
use super::checks::{INTERVAL_MS_MIN, TIMEOUT_MS_MAX, key, require};

pub use klamm_model::MigrationPolicy;

/// Each partition of an internal topic is a log that stays open.
pub(super) const INTERNAL_PARTITIONS_MAX: i32 = 1_000;
/// The length of a string in a record is a signed 16-bit number.
const OFFSET_METADATA_BYTES_MAX: u16 = i16::MAX as u16;
/// A rebalance answers all members of a group at once.
const GROUP_SIZE_MAX: usize = 100_000;

section! {
    /// `[groups]`: consumer groups and their committed offsets. The keys are Kafka's, which start
    /// with `group.` or `offsets.`.
    Groups {
        /// The shortest session timeout that a member of a classic group may ask for.
        min_session_timeout_ms: i32 = 6_000,
        /// The longest session timeout that a member of a classic group may ask for.
        max_session_timeout_ms: i32 = 1_800_000,
        /// The most members of a classic group.
        max_size: usize = 1_000,
        /// How long an empty group waits for further members after the first one has joined.
        initial_rebalance_delay_ms: u32 = 3_000,
        /// The session timeout in the consumer protocol (KIP-848), where the broker sets it.
        consumer_session_timeout_ms: i32 = 45_000,
        /// The heartbeat interval in the consumer protocol, where the broker sets it.
        consumer_heartbeat_interval_ms: i32 = 1_000,
        /// The most members of a group in the consumer protocol.
        consumer_max_size: usize = 1_000,
        /// The assignors that members may select. The first one is the default.
        consumer_assignors: ConsumerAssignors = ConsumerAssignors::default(),
        /// Whether groups with members may change the protocol.
        consumer_migration_policy: MigrationPolicy = MigrationPolicy::Bidirectional,
        /// The most bytes of metadata that a consumer may commit with an offset.
        offset_metadata_max_bytes: u16 = 4_096,
        /// How long the offsets of a group without members are kept.
        offsets_retention_minutes: u32 = 7 * 24 * 60,
        /// How often the broker looks for expired offsets.
        offsets_retention_check_interval_ms: u32 = 600_000,
        /// The number of partitions with which `__consumer_offsets` is created.
        offsets_topic_num_partitions: i32 = 50,
        /// The replication factor with which `__consumer_offsets` is created, or the number of
        /// nodes if that is lower.
        offsets_topic_replication_factor: i16 = 3,
    }
}

/// How partitions are distributed among consumers, as by Kafka's assignors of the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerAssignor {
    /// Evenly, and with as few moves as possible.
    Uniform,
    /// In ranges, which are the same for topics with the same number of partitions.
    Range,
}

impl ConsumerAssignor {
    fn name(self) -> &'static str {
        match self {
            ConsumerAssignor::Uniform => "uniform",
            ConsumerAssignor::Range => "range",
        }
    }
}

/// One or more different assignors, written with commas between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ConsumerAssignors(Vec<ConsumerAssignor>);

impl ConsumerAssignors {
    /// The assignors, with the default one first.
    pub fn iter(&self) -> impl Iterator<Item = ConsumerAssignor> + '_ {
        self.0.iter().copied()
    }
}

impl Default for ConsumerAssignors {
    fn default() -> ConsumerAssignors {
        ConsumerAssignors(vec![ConsumerAssignor::Uniform, ConsumerAssignor::Range])
    }
}

impl TryFrom<String> for ConsumerAssignors {
    type Error = String;

    fn try_from(names: String) -> Result<ConsumerAssignors, String> {
        let mut assignors = Vec::new();
        for name in names.split(',').map(str::trim) {
            let mut known = ConsumerAssignors::default().0.into_iter();
            let assignor = known.find(|assignor| assignor.name() == name);
            let assignor =
                assignor.ok_or_else(|| format!("must name uniform or range, not {name:?}"))?;
            if assignors.contains(&assignor) {
                return Err(format!("names {name} twice"));
            }
            assignors.push(assignor);
        }
        Ok(ConsumerAssignors(assignors))
    }
}

impl From<ConsumerAssignors> for String {
    fn from(assignors: ConsumerAssignors) -> String {
        let names: Vec<&str> = assignors.iter().map(ConsumerAssignor::name).collect();
        names.join(",")
    }
}

pub(super) fn validate(groups: &Groups) -> Result<(), ConfigError> {
    let min_timeout_ms = groups.min_session_timeout_ms;
    key!(groups.min_session_timeout_ms).at_least(1)?;
    require(
        min_timeout_ms <= groups.max_session_timeout_ms,
        "groups.max_session_timeout_ms",
        format!("can't be below groups.min_session_timeout_ms ({min_timeout_ms})"),
    )?;
    key!(groups.max_size).between(1, GROUP_SIZE_MAX)?;
    key!(groups.initial_rebalance_delay_ms).at_most(TIMEOUT_MS_MAX as u32)?;
    let heartbeat_ms = groups.consumer_heartbeat_interval_ms;
    key!(groups.consumer_heartbeat_interval_ms).at_least(1)?;
    require(
        groups.consumer_session_timeout_ms > heartbeat_ms,
        "groups.consumer_session_timeout_ms",
        format!("must be above groups.consumer_heartbeat_interval_ms ({heartbeat_ms})"),
    )?;
    key!(groups.consumer_max_size).between(1, GROUP_SIZE_MAX)?;
    key!(groups.offset_metadata_max_bytes).at_most(OFFSET_METADATA_BYTES_MAX)?;
    key!(groups.offsets_retention_minutes).at_least(1)?;
    key!(groups.offsets_retention_check_interval_ms).at_least(INTERVAL_MS_MIN as u32)?;
    key!(groups.offsets_topic_num_partitions).between(1, INTERNAL_PARTITIONS_MAX)?;
    key!(groups.offsets_topic_replication_factor).at_least(1)
}
