//! PushTelemetry: a client sends its metrics (KIP-714).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use klamm_model::ErrorCode;
use uuid::Uuid;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// From GetTelemetrySubscriptions.
    pub client_instance_id: Uuid,
    /// From GetTelemetrySubscriptions.
    pub subscription_id: i32,
    /// Whether this is the client's last push.
    pub terminating: bool,
    /// The codec of the metrics.
    pub compression_type: i8,
    /// OpenTelemetry's `MetricsData`, in Protobuf.
    pub metrics: Opaque,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// UNKNOWN_SUBSCRIPTION_ID: the client has to ask for its subscription again.
    pub error_code: ErrorCode,
}
