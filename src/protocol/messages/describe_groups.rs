//! DescribeGroups: returns the state and the members of groups.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use crate::kafka::Adapt;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// First version in which a missing group is an error (KIP-1043).
const NOT_FOUND_VERSION: i16 = 6;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The groups' IDs.
    pub groups: Vec<String>,
    /// Include the operations that the client may perform.
    #[kafka("3+")]
    pub include_authorized_operations: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// One for each group, in the order of the request.
    pub groups: Vec<DescribedGroup>,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct DescribedGroup {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    #[kafka("6+", nullable = "6+")]
    pub error_message: Option<String>,
    /// The group's ID.
    pub group_id: String,
    /// `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Stable` or `Dead`.
    pub group_state: String,
    /// The kind of group, such as `consumer`.
    pub protocol_type: String,
    /// The group's assignor.
    pub protocol_data: String,
    /// The group's members.
    pub members: Vec<DescribedGroupMember>,
    /// Bits of Kafka's `AclOperation`; the smallest i32 unless requested.
    #[kafka("3+", default = i32::MIN)]
    pub authorized_operations: i32,
}

/// A member of the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedGroupMember {
    /// The member's ID.
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("4+", nullable = "4+")]
    pub group_instance_id: Option<String>,
    /// The name that the client sends with each request.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// Its subscription, in the client's encoding. Empty unless the group is stable.
    pub member_metadata: Opaque,
    /// The partitions that it is assigned, in the client's encoding.
    pub member_assignment: Opaque,
}

impl Adapt for DescribedGroup {
    /// Older versions report a missing group as a dead one, without an error.
    fn downgrade(&mut self, version: i16) {
        if version < NOT_FOUND_VERSION && self.error_code == ErrorCode::GroupIdNotFound {
            self.error_code = ErrorCode::None;
        }
    }
}
