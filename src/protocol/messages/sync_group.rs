//! SyncGroup: returns a member's assignment in this generation. The response comes when the leader's
//! assignments are committed.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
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
    /// If given, it must match the group's.
    #[kafka("5+", nullable = "5+")]
    pub protocol_type: Option<String>,
    /// If given, it must match the group's.
    #[kafka("5+", nullable = "5+")]
    pub protocol_name: Option<String>,
    /// Sent by the leader only. Members that aren't in it get no partitions.
    pub assignments: Vec<SyncGroupRequestAssignment>,
}

/// The assignment of one member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct SyncGroupRequestAssignment {
    /// The member's ID.
    pub member_id: String,
    /// The partitions that the member is assigned, in the client's encoding.
    pub assignment: Opaque,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The kind of group, such as `consumer`.
    #[kafka("5+", nullable = "5+")]
    pub protocol_type: Option<String>,
    /// The assignor that all members support.
    #[kafka("5+", nullable = "5+")]
    pub protocol_name: Option<String>,
    /// The partitions that the member is assigned, in the client's encoding.
    pub assignment: Opaque,
}
