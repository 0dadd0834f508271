//! DeleteShareGroupOffsets: deletes the progress that a share group without members has in topics (KIP-932).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// The topics to forget.
    pub topics: Vec<RequestTopic>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RequestTopic {
    /// The topic's name.
    pub topic_name: String,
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
    /// The results, by topic.
    pub responses: Vec<ResponseTopic>,
}

/// The result of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ResponseTopic {
    /// The topic's name.
    pub topic_name: String,
    /// The topic's ID.
    pub topic_id: TopicId,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}
