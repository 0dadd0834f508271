//! InjectFault (Klamm's own, only in builds for chaos tests): makes an actor fail, fills the disk or sets the clock.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The actor's kind as in DescribeActors, `disk` or `clock`.
    pub kind: String,
    /// The actor's name; empty for the disk and the clock.
    pub name: String,
    /// `stop`, `panic` or `stall`; for the disk `fill`, `free` or `slow`; for the clock `set`.
    pub fault: String,
    /// For `stall` and `slow` the time in milliseconds, for `fill` the bytes that still fit, for `set` the milliseconds ahead.
    pub amount: i64,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
