//! AddRaftVoter: adds a voter to the metadata quorum (KIP-853).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::describe_quorum::Listener;
use klamm_model::{BrokerId, DirectoryId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// If given, the cluster must have this ID.
    pub cluster_id: Option<String>,
    /// Time limit in milliseconds.
    pub timeout_ms: i32,
    /// The node to add.
    pub voter_id: BrokerId,
    /// The ID of the node's copy of the metadata. In Klamm's protocol, all zeros mean whichever copy it has.
    pub voter_directory_id: DirectoryId,
    /// The node's addresses for the other voters.
    pub listeners: Vec<Listener>,
    /// Respond when the change is committed, rather than as soon as it is in the leader's log.
    #[kafka("1+", default = true)]
    pub ack_when_committed: bool,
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
}
