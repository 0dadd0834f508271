//! Configuration and fixed limits for groups.

use super::consumer::ConsumerSettings;

/// Maximum number of groups per partition of `__consumer_offsets`.
pub const GROUPS_MAX: usize = 50_000;
/// Maximum number of committed and pending offsets per group.
pub const OFFSETS_OF_A_GROUP_MAX: usize = 200_000;
/// Maximum length of the name of a group, an instance or a protocol, in bytes.
pub const NAME_BYTES_MAX: usize = 1_024;
/// Maximum number of protocols per member.
pub const PROTOCOLS_MAX: usize = 64;
/// Maximum total size of a member's metadata for all its protocols, in bytes. If the `max.message.bytes` of
/// `__consumer_offsets` is higher, that is the limit of a classic member.
pub const METADATA_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The metadata of all members in one partition of `__consumer_offsets` may be this many times the limit of one.
pub const LARGEST_MEMBERS_MAX: usize = 4;
/// Maximum number of committed and pending offsets per partition of `__consumer_offsets`.
pub const OFFSETS_MAX: usize = 2_000_000;
/// Session timeout of a new member that waits for its first generation, in milliseconds. Its client can't send
/// heartbeats while it waits for the JoinGroup response.
pub const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 5 * 60 * 1000;
/// Maximum number of tombstones per batch.
pub const TOMBSTONES_IN_A_BATCH_MAX: usize = 2_000;

/// Group configuration. The comments give Kafka's names of the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSettings {
    /// `group.min.session.timeout.ms`
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`
    pub max_session_timeout_ms: i32,
    /// `group.max.size`
    pub max_size: usize,
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members after the first one joins.
    pub initial_rebalance_delay_ms: i64,
    /// `offset.metadata.max.bytes`
    pub offset_metadata_max_bytes: usize,
    /// `offsets.retention.minutes`, converted to milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`
    pub offsets_retention_check_interval_ms: i64,
    /// `group.consumer.*`: the settings of the consumer protocol.
    pub consumer: ConsumerSettings,
}
