//! ShareGroupHeartbeat: joins a share group, stays in it or leaves it (KIP-932).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::consumer_group_heartbeat::Assignment;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// Chosen by the member, for its lifetime.
    pub member_id: String,
    /// 0: join; -1: leave; otherwise that of the last response.
    pub member_epoch: i32,
    /// The client's rack, if one is configured.
    pub rack_id: Option<String>,
    /// The member's topics; null if they haven't changed.
    pub subscribed_topic_names: Option<Vec<String>>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The member's ID.
    pub member_id: Option<String>,
    /// The member's new epoch.
    pub member_epoch: i32,
    /// Time until the next heartbeat, in milliseconds.
    pub heartbeat_interval_ms: i32,
    /// As in ConsumerGroupHeartbeat, but members may share a partition.
    pub assignment: Option<Assignment>,
}
