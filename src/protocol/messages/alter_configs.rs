//! AlterConfigs: replaces all settings of a topic. It exists for older clients: IncrementalAlterConfigs
//! is better, since it keeps the other settings.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The topics to change.
    pub resources: Vec<AlterConfigsResource>,
    /// Check the request without making a change.
    pub validate_only: bool,
}

/// The new settings of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterConfigsResource {
    /// See [`super::describe_configs::RESOURCE_TOPIC`].
    pub resource_type: i8,
    /// The topic's name or the broker's ID.
    pub resource_name: String,
    /// The new settings. All others return to their defaults.
    pub configs: Vec<AlterableConfig>,
}

/// A setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterableConfig {
    /// The setting's name.
    pub name: String,
    /// The value, as text.
    pub value: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each resource, in the order of the request.
    pub responses: Vec<AlterConfigsResourceResponse>,
}

/// The result for one resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterConfigsResourceResponse {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// See DescribeConfigs.
    pub resource_type: i8,
    /// The topic's name or the broker's ID.
    pub resource_name: String,
}
