//! AlterPartitionReassignments: moves partitions to other brokers, or cancels a move (KIP-455).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode, Pinning};

/// Identifies this API as a type.
pub struct Api;

/// The first version of the native protocol with `pinning`.
pub const VERSION_OF_PINNING: i16 = 1;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Time limit in milliseconds.
    #[kafka(default = 60_000)]
    pub timeout_ms: i32,
    /// Whether the number of a partition's replicas may change (KIP-860).
    #[kafka("1+", default = true)]
    pub allow_replication_factor_change: bool,
    /// The partitions to move, by topic.
    pub topics: Vec<ReassignableTopic>,
    /// Optional, since version 1: 1 pins the partitions, so that the balancer leaves them alone, as Kafka's request always
    /// does. 2 releases them, and ignores `replicas`. 0 changes neither.
    #[kafka(none, default = Pinning::Pin)]
    #[serde(default, skip_serializing_if = "Pinning::keeps")]
    pub pinning: Pinning,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReassignableTopic {
    /// The topic's name.
    pub name: String,
    /// The partitions to move.
    pub partitions: Vec<ReassignablePartition>,
}

/// The new replicas of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReassignablePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// The brokers of the new replicas, the preferred leader first. Nil cancels the move in progress.
    pub replicas: Option<Vec<BrokerId>>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// As in the request.
    #[kafka("1+", default = true)]
    pub allow_replication_factor_change: bool,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The results, by topic.
    pub responses: Vec<ReassignableTopicResponse>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReassignableTopicResponse {
    /// The topic's name.
    pub name: String,
    /// The results.
    pub partitions: Vec<ReassignablePartitionResponse>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReassignablePartitionResponse {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
