//! TxnOffsetCommit: stores a group's offsets as a part of a transaction. They take effect only if it commits.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, LeaderEpoch, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The producer's transactional ID.
    pub transactional_id: String,
    /// The group's ID.
    pub group_id: String,
    /// The producer's ID.
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The group's generation or the member's epoch; -1 for a consumer that isn't a member (KIP-447).
    #[kafka("3+", default = -1)]
    pub generation_id: i32,
    /// The member's ID; empty for a consumer that isn't a member.
    #[kafka("3+")]
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("3+", nullable = "3+")]
    pub group_instance_id: Option<String>,
    /// The offsets, by topic.
    pub topics: Vec<TxnOffsetCommitRequestTopic>,
}

/// The offsets of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TxnOffsetCommitRequestTopic {
    /// The topic's name.
    #[kafka("0-5")]
    pub name: String,
    /// The topic's ID, which replaces the name (KIP-1319).
    #[kafka("6+")]
    #[serde(skip)]
    pub topic_id: TopicId,
    /// The offsets.
    pub partitions: Vec<TxnOffsetCommitRequestPartition>,
}

/// The offset of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TxnOffsetCommitRequestPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// The offset of the next record to read.
    pub committed_offset: Offset,
    /// The leader epoch of the last record that was read, or -1.
    #[kafka("2+", default = LeaderEpoch::NONE)]
    pub committed_leader_epoch: LeaderEpoch,
    /// Any text that the consumer wants to store with the offset.
    pub committed_metadata: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// The results, by topic.
    pub topics: Vec<TxnOffsetCommitResponseTopic>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TxnOffsetCommitResponseTopic {
    /// The topic's name.
    #[kafka("0-5")]
    pub name: String,
    /// The topic's ID, which replaces the name (KIP-1319).
    #[kafka("6+")]
    #[serde(skip)]
    pub topic_id: TopicId,
    /// The results.
    pub partitions: Vec<TxnOffsetCommitResponsePartition>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TxnOffsetCommitResponsePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}
