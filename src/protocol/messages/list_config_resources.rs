//! ListConfigResources: returns the topics, brokers and other resources that can have settings (KIP-1142).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `resource_type` of a broker's loggers.
pub const RESOURCE_BROKER_LOGGER: i8 = 8;
/// `resource_type` of a subscription to clients' metrics.
pub const RESOURCE_CLIENT_METRICS: i8 = 16;
/// `resource_type` of a group.
pub const RESOURCE_GROUP: i8 = 32;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// As in DescribeConfigs. An empty list requests all.
    #[kafka("1+")]
    pub resource_types: Vec<i8>,
}

impl Adapt for Request {
    /// Version 0 was only for client metrics.
    fn upgrade(&mut self, version: i16) {
        if version == 0 {
            self.resource_types = vec![RESOURCE_CLIENT_METRICS];
        }
    }
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The resources.
    pub config_resources: Vec<ConfigResource>,
}

/// A resource that can have settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ConfigResource {
    /// The resource's name.
    pub resource_name: String,
    /// As in the request.
    #[kafka("1+", default = RESOURCE_CLIENT_METRICS)]
    pub resource_type: i8,
}
