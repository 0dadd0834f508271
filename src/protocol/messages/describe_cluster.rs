//! DescribeCluster: returns the cluster's ID, controller and brokers.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{BrokerId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Include the operations that the client may perform on the cluster.
    pub include_cluster_authorized_operations: bool,
    /// 1: brokers; 2: controllers, which isn't supported.
    #[kafka("1+", default = 1)]
    pub endpoint_type: i8,
    /// Include brokers that the controller can't reach.
    #[kafka("2+")]
    pub include_fenced_brokers: bool,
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
    /// As in the request.
    #[kafka("1+", default = 1)]
    pub endpoint_type: i8,
    /// The cluster's ID.
    pub cluster_id: String,
    /// The active controller's broker ID.
    pub controller_id: BrokerId,
    /// The cluster's brokers.
    pub brokers: Vec<DescribeClusterBroker>,
    /// Bits of Kafka's `AclOperation`; the smallest i32 unless requested.
    #[kafka(default = i32::MIN)]
    pub cluster_authorized_operations: i32,
}

/// A broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribeClusterBroker {
    /// The broker's ID.
    pub broker_id: BrokerId,
    /// The host name or IP address.
    pub host: String,
    /// The TCP port.
    pub port: i32,
    /// The broker's rack, if one is configured.
    pub rack: Option<String>,
    /// Whether the controller can't reach the broker.
    #[kafka("2+")]
    pub is_fenced: bool,
    /// The ID of the broker's process, with which tools on the same machine can read its memory and CPU use. This
    /// field and the two after it are set only for the broker that responds.
    #[kafka(none)]
    pub process_id: u32,
    /// Time since the start of its process, in milliseconds.
    #[kafka(none)]
    pub uptime_ms: i64,
    /// The version of Klamm.
    #[kafka(none)]
    pub software_version: String,
}
