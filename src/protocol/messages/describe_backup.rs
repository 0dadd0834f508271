//! DescribeBackup (Klamm's own): the latest restore point, and what delays the next one. Only the active controller knows most of it.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Offset, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Whether the response has `topics`.
    pub lists_topics: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Whether this broker makes backups, and all brokers support restore points.
    pub takes_points: bool,
    /// Whether all brokers support CheckBackup.
    pub checks_objects: bool,
    /// Whether this broker is the active controller.
    pub is_controller: bool,
    /// The time of the latest point; -1 if there is none, or it has to be replaced.
    pub point_time: Timestamp,
    /// Whether that point has all current topics and settings.
    pub has_settings: bool,
    /// Whether this broker remembers a StartBackup.
    pub is_requested: bool,
    /// Whether it has completed a point that began after the last StartBackup.
    pub is_served: bool,
    /// What the next point is waiting for.
    pub delay: Option<String>,
    /// All current topics. Empty if the broker hasn't read the latest point.
    pub topics: Vec<TopicInPoint>,
    /// The partitions of this broker whose restore has stopped at a damaged object, each with the error.
    pub stopped_restores: Vec<String>,
}

/// What the latest point has of a topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicInPoint {
    /// Its name.
    pub name: String,
    /// For each partition, the first offset whose record a restore may lack.
    pub ends: Vec<Offset>,
}
