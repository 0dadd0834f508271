//! ListLags (Klamm's own): the lags of the groups that this broker coordinates, as of its last sample.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// Those that had committed offsets, and whose lag was known.
    pub groups: Vec<SampledGroup>,
}

/// A group at the time of the sample.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct SampledGroup {
    /// The group's ID.
    pub group_id: String,
    /// The topics in which it had committed.
    pub topics: Vec<String>,
    /// Number of offsets after the committed ones.
    pub lag: u64,
}
