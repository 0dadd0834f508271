//! CreateDelegationToken: always refused, as by a Kafka that has delegation tokens turned off.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Null for the caller.
    #[kafka("3+")]
    pub owner_principal_type: Option<String>,
    /// Null for the caller.
    #[kafka("3+")]
    pub owner_principal_name: Option<String>,
    /// Who may renew the token.
    pub renewers: Vec<TokenPrincipal>,
    /// -1: the default.
    pub max_lifetime_ms: i64,
}

/// An owner or a renewer of a token.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TokenPrincipal {
    /// `User`.
    pub principal_type: String,
    /// The user's name.
    pub principal_name: String,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// DELEGATION_TOKEN_AUTH_DISABLED, or DELEGATION_TOKEN_REQUEST_NOT_ALLOWED for an unauthenticated caller.
    pub error_code: ErrorCode,
    /// Empty.
    pub principal_type: String,
    /// Empty.
    pub principal_name: String,
    /// Empty.
    #[kafka("3+")]
    pub token_requester_principal_type: String,
    /// Empty.
    #[kafka("3+")]
    pub token_requester_principal_name: String,
    /// -1.
    #[kafka("0+", default = -1)]
    pub issue_timestamp_ms: i64,
    /// -1.
    #[kafka("0+", default = -1)]
    pub expiry_timestamp_ms: i64,
    /// -1.
    #[kafka("0+", default = -1)]
    pub max_timestamp_ms: i64,
    /// Empty.
    pub token_id: String,
    /// Empty.
    pub hmac: Opaque,
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
}
