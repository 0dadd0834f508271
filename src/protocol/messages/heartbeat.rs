//! Heartbeat: keeps a member in its group. The response says whether the group is rebalancing.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// The group's generation, which increases with each rebalance.
    pub generation_id: i32,
    /// The member's ID.
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("3+", nullable = "3+")]
    pub group_instance_id: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// REBALANCE_IN_PROGRESS: join again.
    pub error_code: ErrorCode,
}
