//! Restore (Klamm's own): RestoreBackup with fewer options, for programs that were written against Klamm 0.4.0.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The original cluster. Nil means this one if it knows the topic, and otherwise the only other one in the bucket.
    pub cluster_id: Option<String>,
    /// The name or the id of one topic, which may be deleted. Nil restores all topics and settings.
    pub topic: Option<String>,
    /// Another name for that topic.
    pub new_name: Option<String>,
    /// Topics to leave out of a cluster's restore.
    pub skipped_topics: Vec<String>,
    /// Each partition ends before its first batch with a later timestamp; -1 for no limit.
    pub until: Timestamp,
    /// Whether the topics get unlimited retention in place of their own.
    pub keep_expired: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The original cluster.
    pub cluster_id: String,
    /// The topics that this request has created.
    pub topics: Vec<String>,
    /// The request is to be repeated until this is 0.
    pub remaining_topics: u64,
    /// What the operator should know about those topics.
    pub warnings: Vec<String>,
    /// The largest timestamp in those that aren't internal; -1 if they have no records.
    pub newest_timestamp: Timestamp,
}
