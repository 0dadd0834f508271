//! DescribeTopicPartitions: returns topics and their partitions in pages (KIP-966).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The requested topics. An empty list requests all.
    pub topics: Vec<TopicRequest>,
    /// Maximum number of partitions in the response.
    #[kafka(default = 2000)]
    pub response_partition_limit: i32,
    /// Where to continue: the `next_cursor` of the previous response.
    pub cursor: Option<Cursor>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicRequest {
    /// The topic's name.
    pub name: String,
}

/// The first partition of the next page.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Cursor {
    /// The topic's name.
    pub topic_name: String,
    /// The partition's number.
    pub partition_index: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// Sorted by name.
    pub topics: Vec<DescribeTopicPartitionsResponseTopic>,
    /// Nil on the last page.
    pub next_cursor: Option<Cursor>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeTopicPartitionsResponseTopic {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The topic's name.
    pub name: Option<String>,
    /// The topic's ID.
    pub topic_id: TopicId,
    /// Whether the topic belongs to the broker, like `__consumer_offsets`.
    pub is_internal: bool,
    /// The topic's partitions.
    pub partitions: Vec<DescribeTopicPartitionsResponsePartition>,
    /// Bits of Kafka's `AclOperation`.
    #[kafka(default = i32::MIN)]
    pub topic_authorized_operations: i32,
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeTopicPartitionsResponsePartition {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The partition's number.
    pub partition_index: i32,
    /// The leader's broker ID; -1 without a leader.
    pub leader_id: BrokerId,
    /// The partition's leader epoch.
    #[kafka(default = LeaderEpoch::NONE)]
    pub leader_epoch: LeaderEpoch,
    /// The brokers of all replicas, the preferred leader first.
    pub replica_nodes: Vec<BrokerId>,
    /// The brokers of the in-sync replicas.
    pub isr_nodes: Vec<BrokerId>,
    /// Replicas that could become leader without data loss, although they aren't in sync.
    pub eligible_leader_replicas: Option<Vec<BrokerId>>,
    /// The last known eligible replicas, if there are none now.
    pub last_known_elr: Option<Vec<BrokerId>>,
    /// The brokers of offline replicas.
    pub offline_replicas: Vec<BrokerId>,
}
