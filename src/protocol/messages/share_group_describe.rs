//! ShareGroupDescribe: returns the members of share groups (KIP-932).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::consumer_group_describe::Assignment;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The groups' IDs.
    pub group_ids: Vec<String>,
    /// Include the operations that the client may perform.
    pub include_authorized_operations: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each group, in the order of the request.
    pub groups: Vec<DescribedGroup>,
}

/// A share group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedGroup {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The group's ID.
    pub group_id: String,
    /// `Empty` or `Stable`.
    pub group_state: String,
    /// Increases with each change to the members or their topics.
    pub group_epoch: i32,
    /// The group epoch of the assignment.
    pub assignment_epoch: i32,
    /// Always `simple`.
    pub assignor_name: String,
    /// The group's members.
    pub members: Vec<Member>,
    /// Bits of Kafka's `AclOperation`; the smallest i32 unless requested.
    #[kafka(default = i32::MIN)]
    pub authorized_operations: i32,
}

/// A member of the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Member {
    /// The member's ID.
    pub member_id: String,
    /// The client's rack, if one is configured.
    pub rack_id: Option<String>,
    /// The assignment epoch that the member has reached.
    pub member_epoch: i32,
    /// The name that the client sends with each request.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The member's topics.
    pub subscribed_topic_names: Vec<String>,
    /// Its partitions, as in ConsumerGroupDescribe.
    pub assignment: Assignment,
}
