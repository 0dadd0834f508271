//! DescribeLogDirs: returns the broker's data directory, and the sizes of the logs in it.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The requested partitions, by topic. Nil requests all.
    pub topics: Option<Vec<DescribableLogDirTopic>>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribableLogDirTopic {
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
    #[kafka("3+")]
    pub error_code: ErrorCode,
    /// One element: a broker has a single data directory.
    pub results: Vec<DescribeLogDirsResult>,
}

/// A data directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeLogDirsResult {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The directory's absolute path.
    pub log_dir: String,
    /// The replicas in it, by topic.
    pub topics: Vec<DescribeLogDirsTopic>,
    /// The size of the file system, or -1.
    #[kafka("4+", default = -1)]
    pub total_bytes: i64,
    /// The free space of the file system, or -1.
    #[kafka("4+", default = -1)]
    pub usable_bytes: i64,
    /// Whether new replicas are placed elsewhere (KIP-1066). Always false, since there is no other
    /// directory.
    #[serde(skip)]
    #[kafka("5+")]
    pub is_cordoned: bool,
}

/// The replicas of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeLogDirsTopic {
    /// The topic's name.
    pub name: String,
    /// The replicas.
    pub partitions: Vec<DescribeLogDirsPartition>,
}

/// A replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeLogDirsPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// The size of its segments, in bytes.
    pub partition_size: i64,
    /// The number of records missing up to the high watermark; 0 for a leader.
    pub offset_lag: i64,
    /// Whether it is being moved here from another directory. Always false.
    pub is_future_key: bool,
}
