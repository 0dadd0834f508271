//! ListGroups: returns the groups that this broker coordinates.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only groups in one of these states; empty for all.
    #[kafka("4+")]
    pub states_filter: Vec<String>,
    /// Only groups of these types, `classic` or `consumer`; empty for all.
    #[kafka("5+")]
    pub types_filter: Vec<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// COORDINATOR_LOAD_IN_PROGRESS: the list may be incomplete.
    pub error_code: ErrorCode,
    /// The groups.
    pub groups: Vec<ListedGroup>,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ListedGroup {
    /// The group's ID.
    pub group_id: String,
    /// The kind of group, such as `consumer`.
    pub protocol_type: String,
    /// The group's state, such as `Stable` or `Empty`.
    #[kafka("4+")]
    pub group_state: String,
    /// `classic` or `consumer`.
    #[kafka("5+")]
    pub group_type: String,
}
