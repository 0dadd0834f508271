//! RestoreBackup (Klamm's own): creates topics from the bucket. A whole cluster takes several requests. DescribeRemote shows when the records are back.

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
    /// Restores the last point that isn't after this time. With -1, a cluster gets its latest point, and a topic its latest uploads.
    pub at: Timestamp,
    /// Whether a cluster gets each partition's latest upload instead of a point. So it does with `until`, unless `at` is given.
    pub latest: bool,
    /// Each partition ends before its first batch with a later timestamp; -1 for no limit.
    pub until: Timestamp,
    /// Whether the topics get unlimited retention in place of their own.
    pub keep_expired: bool,
    /// Whether retention may delete restored records at once.
    pub drop_expired: bool,
    /// Whether the topics also get the records that retention or DeleteRecords has removed, and unlimited retention.
    pub include_removed: bool,
    /// Whether missing and damaged objects become gaps instead of errors.
    pub partial: bool,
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
    /// The time of the restore point; -1 for the latest uploads.
    pub point_time: Timestamp,
    /// The topics that this request has created.
    pub topics: Vec<String>,
    /// The request is to be repeated until this is 0.
    pub remaining_topics: u64,
    /// The offsets that those topics lack, each with its partition and its reason.
    pub gaps: Vec<String>,
    /// What else the operator should know about them.
    pub warnings: Vec<String>,
    /// The largest timestamp in those that aren't internal; -1 if they have no records.
    pub newest_timestamp: Timestamp,
}
