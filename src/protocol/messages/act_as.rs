//! ActAs (Klamm's own): a node gives up its rights on this connection, and continues as one of its users.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Whom the node has authenticated, such as `User:ana`.
    pub principal: String,
    /// The roles of that user's token, such as `Role:ops`.
    pub roles: Vec<String>,
    /// The user's IP address, which ACLs can refer to.
    pub address: String,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
