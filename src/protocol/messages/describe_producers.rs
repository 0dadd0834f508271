//! DescribeProducers: returns the producers that partitions remember, and their open transactions (KIP-664).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Offset, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The partitions, by topic. The broker must have a replica of each.
    pub topics: Vec<TopicRequest>,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicRequest {
    /// The topic's name.
    pub name: String,
    /// The partitions' numbers.
    pub partition_indexes: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// The results, by topic.
    pub topics: Vec<TopicResponse>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicResponse {
    /// The topic's name.
    pub name: String,
    /// The results.
    pub partitions: Vec<PartitionResponse>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionResponse {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// In the order of their IDs.
    pub active_producers: Vec<ProducerState>,
}

/// A producer that has written to the partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ProducerState {
    /// The producer's ID.
    pub producer_id: i64,
    /// The epoch of its last batch or marker.
    pub producer_epoch: i32,
    /// The sequence of its last record in this epoch, or -1.
    #[kafka(default = -1)]
    pub last_sequence: i32,
    /// When its last batch or marker was written.
    #[kafka(default = Timestamp::NONE)]
    pub last_timestamp: Timestamp,
    /// The coordinator's epoch in its last marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction, or -1.
    #[kafka(default = Offset::NONE)]
    pub current_txn_start_offset: Offset,
}
