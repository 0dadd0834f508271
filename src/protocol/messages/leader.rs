//! A partition's current leader, which accompanies errors so that the client needn't request the metadata
//! (KIP-951).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, LeaderEpoch};

/// A partition's leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct LeaderIdAndEpoch {
    /// The leader's broker ID.
    pub leader_id: BrokerId,
    /// The partition's leader epoch.
    #[kafka(default = LeaderEpoch::NONE)]
    pub leader_epoch: LeaderEpoch,
}

/// The address of a broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct NodeEndpoint {
    /// The broker's ID.
    pub node_id: BrokerId,
    /// The host name or IP address.
    pub host: String,
    /// The TCP port.
    pub port: i32,
    /// The broker's rack, if one is configured.
    pub rack: Option<String>,
}
