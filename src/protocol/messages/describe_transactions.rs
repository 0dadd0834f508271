//! DescribeTransactions: returns the state of transactional IDs that this broker coordinates (KIP-664).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The IDs to describe.
    pub transactional_ids: Vec<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each distinct ID, in the order of the request.
    pub transaction_states: Vec<TransactionState>,
}

/// The state of one transactional ID.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TransactionState {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The producer's `transactional.id`.
    pub transactional_id: String,
    /// `Empty`, `Ongoing`, `PrepareCommit`, `PrepareAbort`, `CompleteCommit` or `CompleteAbort`.
    pub transaction_state: String,
    /// After this time an open transaction is aborted.
    pub transaction_timeout_ms: i32,
    /// When the latest transaction began; -1 if there is none.
    pub transaction_start_time_ms: Timestamp,
    /// The producer's ID.
    pub producer_id: i64,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// The partitions of a running transaction, by topic.
    pub topics: Vec<TopicData>,
    /// Whether the latest transaction was aborted because of its timeout.
    #[kafka(none)]
    pub timed_out: bool,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicData {
    /// The topic's name.
    pub topic: String,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}
