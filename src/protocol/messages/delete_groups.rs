//! DeleteGroups: deletes groups without members, and their committed offsets.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The groups' IDs.
    pub groups_names: Vec<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each group, in the order of the request.
    pub results: Vec<DeletableGroupResult>,
}

/// The result for one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeletableGroupResult {
    /// The group's ID.
    pub group_id: String,
    /// NON_EMPTY_GROUP: the group has members.
    pub error_code: ErrorCode,
    /// Always null: the code is the whole reason.
    #[kafka("3+")]
    #[serde(skip)]
    pub error_message: Option<String>,
}
