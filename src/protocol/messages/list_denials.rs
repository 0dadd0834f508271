//! ListDenials (Klamm's own): returns the operations that the ACLs denied, or would have denied, since this broker
//! started.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only the denials of this principal. Nil requests all.
    pub principal: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// One for each combination of principal, operation and resource.
    pub denials: Vec<ListedDenial>,
    /// The number of denials, of all principals, for which the broker's table had no room.
    pub unlisted: u64,
}

/// An operation that was denied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ListedDenial {
    /// The caller, such as `User:alice`.
    pub principal: String,
    /// Kafka's `AclOperation`.
    pub operation: i8,
    /// Kafka's `ResourceType`.
    pub resource_type: i8,
    /// The name, as given in the request.
    pub resource_name: String,
    /// How often it was denied.
    pub count: u64,
}
