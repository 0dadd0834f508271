//! VerifyLog (Klamm's own): reads a few megabytes of a partition from the disks of all its replicas, and compares them.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::describe_integrity::Finding;
use klamm_model::{ErrorCode, Offset};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// 0 at first, and then the last response's `next_offset`.
    pub from_offset: Offset,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Where to continue; -1 if all replicas were read to their ends.
    pub next_offset: Offset,
    /// The end of the longest log; -1 if none can be opened.
    pub end_offset: Offset,
    /// What the replicas have read together.
    pub bytes: u64,
    /// What is wrong in this part.
    pub findings: Vec<Finding>,
}
