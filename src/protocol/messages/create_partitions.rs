//! CreatePartitions: adds partitions to topics.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The topics to extend.
    pub topics: Vec<CreatePartitionsTopic>,
    /// Time limit in milliseconds.
    pub timeout_ms: i32,
    /// Check the request without making a change.
    pub validate_only: bool,
}

/// A topic to extend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatePartitionsTopic {
    /// The topic's name.
    pub name: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The brokers of the new partitions' replicas. If nil, the controller chooses them.
    pub assignments: Option<Vec<CreatePartitionsAssignment>>,
}

/// The replicas of one new partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatePartitionsAssignment {
    /// The brokers of the replicas, the preferred leader first.
    pub broker_ids: Vec<BrokerId>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each topic.
    pub results: Vec<CreatePartitionsTopicResult>,
}

/// The result for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatePartitionsTopicResult {
    /// The topic's name.
    pub name: String,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
