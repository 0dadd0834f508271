//! ChooseLeader (Klamm's own): tells what the election of each replica of a partition without a leader would drop, and
//! elects the replica that the request names.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode, Offset};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The replica to elect, even if that loses records; -1 changes nothing.
    pub leader_id: BrokerId,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The replica that an unclean election by ElectLeaders would choose; -1 if there is none.
    pub default_id: BrokerId,
    /// The running replicas whose logs can be read, as they were before the election.
    pub choices: Vec<Choice>,
    /// The other replicas. Whatever only they have is dropped by any choice.
    pub absent_ids: Vec<BrokerId>,
}

/// A replica that could be elected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Choice {
    /// The replica's broker.
    pub broker_id: BrokerId,
    /// The offset after its last record.
    pub end_offset: Offset,
    /// What the other replicas would truncate.
    pub losses: Vec<Loss>,
}

/// The records that a replica has, and the new leader lacks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Loss {
    /// The replica's broker.
    pub broker_id: BrokerId,
    /// The first of their offsets.
    pub start_offset: Offset,
    /// The offset after the last one.
    pub end_offset: Offset,
    /// At least this many of these offsets were committed.
    pub committed: i64,
}
