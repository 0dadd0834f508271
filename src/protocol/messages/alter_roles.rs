//! AlterRoles (Klamm's own): adds users to roles, and removes them. A role exists as long as it has a member.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Each succeeds or fails independently.
    pub alterations: Vec<RoleAlteration>,
}

/// A change of one membership.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RoleAlteration {
    /// The role's name, without `Role:`.
    pub role: String,
    /// The user, such as `User:alice`.
    pub member: String,
    /// True adds the user to the role, false removes it.
    pub is_member: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 unless the whole request is refused.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// One for each alteration, in the order of the request. Empty if the whole request is refused.
    pub results: Vec<RoleAlterationResult>,
}

/// The result of one alteration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RoleAlterationResult {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// False after an error, and if the membership was already as requested.
    pub changed: bool,
}
