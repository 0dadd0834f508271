//! EndTxn: commits or aborts a transaction. The response is sent when the outcome is durable, and the markers follow.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The producer's `transactional.id`.
    pub transactional_id: String,
    /// The producer's ID.
    pub producer_id: i64,
    /// The transaction's epoch, even if the request is a retry.
    pub producer_epoch: i16,
    /// Whether to commit. Otherwise the transaction is aborted.
    pub committed: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The producer ID for the next transaction (KIP-890).
    #[kafka("5+", default = -1)]
    pub producer_id: i64,
    /// The epoch for the next transaction, whose sequences begin at 0.
    #[kafka("5+", default = -1)]
    pub producer_epoch: i16,
}
