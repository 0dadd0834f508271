//! DescribeGroupHistory (Klamm's own): a group's lag in the last hour, as its coordinator has seen it.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// How far to look back.
    pub seconds: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The oldest first, usually five seconds apart. A coordinator has them for the 200 groups that lag most.
    pub samples: Vec<LagSample>,
    /// The partitions that had a lag in the last sample, sorted by topic and number.
    pub lagging: Vec<LaggingPartition>,
}

/// The sums over the partitions in which the group has committed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct LagSample {
    /// When it was taken.
    pub time: Timestamp,
    /// Number of offsets after the committed ones.
    pub lag: u64,
    /// How long the oldest of them has been in its log, as far as the samples tell.
    pub behind_ms: u64,
    /// Offsets written per second since the previous sample.
    pub produced: f64,
    /// Offsets committed per second since the previous sample.
    pub consumed: f64,
    /// Whether the group was rebalancing, or had other members than in the previous sample.
    pub has_rebalanced: bool,
}

/// A partition in which the group is behind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct LaggingPartition {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// For how long it has had a lag while its committed offset has stayed the same.
    pub stalled_ms: u64,
    /// Offsets written per second since the previous sample.
    pub produced: f64,
}
