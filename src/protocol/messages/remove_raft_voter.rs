//! RemoveRaftVoter: removes a voter from the metadata quorum (KIP-853).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, DirectoryId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// If given, the cluster must have this ID.
    pub cluster_id: Option<String>,
    /// The node to remove.
    pub voter_id: BrokerId,
    /// The ID of the node's copy of the metadata. In Klamm's protocol, all zeros mean whichever copy it has.
    pub voter_directory_id: DirectoryId,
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
