//! IncrementalAlterConfigs: changes individual settings of topics, brokers and groups, and log levels (KIP-339).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The type of a change, with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum AlterConfigOp {
    /// Replaces the value.
    Set = 0,
    /// Returns to the default.
    Delete = 1,
    /// Adds elements to a list.
    Append = 2,
    /// Removes elements from a list.
    Subtract = 3,
}

impl AlterConfigOp {
    /// The operation with this number, if there is one.
    pub fn from_code(code: i8) -> Option<AlterConfigOp> {
        use AlterConfigOp::{Append, Delete, Set, Subtract};
        [Set, Delete, Append, Subtract]
            .into_iter()
            .find(|op| *op as i8 == code)
    }
}

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The topics and brokers to change.
    pub resources: Vec<AlterConfigsResource>,
    /// Check the request without making a change.
    pub validate_only: bool,
}

/// The changes to one topic or broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterConfigsResource {
    /// See [`super::describe_configs::RESOURCE_TOPIC`].
    pub resource_type: i8,
    /// The topic's name or the broker's ID.
    pub resource_name: String,
    /// The changes.
    pub configs: Vec<AlterableConfig>,
}

/// A change to one setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AlterableConfig {
    /// The setting's name.
    pub name: String,
    /// See [`AlterConfigOp`].
    pub config_operation: i8,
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
