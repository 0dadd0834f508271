//! CreateTopics: creates topics.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The topics to create.
    pub topics: Vec<CreatableTopic>,
    /// Time limit in milliseconds.
    pub timeout_ms: i32,
    /// Check the request without creating topics.
    #[kafka("1+")]
    pub validate_only: bool,
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatableTopic {
    /// The topic's name.
    pub name: String,
    /// The number of partitions; -1: the broker's default, `num.partitions`.
    #[kafka(default = -1)]
    pub num_partitions: i32,
    /// The number of replicas; -1: the broker's default, `default.replication.factor`.
    #[kafka(default = -1)]
    pub replication_factor: i16,
    /// The brokers of each partition's replicas. If empty, the controller chooses them. With assignments,
    /// `num_partitions` and `replication_factor` must be -1.
    pub assignments: Vec<CreatableReplicaAssignment>,
    /// Settings that differ from the broker's defaults.
    pub configs: Vec<CreatableTopicConfig>,
}

/// The replicas of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatableReplicaAssignment {
    /// The partition's number.
    pub partition_index: i32,
    /// The brokers of the replicas, the preferred leader first.
    pub broker_ids: Vec<BrokerId>,
}

/// A setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatableTopicConfig {
    /// The setting's name.
    pub name: String,
    /// The value, as text.
    pub value: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("2+")]
    pub throttle_time_ms: i32,
    /// One for each topic.
    pub topics: Vec<CreatableTopicResult>,
}

/// The result for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatableTopicResult {
    /// The topic's name.
    pub name: String,
    /// The topic's ID.
    #[kafka("7+")]
    pub topic_id: TopicId,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    #[kafka("1+")]
    pub error_message: Option<String>,
    /// The number of partitions.
    #[kafka("5+", default = -1)]
    pub num_partitions: i32,
    /// The number of replicas of each partition.
    #[kafka("5+", default = -1)]
    pub replication_factor: i16,
    /// All settings of the topic.
    #[kafka("5+")]
    pub configs: Vec<CreatableTopicConfigs>,
    /// Why the settings and the two numbers are missing.
    #[serde(skip)]
    #[kafka("5+", tag = 0)]
    pub topic_config_error_code: ErrorCode,
}

/// A setting of the new topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CreatableTopicConfigs {
    /// The setting's name.
    pub name: String,
    /// The value, as text.
    pub value: Option<String>,
    /// Whether the setting can't be changed.
    pub read_only: bool,
    /// See [`super::describe_configs::ConfigSource`].
    pub config_source: i8,
    /// Whether the value is secret, and therefore nil.
    pub is_sensitive: bool,
}
