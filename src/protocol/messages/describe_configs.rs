//! DescribeConfigs: returns the settings of topics and brokers, and the source of each value.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `resource_type` of a topic.
pub const RESOURCE_TOPIC: i8 = 2;
/// `resource_type` of a broker.
pub const RESOURCE_BROKER: i8 = 4;

/// The source of a setting's value, with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigSource {
    /// Set for the topic.
    DynamicTopicConfig = 1,
    /// Set for the broker while it runs.
    DynamicBrokerConfig = 2,
    /// Set for all brokers while they run.
    DynamicDefaultBrokerConfig = 3,
    /// From the broker's config file.
    StaticBrokerConfig = 4,
    /// Klamm's default.
    DefaultConfig = 5,
    /// A log level of the broker.
    DynamicBrokerLoggerConfig = 6,
}

/// The source of a setting that is set for its group. It isn't in [`ConfigSource`], which programs may match exhaustively.
pub const SOURCE_DYNAMIC_GROUP_CONFIG: i8 = 8;
/// The same for a subscription to client metrics.
pub const SOURCE_DYNAMIC_CLIENT_METRICS_CONFIG: i8 = 7;

/// The type of a setting, with Kafka's numbers.
#[allow(missing_docs)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigType {
    Unknown = 0,
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    Double = 6,
    List = 7,
}

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The topics and brokers.
    pub resources: Vec<DescribeConfigsResource>,
    /// Include the values that the effective one overrides.
    #[kafka("1+")]
    pub include_synonyms: bool,
    /// Include a description of each setting.
    #[kafka("3+")]
    pub include_documentation: bool,
}

/// A topic or broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeConfigsResource {
    /// 2: topic; 4: broker.
    pub resource_type: i8,
    /// The topic's name or the broker's ID.
    pub resource_name: String,
    /// The requested settings. Nil or an empty array requests all.
    pub configuration_keys: Option<Vec<String>>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each resource, in the order of the request.
    pub results: Vec<DescribeConfigsResult>,
}

/// The settings of one resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeConfigsResult {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// As in the request.
    pub resource_type: i8,
    /// The topic's name or the broker's ID.
    pub resource_name: String,
    /// The settings.
    pub configs: Vec<DescribeConfigsResourceResult>,
}

/// A setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeConfigsResourceResult {
    /// The setting's name.
    pub name: String,
    /// The value, as text.
    pub value: Option<String>,
    /// Whether the setting can't be changed.
    pub read_only: bool,
    /// See [`ConfigSource`].
    pub config_source: i8,
    /// Whether the value is secret, and therefore nil.
    pub is_sensitive: bool,
    /// All values of the setting, the effective one first.
    pub synonyms: Vec<DescribeConfigsSynonym>,
    /// See [`ConfigType`].
    #[kafka("3+")]
    pub config_type: i8,
    /// A description of the setting.
    #[kafka("3+")]
    pub documentation: Option<String>,
}

/// A value of a setting at one level.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeConfigsSynonym {
    /// The setting's name at that level.
    pub name: String,
    /// The value, as text.
    pub value: Option<String>,
    /// See [`ConfigSource`].
    pub source: i8,
}
