//! OffsetCommit: stores the offsets up to which a group has read partitions.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{ErrorCode, LeaderEpoch, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The default of `retention_time_ms`: the broker's setting applies.
pub const NO_RETENTION_TIME: i64 = -1;

/// First version with member epochs, for the consumer protocol (KIP-848).
const MEMBER_EPOCHS_VERSION: i16 = 9;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// The group's generation or the member's epoch; -1 for a consumer that isn't a member.
    #[kafka(default = -1)]
    pub generation_id_or_member_epoch: i32,
    /// The member's ID.
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("7+", nullable = "7+")]
    pub group_instance_id: Option<String>,
    /// How long the offsets are kept; -1: as the broker's `offsets.retention.minutes` says. Only older
    /// clients send it.
    #[serde(skip, default = "no_retention_time")]
    #[kafka("2-4", default = NO_RETENTION_TIME)]
    pub retention_time_ms: i64,
    /// The offsets, by topic.
    pub topics: Vec<OffsetCommitRequestTopic>,
    /// Whether the client is too old to know member epochs.
    #[serde(skip)]
    #[kafka(none)]
    pub predates_member_epochs: bool,
}

fn no_retention_time() -> i64 {
    NO_RETENTION_TIME
}

impl Adapt for Request {
    fn upgrade(&mut self, version: i16) {
        self.predates_member_epochs = version < MEMBER_EPOCHS_VERSION;
    }
}

/// The offsets of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetCommitRequestTopic {
    /// The topic's name. If it is empty, `topic_id` identifies the topic.
    #[kafka("0-9")]
    pub name: String,
    /// The topic's ID.
    #[kafka("10+")]
    pub topic_id: TopicId,
    /// The offsets.
    pub partitions: Vec<OffsetCommitRequestPartition>,
}

/// The offset of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetCommitRequestPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// The offset of the next record to read.
    pub committed_offset: Offset,
    /// The leader epoch of the last record that was read, or -1.
    #[kafka("6+", default = LeaderEpoch::NONE)]
    pub committed_leader_epoch: LeaderEpoch,
    /// Any text that the consumer wants to store with the offset.
    pub committed_metadata: Option<String>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("3+")]
    pub throttle_time_ms: i32,
    /// The results, by topic.
    pub topics: Vec<OffsetCommitResponseTopic>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetCommitResponseTopic {
    /// The topic's name.
    #[kafka("0-9")]
    pub name: String,
    /// The topic's ID.
    #[kafka("10+")]
    pub topic_id: TopicId,
    /// The results.
    pub partitions: Vec<OffsetCommitResponsePartition>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetCommitResponsePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}
