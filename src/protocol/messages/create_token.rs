//! CreateToken (Klamm's own): returns a short-lived token for OAUTHBEARER and HTTP, which the cluster has signed.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `lifetime_ms`: the default, an hour.
pub const LIFETIME_MS_DEFAULT: i64 = 3_600_000;
/// `lifetime_ms`: the minimum, a second.
pub const LIFETIME_MS_MIN: i64 = 1_000;
/// `lifetime_ms`: the maximum, a day.
pub const LIFETIME_MS_MAX: i64 = 86_400_000;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The name of the token's user, without `User:`. Nil is the caller.
    pub user: Option<String>,
    /// The names of roles, without `Role:`, that the token has besides the stored memberships of its user.
    pub roles: Vec<String>,
    /// How long the token is valid. 0 is the default.
    pub lifetime_ms: i64,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// A JSON Web Token, in ASCII.
    pub token: Opaque,
    /// When the token expires, in milliseconds since 1970.
    pub expires_ms: i64,
}
