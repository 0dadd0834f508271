//! AlterClientQuotas: sets or removes quotas of users, client IDs and addresses (KIP-546).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The changes, one entry for each entity.
    pub entries: Vec<EntryData>,
    /// Check the request without making a change.
    pub validate_only: bool,
}

/// The changes to the quotas of one entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EntryData {
    /// The types and names that the quota applies to.
    pub entity: Vec<EntityData>,
    /// The changes.
    pub ops: Vec<OpData>,
}

/// One part of an entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EntityData {
    /// `user`, `client-id` or `ip`.
    pub entity_type: String,
    /// The name. Nil is the default of this type.
    pub entity_name: Option<String>,
}

/// A change to one quota.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OpData {
    /// The quota, such as `producer_byte_rate`.
    pub key: String,
    /// The limit. Ignored if the quota is removed.
    pub value: f64,
    /// Remove the quota instead of setting it.
    pub remove: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// The results, one for each entity.
    pub entries: Vec<EntryResult>,
}

/// The result for one entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EntryResult {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The types and names that the quota applies to.
    pub entity: Vec<EntityData>,
}
