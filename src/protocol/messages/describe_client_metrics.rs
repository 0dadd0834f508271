//! DescribeClientMetrics: the clients that have sent their metrics to this broker.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The client whose values to return; empty for none.
    pub instance_id: String,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Ordered by instance ID.
    pub clients: Vec<ClientReport>,
}

/// A client's last push.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ClientReport {
    /// The ID that a broker has given it.
    pub instance_id: String,
    /// Who it has authenticated as.
    pub principal: String,
    /// The client's ID.
    pub client_id: String,
    /// The name and version of its library.
    pub software: String,
    /// When the push arrived.
    pub time: Timestamp,
    /// How many of its values exceeded the broker's limits.
    pub dropped: u64,
    /// Ordered by name and labels.
    pub values: Vec<MetricValue>,
}

/// One value of a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MetricValue {
    /// As in `/metrics`.
    pub name: String,
    /// Ordered by name.
    pub labels: Vec<Label>,
    /// A finite number.
    pub value: f64,
}

/// Distinguishes the values of a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Label {
    /// Letters, digits and underscores.
    pub name: String,
    /// Any text.
    pub value: String,
}
