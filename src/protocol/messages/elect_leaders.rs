//! ElectLeaders: elects the preferred leaders of partitions, or an out-of-sync leader for those without one
//! (KIP-460).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `election_type`: elect the first replica, if it is in sync.
pub const ELECTION_PREFERRED: i8 = 0;
/// `election_type`: for a partition without a leader, elect a replica that may lack committed records.
pub const ELECTION_UNCLEAN: i8 = 1;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// 0: elect the preferred replica. 1: for a partition without a leader, elect a replica that may lack
    /// committed records; these are lost.
    #[kafka("1+")]
    pub election_type: i8,
    /// The partitions, by topic. Nil requests all that need an election.
    pub topic_partitions: Option<Vec<TopicPartitions>>,
    /// Time limit in milliseconds.
    #[kafka(default = 60_000)]
    pub timeout_ms: i32,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicPartitions {
    /// The topic's name.
    pub topic: String,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    #[kafka("1+")]
    pub error_code: ErrorCode,
    /// The results, by topic. If all partitions were requested, those that needed no election are omitted.
    pub replica_election_results: Vec<ReplicaElectionResult>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReplicaElectionResult {
    /// The topic's name.
    pub topic: String,
    /// The results.
    pub partition_result: Vec<PartitionResult>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionResult {
    /// The partition's number.
    pub partition_id: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
