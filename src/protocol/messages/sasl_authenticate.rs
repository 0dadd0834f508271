//! SaslAuthenticate: one step of a login.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::Opaque;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The client's message, as the mechanism defines it.
    pub auth_bytes: Opaque,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error. After an error the broker closes the connection.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The broker's message, as the mechanism defines it.
    pub auth_bytes: Opaque,
    /// The time within which the client must log in again, or 0 for no limit (KIP-368).
    #[kafka("1+")]
    pub session_lifetime_ms: i64,
}
