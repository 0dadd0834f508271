//! RenewDelegationToken: always refused, like CreateDelegationToken.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The token's signature.
    pub hmac: Opaque,
    /// How much longer it shall be valid.
    pub renew_period_ms: i64,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// DELEGATION_TOKEN_AUTH_DISABLED, or DELEGATION_TOKEN_REQUEST_NOT_ALLOWED for an unauthenticated caller.
    pub error_code: ErrorCode,
    /// -1.
    #[kafka("0+", default = -1)]
    pub expiry_timestamp_ms: i64,
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
}
