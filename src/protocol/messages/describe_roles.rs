//! DescribeRoles (Klamm's own): returns roles with their stored members. The roles that tokens name aren't stored.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only the role with this name, without `Role:`. Nil requests all.
    pub role: Option<String>,
    /// Only this member, such as `User:alice`, and its roles. Nil requests all.
    pub member: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Ordered by name.
    pub roles: Vec<DescribedRole>,
}

/// A role.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedRole {
    /// Without `Role:`.
    pub name: String,
    /// At least one user, such as `User:alice`, in ascending order.
    pub members: Vec<String>,
}
