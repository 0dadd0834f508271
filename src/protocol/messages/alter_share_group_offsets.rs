//! AlterShareGroupOffsets: resets a share group that has no members, or creates one (KIP-932).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// The partitions, by topic.
    pub topics: Vec<RequestTopic>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RequestTopic {
    /// The topic's name.
    pub topic_name: String,
    /// Its partitions.
    pub partitions: Vec<RequestPartition>,
}

/// A partition to reset.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RequestPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// All records from here on are delivered as if for the first time.
    pub start_offset: Offset,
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
    /// The results, by topic.
    pub responses: Vec<ResponseTopic>,
}

/// The results of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ResponseTopic {
    /// The topic's name.
    pub topic_name: String,
    /// The topic's ID.
    pub topic_id: TopicId,
    /// Its partitions.
    pub partitions: Vec<ResponsePartition>,
}

/// The result of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ResponsePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
