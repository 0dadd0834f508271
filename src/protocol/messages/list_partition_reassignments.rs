//! ListPartitionReassignments: returns the partitions that are moving to other brokers (KIP-455).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Time limit in milliseconds.
    #[kafka(default = 60_000)]
    pub timeout_ms: i32,
    /// The requested partitions, by topic. Nil requests all.
    pub topics: Option<Vec<ListPartitionReassignmentsTopics>>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ListPartitionReassignmentsTopics {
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
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The moves, by topic.
    pub topics: Vec<OngoingTopicReassignment>,
}

/// The moves of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OngoingTopicReassignment {
    /// The topic's name.
    pub name: String,
    /// The moves.
    pub partitions: Vec<OngoingPartitionReassignment>,
}

/// The move of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OngoingPartitionReassignment {
    /// The partition's number.
    pub partition_index: i32,
    /// The planned replicas, then those that will be removed.
    pub replicas: Vec<BrokerId>,
    /// The new replicas.
    pub adding_replicas: Vec<BrokerId>,
    /// Removed once the new replicas are in sync.
    pub removing_replicas: Vec<BrokerId>,
}
