//! WriteTxnMarkers: appends markers to partitions that this broker leads. For operators who abort a hanging transaction
//! (KIP-664).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// One for each transaction.
    pub markers: Vec<WritableTxnMarker>,
}

/// The marker of one transaction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct WritableTxnMarker {
    /// The producer's ID.
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// Whether to commit. Otherwise the transaction is aborted.
    pub transaction_result: bool,
    /// The partitions, by topic.
    pub topics: Vec<WritableTxnMarkerTopic>,
    /// As DescribeProducers returns it, or 0 if that is -1.
    pub coordinator_epoch: i32,
    /// 2 if the epoch is the one after the transaction's (KIP-890), else 0.
    #[kafka("2+")]
    pub transaction_version: i8,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct WritableTxnMarkerTopic {
    /// The topic's name.
    pub name: String,
    /// The partitions' numbers.
    pub partition_indexes: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// One for each transaction.
    pub markers: Vec<WritableTxnMarkerResult>,
}

/// The results for one transaction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct WritableTxnMarkerResult {
    /// The producer's ID.
    pub producer_id: i64,
    /// The results, by topic.
    pub topics: Vec<WritableTxnMarkerTopicResult>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct WritableTxnMarkerTopicResult {
    /// The topic's name.
    pub name: String,
    /// One for each partition.
    pub partitions: Vec<WritableTxnMarkerPartitionResult>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct WritableTxnMarkerPartitionResult {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}
