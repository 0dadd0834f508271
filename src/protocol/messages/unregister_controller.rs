//! UnregisterController: makes a cluster forget a former voter. Klamm keeps no such registrations.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The former voter.
    pub controller_id: BrokerId,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// CONTROLLER_ID_NOT_REGISTERED, or INVALID_REQUEST for a current voter.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
