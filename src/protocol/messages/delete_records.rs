//! DeleteRecords: deletes the records of partitions up to an offset.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Offset};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The partitions, by topic.
    pub topics: Vec<DeleteRecordsTopic>,
    /// Time limit in milliseconds.
    pub timeout_ms: i32,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteRecordsTopic {
    /// The topic's name.
    pub name: String,
    /// The partitions.
    pub partitions: Vec<DeleteRecordsPartition>,
}

/// The new start of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteRecordsPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// Records below this offset are deleted; -1 is the high watermark.
    pub offset: Offset,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// The results, by topic.
    pub topics: Vec<DeleteRecordsTopicResult>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteRecordsTopicResult {
    /// The topic's name.
    pub name: String,
    /// The results.
    pub partitions: Vec<DeleteRecordsPartitionResult>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteRecordsPartitionResult {
    /// The partition's number.
    pub partition_index: i32,
    /// The new log start offset.
    #[kafka(default = Offset::NONE)]
    pub low_watermark: Offset,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}
