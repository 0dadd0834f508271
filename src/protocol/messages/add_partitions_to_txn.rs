//! AddPartitionsToTxn: adds partitions to a transaction before the producer writes to them (KIP-98). Klamm's own clients
//! don't need it, since their Produce requests do that.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The producer's `transactional.id`.
    pub transactional_id: String,
    /// The producer's ID.
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The partitions, by topic. Either all are added, or none.
    pub topics: Vec<AddPartitionsToTxnTopic>,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AddPartitionsToTxnTopic {
    /// The topic's name.
    pub name: String,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// The results, by topic.
    pub results: Vec<AddPartitionsToTxnTopicResult>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AddPartitionsToTxnTopicResult {
    /// The topic's name.
    pub name: String,
    /// One for each partition.
    pub results: Vec<AddPartitionsToTxnPartitionResult>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AddPartitionsToTxnPartitionResult {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}
