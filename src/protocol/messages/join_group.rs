//! JoinGroup: joins a group, or takes part in its rebalance. The response comes when the members of the
//! next generation are known.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use crate::kafka::Adapt;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// First version with the error MEMBER_ID_REQUIRED, after which a client joins again with the ID that it
/// got (KIP-394).
const MEMBER_ID_REQUIRED_VERSION: i16 = 4;
/// First version with `skip_assignment` (KIP-814).
const SKIP_ASSIGNMENT_VERSION: i16 = 9;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// A member that sends no heartbeat for this long is removed.
    pub session_timeout_ms: i32,
    /// How long a rebalance waits for members to join again; -1: as `session_timeout_ms`.
    #[kafka("1+", default = -1)]
    pub rebalance_timeout_ms: i32,
    /// Empty when the client joins for the first time: the response contains its ID.
    pub member_id: String,
    /// The ID of a static member, which keeps its assignment through a restart (KIP-345).
    #[kafka("5+", nullable = "5+")]
    pub group_instance_id: Option<String>,
    /// `consumer`, `connect`, …; the same for all members.
    pub protocol_type: String,
    /// The assignors that the member supports, in order of preference.
    pub protocols: Vec<JoinGroupRequestProtocol>,
    /// Why the member joins or leaves, as human-readable text.
    #[kafka("8+", nullable = "8+")]
    pub reason: Option<String>,
    /// Whether the client is too old for MEMBER_ID_REQUIRED, and joins without that step.
    #[serde(skip)]
    #[kafka(none)]
    pub is_member_at_once: bool,
    /// Whether the client is too old for `skip_assignment`.
    #[serde(skip)]
    #[kafka(none)]
    pub assigns_always: bool,
}

impl Adapt for Request {
    fn upgrade(&mut self, version: i16) {
        self.is_member_at_once = version < MEMBER_ID_REQUIRED_VERSION;
        self.assigns_always = version < SKIP_ASSIGNMENT_VERSION;
    }
}

/// An assignor that the member supports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct JoinGroupRequestProtocol {
    /// The assignor's name.
    pub name: String,
    /// The member's subscription, in the client's encoding.
    pub metadata: Opaque,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("2+")]
    pub throttle_time_ms: i32,
    /// MEMBER_ID_REQUIRED: join again with the `member_id` of this response.
    pub error_code: ErrorCode,
    /// The group's generation, which increases with each rebalance.
    #[kafka(default = -1)]
    pub generation_id: i32,
    /// The kind of group, such as `consumer`.
    #[kafka("7+", nullable = "7+")]
    pub protocol_type: Option<String>,
    /// The assignor of this generation.
    #[kafka("0+", nullable = "7+")]
    pub protocol_name: Option<String>,
    /// The ID of the member that assigns the partitions.
    pub leader: String,
    /// The leader needn't assign: the members keep their partitions (KIP-814).
    #[kafka("9+")]
    pub skip_assignment: bool,
    /// The member's ID.
    pub member_id: String,
    /// All members, in the leader's response only.
    pub members: Vec<JoinGroupResponseMember>,
}

/// A member of the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct JoinGroupResponseMember {
    /// The member's ID.
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("5+", nullable = "5+")]
    pub group_instance_id: Option<String>,
    /// Its subscription, in the client's encoding.
    pub metadata: Opaque,
}
