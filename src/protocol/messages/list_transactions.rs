//! ListTransactions: returns the transactional IDs that this broker coordinates (KIP-664).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only IDs in one of these states; empty for all.
    pub state_filters: Vec<String>,
    /// Only IDs with one of these producer IDs; empty for all.
    pub producer_id_filters: Vec<i64>,
    /// Only transactions that have been running for more milliseconds than this; -1 for all IDs.
    #[kafka("1+", default = -1)]
    pub duration_filter: i64,
    /// Only IDs that match this regular expression as a whole; nil or empty for all.
    #[kafka("2+", nullable = "2+")]
    pub transactional_id_pattern: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// COORDINATOR_LOAD_IN_PROGRESS: the list may be incomplete.
    pub error_code: ErrorCode,
    /// The states in the request that don't exist.
    pub unknown_state_filters: Vec<String>,
    /// The IDs.
    pub transaction_states: Vec<TransactionState>,
}

/// A transactional ID.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TransactionState {
    /// The producer's `transactional.id`.
    pub transactional_id: String,
    /// The producer's ID.
    pub producer_id: i64,
    /// `Empty`, `Ongoing`, `PrepareCommit`, `PrepareAbort`, `CompleteCommit` or `CompleteAbort`.
    pub transaction_state: String,
}
