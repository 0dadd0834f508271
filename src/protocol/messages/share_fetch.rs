//! ShareFetch: acquires records for a member of a share group, and acknowledges earlier ones (KIP-932).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::consumer_group_heartbeat::TopicPartitions;
use super::leader::{LeaderIdAndEpoch, NodeEndpoint};
use super::share_acknowledge::AcknowledgeTopic;
use crate::Records;
use klamm_model::{ErrorCode, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The `share_session_epoch` that opens a session.
pub const OPEN_EPOCH: i32 = 0;
/// The `share_session_epoch` that closes it.
pub const CLOSE_EPOCH: i32 = -1;
/// The `share_acquire_mode` that never exceeds `max_records`.
pub const RECORD_LIMIT: i8 = 1;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: Option<String>,
    /// The member's ID.
    pub member_id: Option<String>,
    /// 0 opens a session; later as in ShareAcknowledge.
    pub share_session_epoch: i32,
    /// How long to wait for records.
    pub max_wait_ms: i32,
    /// Ignored: records are returned as soon as they are locked.
    pub min_bytes: i32,
    /// The size of all records. The first batch may be larger.
    #[kafka(default = i32::MAX)]
    pub max_bytes: i32,
    /// The number of records to acquire.
    pub max_records: i32,
    /// Ignored.
    pub batch_size: i32,
    /// 0 rounds `max_records` up to whole batches, and 1 doesn't (KIP-1206).
    #[kafka("2+")]
    pub share_acquire_mode: i8,
    /// Whether the request renews locks. Then its limits must be 0.
    #[kafka("2+")]
    pub is_renew_ack: bool,
    /// Partitions to add to the session, with acknowledgements as in ShareAcknowledge.
    pub topics: Vec<AcknowledgeTopic>,
    /// Partitions to remove from it, listed as in ConsumerGroupHeartbeat.
    pub forgotten_topics_data: Vec<TopicPartitions>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// How long a lock lasts, in milliseconds.
    pub acquisition_lock_timeout_ms: i32,
    /// The results, by topic.
    pub responses: Vec<TopicResponse>,
    /// The addresses of the leaders named above (KIP-951).
    pub node_endpoints: Vec<NodeEndpoint>,
}

/// The results of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicResponse {
    /// The topic's ID.
    pub topic_id: TopicId,
    /// Its partitions.
    pub partitions: Vec<PartitionData>,
}

/// The results of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionData {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// 0 if the acknowledgements are committed.
    pub acknowledge_error_code: ErrorCode,
    /// Why they aren't.
    pub acknowledge_error_message: Option<String>,
    /// The partition's leader, with NOT_LEADER_OR_FOLLOWER.
    pub current_leader: LeaderIdAndEpoch,
    /// Whole batches, which may also have records that weren't acquired.
    pub records: Records,
    /// The records that are now locked for the member.
    pub acquired_records: Vec<AcquiredRecords>,
}

/// Consecutive records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AcquiredRecords {
    /// The offset of the first.
    pub first_offset: Offset,
    /// The offset of the last.
    pub last_offset: Offset,
    /// 1 for their first delivery.
    pub delivery_count: i16,
}
