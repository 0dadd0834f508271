//! GetTelemetrySubscriptions: which of its metrics a client shall send, and how often (KIP-714).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;
use uuid::Uuid;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Zero until the client has been given one.
    pub client_instance_id: Uuid,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The client's ID for its lifetime, on all brokers.
    pub client_instance_id: Uuid,
    /// Changes with the metrics and the interval.
    pub subscription_id: i32,
    /// The codecs, by preference.
    pub accepted_compression_types: Vec<i8>,
    /// Time between pushes. Without metrics: until the client asks again.
    pub push_interval_ms: i32,
    /// The limit for one push, also after decompression.
    pub telemetry_max_bytes: i32,
    /// Always false: counters are sent as totals.
    pub delta_temporality: bool,
    /// Prefixes of names, or `*` for all.
    pub requested_metrics: Vec<String>,
}
