//! Metadata: returns the brokers, and the partitions of topics with their leaders.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The requested topics. Nil requests all, an empty list none.
    #[kafka("0+", nullable = "1+")]
    pub topics: Option<Vec<MetadataRequestTopic>>,
    /// Create missing topics, if the broker's config allows that.
    #[kafka("4+", default = true)]
    pub allow_auto_topic_creation: bool,
    /// Include the operations that the client may perform on the cluster.
    #[serde(skip)]
    #[kafka("8-10")]
    pub include_cluster_authorized_operations: bool,
    /// Include the operations that the client may perform on each topic.
    #[kafka("8+")]
    pub include_topic_authorized_operations: bool,
}

impl Adapt for Request {
    /// In version 0 an empty list requests all topics.
    fn upgrade(&mut self, version: i16) {
        if version == 0 {
            self.topics = self.topics.take().filter(|topics| !topics.is_empty());
        }
    }
}

/// A topic, by name or by ID.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MetadataRequestTopic {
    /// If it is given, the name is ignored.
    #[kafka("10+")]
    pub topic_id: TopicId,
    /// The topic's name.
    #[kafka("0+", nullable = "10+")]
    pub name: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("3+")]
    pub throttle_time_ms: i32,
    /// The active brokers.
    pub brokers: Vec<MetadataResponseBroker>,
    /// The cluster's ID.
    #[kafka("2+")]
    pub cluster_id: String,
    /// The active controller's broker ID.
    #[kafka("1+")]
    pub controller_id: BrokerId,
    /// The topics.
    pub topics: Vec<MetadataResponseTopic>,
    /// Bits of Kafka's `AclOperation`; the smallest i32 unless requested.
    #[serde(skip)]
    #[kafka("8-10", default = i32::MIN)]
    pub cluster_authorized_operations: i32,
    /// 0 if there is no error.
    #[kafka("13+")]
    pub error_code: ErrorCode,
}

/// A broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MetadataResponseBroker {
    /// The broker's ID.
    pub node_id: BrokerId,
    /// The host name or IP address.
    pub host: String,
    /// The TCP port.
    pub port: i32,
    /// The broker's rack, if one is configured.
    #[kafka("1+")]
    pub rack: Option<String>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MetadataResponseTopic {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// Nil if the topic was requested by an unknown ID.
    #[kafka("0+", nullable = "12+")]
    pub name: Option<String>,
    /// The topic's ID.
    #[kafka("10+")]
    pub topic_id: TopicId,
    /// Whether the topic belongs to the broker, like `__consumer_offsets`.
    #[kafka("1+")]
    pub is_internal: bool,
    /// The topic's partitions.
    pub partitions: Vec<MetadataResponsePartition>,
    /// Bits of Kafka's `AclOperation`; the smallest i32 unless requested.
    #[kafka("8+", default = i32::MIN)]
    pub topic_authorized_operations: i32,
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MetadataResponsePartition {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The partition's number.
    pub partition_index: i32,
    /// The leader's broker ID; -1 without a leader.
    pub leader_id: BrokerId,
    /// The partition's leader epoch.
    #[kafka("7+", default = LeaderEpoch::NONE)]
    pub leader_epoch: LeaderEpoch,
    /// The brokers of all replicas, the preferred leader first.
    pub replica_nodes: Vec<BrokerId>,
    /// The brokers of the in-sync replicas.
    pub isr_nodes: Vec<BrokerId>,
    /// The brokers of offline replicas.
    #[kafka("5+")]
    pub offline_replicas: Vec<BrokerId>,
}
