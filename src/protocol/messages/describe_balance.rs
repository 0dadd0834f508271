//! DescribeBalance (Klamm's own): the loads of the brokers, and the moves that the active controller would make now.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Whether the controller makes these moves.
    pub is_on: bool,
    /// Number of partitions that are being reassigned, by the controller or by an operator.
    pub moving: u64,
    /// By ascending ID, as they will be when those reassignments are complete.
    pub brokers: Vec<BrokerLoad>,
    /// The most urgent first, and at most 10,000.
    pub moves: Vec<PlannedMove>,
    /// What keeps the cluster from being balanced after these moves, in sentences.
    pub obstacles: Vec<String>,
}

/// What a broker has.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct BrokerLoad {
    /// Its node ID.
    pub broker_id: BrokerId,
    /// `active`, `cordoned`, `down` or `dead`.
    pub state: String,
    /// Number of replicas.
    pub replicas: u64,
    /// Number of partitions whose preferred leader it is.
    pub leaders: u64,
    /// Size of its replicas.
    pub size_bytes: u64,
    /// What clients write to and read from the partitions whose preferred leader it is.
    pub traffic_bytes_per_second: u64,
    /// How full its disk is; -1 if it hasn't reported lately.
    pub disk_percent: i32,
}

/// A reassignment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PlannedMove {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// Its replicas now, with the preferred leader first.
    pub from: Vec<BrokerId>,
    /// Its replicas afterwards.
    pub to: Vec<BrokerId>,
    /// How much has to be copied.
    pub copied_bytes: u64,
    /// Why it moves, in a sentence.
    pub reason: String,
}
