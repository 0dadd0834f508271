//! PrepareQueue (Klamm's own): gives a share group that hasn't read anything yet the configs that keep it from skipping or
//! dropping records. It needs only a member's rights, since the caller chooses no value.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// A topic that the group is about to read.
    pub topic: String,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Whether the group has a topic for dead letters now.
    pub has_dead_letter_topic: bool,
    /// The group's `share.renew.acknowledge.enable`.
    pub allows_renewals: bool,
    /// The group's `share.delivery.count.limit`.
    pub delivery_limit: i16,
    /// Why the group's topic for dead letters doesn't take any.
    pub dead_letter_obstacle: Option<String>,
}
