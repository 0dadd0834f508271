//! InitProducerId: returns an ID and an epoch for an idempotent or a transactional producer (KIP-98).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Nil for an idempotent producer. Otherwise the request goes to this ID's coordinator, and fences its earlier
    /// producers.
    pub transactional_id: Option<String>,
    /// After this time an open transaction is aborted.
    pub transaction_timeout_ms: i32,
    /// The producer's current ID, if it requests only a new epoch; else -1 (KIP-360).
    #[kafka("3+", default = -1)]
    pub producer_id: i64,
    /// The producer's epoch.
    #[kafka("3+", default = -1)]
    pub producer_epoch: i16,
    /// Optional: when this connection is closed, abort the open transaction and let the transactional ID expire.
    #[kafka(none)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_with_connection: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The producer's ID.
    #[kafka(default = -1)]
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
}
