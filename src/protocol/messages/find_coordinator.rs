//! FindCoordinator: returns the broker that coordinates a group.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{BrokerId, ErrorCode};

/// Identifies this API as a type.
pub struct Api;

/// `key_type` of a consumer group.
pub const KEY_GROUP: i8 = 0;
/// `key_type` of a transactional ID.
pub const KEY_TRANSACTION: i8 = 1;
/// `key_type` of a share group's partition.
pub const KEY_SHARE: i8 = 2;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The only key in older versions. Always empty in memory.
    #[serde(skip)]
    #[kafka("0-3")]
    pub key: String,
    /// 0: groups; 1: transactional IDs; 2 is refused, since only Kafka's brokers use it.
    #[kafka("1+")]
    pub key_type: i8,
    /// The groups' IDs.
    #[kafka("4+")]
    pub coordinator_keys: Vec<String>,
}

impl Adapt for Request {
    fn upgrade(&mut self, version: i16) {
        if version < 4 {
            self.coordinator_keys = vec![std::mem::take(&mut self.key)];
        }
    }

    fn downgrade(&mut self, version: i16) {
        if version < 4 {
            self.key = self.coordinator_keys.drain(..).next().unwrap_or_default();
        }
    }
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// This field and the four after it hold the only coordinator in older versions. They aren't used in
    /// memory.
    #[serde(skip)]
    #[kafka("0-3")]
    pub error_code: ErrorCode,
    /// See `error_code`.
    #[serde(skip)]
    #[kafka("1-3")]
    pub error_message: Option<String>,
    /// See `error_code`.
    #[serde(skip)]
    #[kafka("0-3")]
    pub node_id: BrokerId,
    /// See `error_code`.
    #[serde(skip)]
    #[kafka("0-3")]
    pub host: String,
    /// See `error_code`.
    #[serde(skip)]
    #[kafka("0-3")]
    pub port: i32,
    /// One for each key, in the order of the request.
    #[kafka("4+")]
    pub coordinators: Vec<Coordinator>,
}

/// The coordinator of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Coordinator {
    /// The group's ID.
    pub key: String,
    /// The broker's ID.
    pub node_id: BrokerId,
    /// The host name or IP address.
    pub host: String,
    /// The TCP port.
    #[kafka(default = -1)]
    pub port: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}

impl Adapt for Response {
    fn upgrade(&mut self, version: i16) {
        if version < 4 {
            self.coordinators = vec![Coordinator {
                key: String::new(),
                node_id: self.node_id,
                host: std::mem::take(&mut self.host),
                port: self.port,
                error_code: self.error_code,
                error_message: self.error_message.take(),
            }];
        }
    }

    fn downgrade(&mut self, version: i16) {
        if version < 4 {
            let only = self.coordinators.drain(..).next().unwrap_or_default();
            self.error_code = only.error_code;
            self.error_message = only.error_message;
            self.node_id = only.node_id;
            self.host = only.host;
            self.port = only.port;
        }
    }
}
