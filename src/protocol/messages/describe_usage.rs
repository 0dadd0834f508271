//! DescribeUsage (Klamm's own): the sizes and the current traffic of topics on this broker.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::Offset;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only this topic, with its partitions. Nil requests all topics, without partitions.
    pub topic: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// The topics that have a replica here, in any order.
    pub topics: Vec<TopicUsage>,
    /// The IDs of clients whose fetches a quota has delayed in the last 30 seconds.
    pub throttled_clients: Vec<String>,
    /// How full the broker's disk is; -1 if that isn't known.
    pub disk_percent: i32,
}

/// The partitions of a topic that this broker leads, and what clients do with all its replicas here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicUsage {
    /// The topic's name.
    pub name: String,
    /// Number of partitions that this broker leads.
    pub leaders: u64,
    /// Size of their logs.
    pub size_bytes: u64,
    /// Number of offsets between their starts and their high watermarks.
    pub offsets: u64,
    /// Records appended per second. Like the next two, it is the mean of the last five seconds.
    pub records_in: f64,
    /// Bytes appended per second.
    pub bytes_in: f64,
    /// Bytes sent to consumers per second.
    pub bytes_out: f64,
    /// Empty unless the request names the topic.
    pub partitions: Vec<PartitionUsage>,
}

/// A partition that this broker leads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionUsage {
    /// The partition's number.
    pub partition: i32,
    /// Size of its log.
    pub size_bytes: u64,
    /// Its first offset.
    pub start: Offset,
    /// Its high watermark.
    pub end: Offset,
}
