//! ShareAcknowledge: accepts, releases or rejects acquired records, or renews their locks (KIP-932).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::leader::{LeaderIdAndEpoch, NodeEndpoint};
use klamm_model::{ErrorCode, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: Option<String>,
    /// The member's ID.
    pub member_id: Option<String>,
    /// One more than in the session's last request, or -1 to close it and release its records.
    pub share_session_epoch: i32,
    /// Whether the request renews locks (KIP-1222).
    #[kafka("2+")]
    pub is_renew_ack: bool,
    /// The partitions, by topic.
    pub topics: Vec<AcknowledgeTopic>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AcknowledgeTopic {
    /// The topic's ID.
    pub topic_id: TopicId,
    /// Its partitions.
    pub partitions: Vec<AcknowledgePartition>,
}

/// A partition's acknowledgements, which succeed or fail together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AcknowledgePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// In the order of their offsets.
    pub acknowledgement_batches: Vec<AcknowledgementBatch>,
}

/// Consecutive records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AcknowledgementBatch {
    /// The offset of the first.
    pub first_offset: Offset,
    /// The offset of the last.
    pub last_offset: Offset,
    /// One for all, or one for each. 0: no record; 1: accept; 2: release; 3: reject; 4: renew.
    pub acknowledge_types: Vec<i8>,
}

/// It is sent when the acknowledgements are committed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// How long a lock lasts, in milliseconds.
    #[kafka("2+")]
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

/// The result of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionData {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The partition's leader, with NOT_LEADER_OR_FOLLOWER.
    pub current_leader: LeaderIdAndEpoch,
}
