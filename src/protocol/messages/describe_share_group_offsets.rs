//! DescribeShareGroupOffsets: returns the start offsets and the lag of share groups (KIP-932, KIP-1226).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, LeaderEpoch, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The groups to describe.
    pub groups: Vec<RequestGroup>,
}

/// A share group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RequestGroup {
    /// The group's ID.
    pub group_id: String,
    /// Null for all that it has read.
    pub topics: Option<Vec<RequestTopic>>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct RequestTopic {
    /// The topic's name.
    pub topic_name: String,
    /// Its partitions.
    pub partitions: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each group, in the order of the request.
    pub groups: Vec<ResponseGroup>,
}

/// The progress of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ResponseGroup {
    /// The group's ID.
    pub group_id: String,
    /// The partitions, by topic.
    pub topics: Vec<ResponseTopic>,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
}

/// Its progress in one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ResponseTopic {
    /// The topic's name.
    pub topic_name: String,
    /// The topic's ID.
    pub topic_id: TopicId,
    /// Its partitions.
    pub partitions: Vec<ResponsePartition>,
}

/// Its progress in one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ResponsePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// All earlier records are finished; -1 before the first fetch.
    #[kafka(default = Offset::NONE)]
    pub start_offset: Offset,
    /// The epoch of the last leader that has delivered records.
    pub leader_epoch: LeaderEpoch,
    /// The number of unfinished offsets, or -1.
    #[kafka("1+", default = -1)]
    pub lag: i64,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// Null unless members have recently fetched from the partition.
    #[kafka(none)]
    pub activity: Option<Activity>,
    /// Optional, since version 1: missing if the lag is unknown, or a node runs a release before 0.5.0.
    #[kafka(none)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub totals: Option<Totals>,
}

/// What has become of the finished records since the last reset.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Totals {
    /// Those that members have accepted.
    pub accepted: i64,
    /// Those that were rejected, or have reached the delivery limit.
    pub failed: i64,
    /// The offsets that were deleted before they were finished.
    pub lost: i64,
}

/// The unfinished records that a partition's leader has read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Activity {
    /// Those that members hold.
    pub locked: i64,
    /// Those that wait for their time, or for an earlier record of their key; -1 if unread records may wait too.
    pub delayed: i64,
    /// The member that holds the first locked record.
    pub oldest_holder: Option<String>,
}
