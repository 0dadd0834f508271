//! DescribeHistory (Klamm's own): the traffic of this broker or of one of its topics in the last hour, and what has happened.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only this topic's traffic, and no events. Nil requests the broker's.
    pub topic: Option<String>,
    /// How far to look back. Up to five minutes there is a sample for each second, and otherwise for each ten.
    pub seconds: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The oldest first. A topic's rates are -1 where they aren't known, because 50 other topics were busier.
    pub samples: Vec<Sample>,
    /// The oldest first.
    pub events: Vec<Event>,
}

/// Mean rates in the time since the previous sample.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Sample {
    /// A multiple of the samples' interval.
    pub time: Timestamp,
    /// Records appended per second.
    pub records_in: f64,
    /// Bytes appended per second.
    pub bytes_in: f64,
    /// Bytes sent to consumers per second.
    pub bytes_out: f64,
    /// The cores that the broker's process has used; 0 for a topic.
    pub cores: f64,
}

/// Something that has happened in the cluster, or to an actor of this broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Event {
    /// When this broker noticed it.
    pub time: Timestamp,
    /// `node_up`, `node_down`, `controller` or `leaders`, which all brokers notice, or `failure`.
    pub kind: String,
    /// What has happened, in a sentence.
    pub text: String,
}
