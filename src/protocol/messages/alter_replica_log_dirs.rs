//! AlterReplicaLogDirs: moves replicas to another data directory of the same broker (KIP-113).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The target directories.
    pub dirs: Vec<AlterReplicaLogDir>,
}

/// The replicas to move to one directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterReplicaLogDir {
    /// The directory's absolute path.
    pub path: String,
    /// The replicas, by topic.
    pub topics: Vec<AlterReplicaLogDirTopic>,
}

/// The replicas of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterReplicaLogDirTopic {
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
    pub results: Vec<AlterReplicaLogDirTopicResult>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterReplicaLogDirTopicResult {
    /// The topic's name.
    pub topic_name: String,
    /// The results.
    pub partitions: Vec<AlterReplicaLogDirPartitionResult>,
}

/// The result for one replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterReplicaLogDirPartitionResult {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}
