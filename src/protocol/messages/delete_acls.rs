//! DeleteAcls: deletes all ACLs that match a filter.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The filters.
    pub filters: Vec<DeleteAclsFilter>,
}

/// A filter. An ACL must match all fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteAclsFilter {
    /// Kafka's `ResourceType`.
    pub resource_type_filter: i8,
    /// Nil matches all.
    pub resource_name_filter: Option<String>,
    /// Kafka's `PatternType`.
    #[kafka("1+", default = 3)]
    pub pattern_type_filter: i8,
    /// Nil matches all.
    pub principal_filter: Option<String>,
    /// Nil matches all.
    pub host_filter: Option<String>,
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
    /// One for each filter, in the order of the request.
    pub filter_results: Vec<DeleteAclsFilterResult>,
}

/// The result for one filter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteAclsFilterResult {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The deleted ACLs.
    pub matching_acls: Vec<DeleteAclsMatchingAcl>,
}

/// A deleted ACL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteAclsMatchingAcl {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Kafka's `ResourceType`.
    pub resource_type: i8,
    /// The name or pattern of the resource.
    pub resource_name: String,
    /// Kafka's `PatternType`.
    #[kafka("1+", default = 3)]
    pub pattern_type: i8,
    /// The user, such as `User:alice`.
    pub principal: String,
    /// The client's address, or `*`.
    pub host: String,
    /// Kafka's `AclOperation`.
    pub operation: i8,
    /// Kafka's `AclPermissionType`: deny or allow.
    pub permission_type: i8,
}
