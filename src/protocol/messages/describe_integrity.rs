//! DescribeIntegrity (Klamm's own): what scrubbing, verification and readers have found in this broker's logs.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode};

/// A replica's files are damaged. It is repaired as soon as another replica can help.
pub const DAMAGED: &str = "damaged";
/// Replicas have intact files, but different committed records.
pub const DIVERGED: &str = "diverged";
/// A replica couldn't be checked.
pub const UNCHECKED: &str = "unchecked";
/// The active controller can't elect a leader without the risk of losing records.
pub const LEADERLESS: &str = "leaderless";
/// A replica of a tiered topic is on a broker that doesn't have the cluster's bucket.
pub const NO_BUCKET: &str = "no-bucket";
/// A broker is much slower than its peers, and has handed over its partitions. This finding is about no partition.
pub const SLOW: &str = "slow";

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
    /// When the broker last finished scrubbing all logs; -1 if it hasn't since its start.
    pub scrubbed_at_ms: i64,
    /// Number of damaged ranges that it has copied from other replicas since its start.
    pub repaired_ranges: u64,
    /// What is wrong now; at most 1,000 logs, and as many partitions without a leader or without the bucket.
    pub findings: Vec<Finding>,
}

/// Something that is wrong with a replica or a broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Finding {
    /// The partition's topic; empty for `slow`.
    pub topic: String,
    /// The partition's number; -1 for `slow`.
    pub partition: i32,
    /// The replica's broker; -1 for `leaderless`.
    pub broker_id: BrokerId,
    /// `damaged`, `diverged`, `unchecked`, `leaderless`, `no-bucket` or `slow`.
    pub kind: String,
    /// The place or the reason.
    pub text: String,
}
