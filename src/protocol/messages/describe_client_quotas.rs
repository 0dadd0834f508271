//! DescribeClientQuotas: returns the quotas of users, client IDs and addresses (KIP-546).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// `match_type`: the entity with this name.
pub const MATCH_EXACT: i8 = 0;
/// `match_type`: the default of this type.
pub const MATCH_DEFAULT: i8 = 1;
/// `match_type`: any entity of this type, including the default.
pub const MATCH_SPECIFIED: i8 = 2;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The conditions. An entity must match all of them.
    pub components: Vec<ComponentData>,
    /// Exclude entities that have other types too.
    pub strict: bool,
}

/// A condition for entities.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ComponentData {
    /// `user`, `client-id` or `ip`.
    pub entity_type: String,
    /// 0: exactly `match_name`; 1: the default of this type; 2: any name.
    pub match_type: i8,
    /// The name for match type 0, else nil.
    pub match_name: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The quotas, by entity.
    pub entries: Option<Vec<EntryData>>,
}

/// The quotas of one entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EntryData {
    /// The types and names that the quota applies to.
    pub entity: Vec<EntityData>,
    /// The quotas.
    pub values: Vec<ValueData>,
}

/// One part of an entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EntityData {
    /// `user`, `client-id` or `ip`.
    pub entity_type: String,
    /// The name. Nil is the default of this type.
    pub entity_name: Option<String>,
}

/// A quota.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ValueData {
    /// The quota, such as `producer_byte_rate`.
    pub key: String,
    /// The limit.
    pub value: f64,
}
