//! OffsetForLeaderEpoch: returns the end of a leader epoch in the log. A consumer uses it to detect that records it has
//! read were truncated (KIP-320).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// A follower's id; -2 for a consumer.
    #[serde(skip)]
    #[kafka("3+", default = BrokerId(-2))]
    pub replica_id: BrokerId,
    /// The partitions, by topic.
    pub topics: Vec<OffsetForLeaderTopic>,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetForLeaderTopic {
    /// The topic's name.
    pub topic: String,
    /// The partitions.
    pub partitions: Vec<OffsetForLeaderPartition>,
}

/// A query for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetForLeaderPartition {
    /// The partition's number.
    pub partition: i32,
    /// The leader epoch that the client knows, or -1. If the partition has another one, the result is an
    /// error.
    #[kafka("2+", default = LeaderEpoch::NONE)]
    pub current_leader_epoch: LeaderEpoch,
    /// The epoch whose end is requested.
    pub leader_epoch: LeaderEpoch,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("2+")]
    pub throttle_time_ms: i32,
    /// The ends, by topic.
    pub topics: Vec<OffsetForLeaderTopicResult>,
}

/// The ends of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetForLeaderTopicResult {
    /// The topic's name.
    pub topic: String,
    /// The ends.
    pub partitions: Vec<EpochEndOffset>,
}

/// The end of the epoch in one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EpochEndOffset {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The partition's number.
    pub partition: i32,
    /// The requested epoch, or the largest one in the log below it; -1 if there is none.
    #[kafka("1+", default = LeaderEpoch::NONE)]
    pub leader_epoch: LeaderEpoch,
    /// The offset after its last record, or -1.
    #[kafka(default = Offset::NONE)]
    pub end_offset: Offset,
}
