//! CreateAcls: creates ACLs, which allow or deny operations.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The ACLs to create.
    pub creations: Vec<AclCreation>,
}

/// An ACL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AclCreation {
    /// Kafka's `ResourceType`.
    pub resource_type: i8,
    /// The name or pattern of the resource.
    pub resource_name: String,
    /// Kafka's `PatternType`.
    #[kafka("1+", default = 3)]
    pub resource_pattern_type: i8,
    /// The user, such as `User:alice`.
    pub principal: String,
    /// The client's address, or `*`.
    pub host: String,
    /// Kafka's `AclOperation`.
    pub operation: i8,
    /// Kafka's `AclPermissionType`: deny or allow.
    pub permission_type: i8,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each ACL, in the order of the request.
    pub results: Vec<AclCreationResult>,
}

/// The result for one ACL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AclCreationResult {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
