//! ExplainAccess (Klamm's own): says whether a principal may do something, and which rule decides it.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::sasl::oauth::TOKEN_ROLES_MAX;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `reason`: the broker doesn't authorize requests.
pub const REASON_AUTHORIZATION_OFF: &str = "authorization_off";
/// `reason`: the principal is a super user, or a node of the cluster.
pub const REASON_SUPER_USER: &str = "super_user";
/// `reason`: an ACL allows or denies it.
pub const REASON_ACL: &str = "acl";
/// `reason`: the resource has no ACLs, and the broker allows everyone to use such resources.
pub const REASON_OPEN_RESOURCE: &str = "open_resource";
/// `reason`: no ACL allows it.
pub const REASON_NO_ACL: &str = "no_acl";

/// The first version with `roles` and `role`.
pub const VERSION_OF_ROLES: i16 = 1;
/// The most `roles` of a request, which stand for those of a token.
pub const ROLES_MAX: usize = TOKEN_ROLES_MAX;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Such as `User:alice`. Nil is the caller. Any other principal needs Describe on the cluster.
    pub principal: Option<String>,
    /// The IP address that the principal connects from. Nil is the caller's address.
    pub address: Option<String>,
    /// Kafka's `AclOperation`.
    pub operation: i8,
    /// Kafka's `ResourceType`.
    pub resource_type: i8,
    /// The name of the resource, which needn't exist. The cluster's is `kafka-cluster`.
    pub resource_name: String,
    /// Optional, since version 1: the names of roles that a token would add to the principal's own. They
    /// need Describe on the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The principal that the answer is about.
    pub principal: String,
    /// The address that the answer is about.
    pub address: String,
    /// The decision.
    pub allowed: bool,
    /// Whether the broker enforces the decision: `security.authorization` is `acls`.
    pub enforced: bool,
    /// `authorization_off`, `super_user`, `acl`, `open_resource` or `no_acl`.
    pub reason: String,
    /// For `acl` the ACL that decides, for `no_acl` the nearest one. Nil without Describe on the cluster.
    pub acl: Option<ExplainedAcl>,
    /// Why the nearest ACL doesn't apply: `host`, `operation`, `resource` or `principal`.
    pub mismatch: Option<String>,
    /// Optional, since version 1: the name of the role through which the ACL applies, or through which the
    /// principal is a super user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}

/// An ACL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ExplainedAcl {
    /// Kafka's `ResourceType`.
    pub resource_type: i8,
    /// The name or pattern of the resource.
    pub resource_name: String,
    /// Kafka's `PatternType`.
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
