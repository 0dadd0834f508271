//! DescribeQuorum: returns the nodes that replicate the metadata, and the progress of each (KIP-595, KIP-836).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, DirectoryId, ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// Kafka's name for the metadata log. Its only partition is 0.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The partitions, by topic. Only partition 0 of `__cluster_metadata` has a quorum.
    pub topics: Vec<TopicData>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicData {
    /// The topic's name.
    pub topic_name: String,
    /// The partitions.
    pub partitions: Vec<PartitionData>,
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionData {
    /// The partition's number.
    pub partition_index: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    #[kafka("2+")]
    pub error_message: Option<String>,
    /// The quorum of each requested partition, by topic.
    pub topics: Vec<DescribedTopic>,
    /// The addresses of the voters.
    #[kafka("2+")]
    pub nodes: Vec<Node>,
}

/// The quorums of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedTopic {
    /// The topic's name.
    pub topic_name: String,
    /// The quorums.
    pub partitions: Vec<DescribedPartition>,
}

/// The quorum of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    #[kafka("2+")]
    pub error_message: Option<String>,
    /// The leader's broker ID.
    pub leader_id: BrokerId,
    /// Raft's term.
    pub leader_epoch: i32,
    /// All entries below this offset are committed.
    pub high_watermark: i64,
    /// The voters.
    pub current_voters: Vec<ReplicaState>,
    /// Nodes without a vote that fetched recently.
    pub observers: Vec<ReplicaState>,
}

/// The progress of one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReplicaState {
    /// The node's ID.
    pub replica_id: BrokerId,
    /// The ID of the node's copy of the metadata.
    #[kafka("2+")]
    pub replica_directory_id: DirectoryId,
    /// The end of its log; -1 if the leader doesn't know it yet.
    pub log_end_offset: i64,
    /// By the leader's clock: when it sent the last message that the voter has answered, or when the observer
    /// last fetched; -1 if never.
    #[kafka("1+", default = Timestamp(-1))]
    pub last_fetch_timestamp: Timestamp,
    /// The last such time at which the node had all of the leader's entries; -1 if never.
    #[kafka("1+", default = Timestamp(-1))]
    pub last_caught_up_timestamp: Timestamp,
}

/// The addresses of a voter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Node {
    /// The broker's ID.
    pub node_id: BrokerId,
    /// The node's addresses.
    pub listeners: Vec<Listener>,
}

/// An address.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Listener {
    /// The listener's name.
    pub name: String,
    /// The host name or IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}
