//! DescribeRemote (Klamm's own): what the partitions that this broker leads have in the bucket, and what they lack there.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{Offset, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// Only this topic. Nil requests all.
    pub topic: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// Whether this broker has `remote.url`.
    pub has_bucket: bool,
    /// Whether it has `remote.backup_key_file`.
    pub backs_up: bool,
    /// What is wrong, apart from single partitions. Empty without Describe on the cluster.
    pub problems: Vec<String>,
    /// When the metadata were last backed up; -1 if never.
    pub metadata_saved_at: Timestamp,
    /// Whether this broker is the active controller, and the backup has all current topics and settings.
    pub is_metadata_saved: bool,
    /// Those that are tiered, backed up or restored, in any order.
    pub partitions: Vec<RemotePartition>,
}

/// A partition whose log is open or asleep.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RemotePartition {
    /// Its topic.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// Whether its topic has `remote.storage.enable`.
    pub is_tiered: bool,
    /// Its first offset.
    pub start: Offset,
    /// The first offset on the leader's disk.
    pub local_start: Offset,
    /// The first offset that is yet to be uploaded.
    pub uploaded_to: Offset,
    /// The first offset of an open transaction, or else the end. Uploads stop there.
    pub stable_end: Offset,
    /// Its high watermark.
    pub end: Offset,
    /// The size of the leader's log.
    pub local_bytes: u64,
    /// The size of its data objects.
    pub remote_bytes: u64,
    /// An estimate of what is yet to be uploaded.
    pub backlog_bytes: u64,
    /// The bucket has all records that were stable at this time; -1 if there is none.
    pub complete_at: Timestamp,
    /// How many offsets have to be downloaded before clients can use it.
    pub unreadable_offsets: i64,
    /// For how many offsets the bucket has only the objects of the topic that it was restored from.
    pub borrowed_offsets: i64,
    /// Recent errors, which name their objects.
    pub problems: Vec<String>,
}
