//! EraseBackup (Klamm's own): erases from the bucket what the cluster no longer has, a page of partitions at a time. It takes a pass that rewrites objects, then a new restore point, and then a pass that deletes.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Whether it deletes all points but the latest, with their objects. Otherwise it replaces the objects that have removed records.
    pub deletes: bool,
    /// With `partition`, where the page begins: as in the previous response, or zero for the first page.
    pub topic_id: TopicId,
    /// See `topic_id`.
    pub partition: i32,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// What is wrong in this page.
    pub problems: Vec<String>,
    /// With `partition`, where the next page begins. Zero after the last page.
    pub topic_id: TopicId,
    /// See `topic_id`.
    pub partition: i32,
}
