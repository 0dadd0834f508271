//! DescribeTraces (Klamm's own): where sampled Produce requests to this broker have spent their time.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The slowest of the last five to ten minutes, the slowest first.
    pub slowest: Vec<Trace>,
    /// The most recent ones, the newest first.
    pub latest: Vec<Trace>,
}

/// A request, followed through the partition that answered last.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Trace {
    /// When it was answered.
    pub time: Timestamp,
    /// The client's ID.
    pub client_id: String,
    /// As `<topic>-<partition>`.
    pub partition: String,
    /// Number of batches in the request.
    pub batches: u64,
    /// The result of that partition.
    pub error_code: ErrorCode,
    /// From its arrival to its response, in microseconds.
    pub total_us: u64,
    /// In the order of their starts.
    pub spans: Vec<Span>,
}

/// A stage of a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Span {
    /// `check`, `mailbox`, `append`, `sync`, `follower <id>` or `response`.
    pub stage: String,
    /// Microseconds after the request's arrival.
    pub start_us: u64,
    /// Likewise.
    pub end_us: u64,
}
