//! DeleteTopics: deletes topics by name or by ID.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{ErrorCode, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The topics to delete.
    #[kafka("6+")]
    pub topics: Vec<DeleteTopicState>,
    /// The topics in older versions. Always empty in memory.
    #[serde(skip)]
    #[kafka("0-5")]
    pub topic_names: Vec<String>,
    /// Time limit in milliseconds.
    pub timeout_ms: i32,
}

impl Adapt for Request {
    fn upgrade(&mut self, _: i16) {
        let names = std::mem::take(&mut self.topic_names).into_iter();
        self.topics.extend(names.map(|name| DeleteTopicState {
            name: Some(name),
            topic_id: TopicId::NONE,
        }));
    }

    fn downgrade(&mut self, version: i16) {
        if version < 6 {
            let topics = std::mem::take(&mut self.topics).into_iter();
            self.topic_names = topics.filter_map(|topic| topic.name).collect();
        }
    }
}

/// A topic to delete, by name or by ID.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeleteTopicState {
    /// The topic's name.
    pub name: Option<String>,
    /// The topic's ID.
    pub topic_id: TopicId,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// One for each topic.
    pub responses: Vec<DeletableTopicResult>,
}

/// The result for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DeletableTopicResult {
    /// The topic's name.
    #[kafka("0+", nullable = "6+")]
    pub name: Option<String>,
    /// The topic's ID.
    #[kafka("6+")]
    pub topic_id: TopicId,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    #[kafka("5+")]
    pub error_message: Option<String>,
}
