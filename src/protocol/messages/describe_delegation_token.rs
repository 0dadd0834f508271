//! DescribeDelegationToken: always refused, like CreateDelegationToken.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::create_delegation_token::TokenPrincipal;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Null for all.
    pub owners: Option<Vec<TokenPrincipal>>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// DELEGATION_TOKEN_AUTH_DISABLED, or DELEGATION_TOKEN_REQUEST_NOT_ALLOWED for an unauthenticated caller.
    pub error_code: ErrorCode,
    /// Empty.
    pub tokens: Vec<DescribedDelegationToken>,
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
}

/// Never sent, so its other fields are omitted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedDelegationToken {
    /// That of the token's owner.
    pub principal_type: String,
}
