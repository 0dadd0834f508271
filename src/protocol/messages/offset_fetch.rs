//! OffsetFetch: returns the committed offsets of groups.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{ErrorCode, LeaderEpoch, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// First version with several groups in a request (KIP-709).
const GROUPS_VERSION: i16 = 8;
/// First version whose clients are known to read a group's error. sarama, which uses version 8 at most, reads
/// only the errors of partitions.
const GROUP_ERROR_VERSION: i16 = 9;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// This field and `topics` hold the only group in older versions. They are always empty in memory.
    #[serde(skip)]
    #[kafka("0-7")]
    pub group_id: String,
    /// See `group_id`.
    #[serde(skip)]
    #[kafka("0-7", nullable = "2-7")]
    pub topics: Option<Vec<OffsetFetchRequestTopic>>,
    /// The groups and their partitions.
    #[kafka("8+")]
    pub groups: Vec<OffsetFetchRequestGroup>,
    /// Return an error for offsets that an open transaction may still change.
    #[kafka("7+")]
    pub require_stable: bool,
}

/// The partitions of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetFetchRequestGroup {
    /// The group's ID.
    pub group_id: String,
    /// The member's ID, if a member of the consumer protocol asks.
    #[kafka("9+", nullable = "9+")]
    pub member_id: Option<String>,
    /// The member's epoch, or -1.
    #[kafka("9+", default = -1)]
    pub member_epoch: i32,
    /// The partitions, by topic. Nil requests all with a committed offset.
    pub topics: Option<Vec<OffsetFetchRequestTopic>>,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetFetchRequestTopic {
    /// The topic's name. If it is empty, `topic_id` identifies the topic.
    #[kafka("0-9")]
    pub name: String,
    /// The topic's ID.
    #[kafka("10+")]
    pub topic_id: TopicId,
    /// The partitions' numbers.
    pub partition_indexes: Vec<i32>,
}

impl Adapt for Request {
    fn upgrade(&mut self, version: i16) {
        if version < GROUPS_VERSION {
            self.groups = vec![OffsetFetchRequestGroup {
                group_id: std::mem::take(&mut self.group_id),
                topics: self.topics.take(),
                ..Default::default()
            }];
        }
    }

    fn downgrade(&mut self, version: i16) {
        if version < GROUPS_VERSION {
            let only = self.groups.drain(..).next().unwrap_or_default();
            self.group_id = only.group_id;
            self.topics = only.topics;
        }
    }
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("3+")]
    pub throttle_time_ms: i32,
    /// This field and `error_code` hold the only group in older versions. They aren't used in memory.
    #[serde(skip)]
    #[kafka("0-7")]
    pub topics: Vec<OffsetFetchResponseTopic>,
    /// See `topics`.
    #[serde(skip)]
    #[kafka("2-7")]
    pub error_code: ErrorCode,
    /// One for each group, in the order of the request.
    #[kafka("8+")]
    pub groups: Vec<OffsetFetchResponseGroup>,
}

/// The offsets of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetFetchResponseGroup {
    /// The group's ID.
    pub group_id: String,
    /// The offsets, by topic.
    pub topics: Vec<OffsetFetchResponseTopic>,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}

/// The offsets of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetFetchResponseTopic {
    /// The topic's name.
    #[kafka("0-9")]
    pub name: String,
    /// The topic's ID.
    #[kafka("10+")]
    pub topic_id: TopicId,
    /// The offsets.
    pub partitions: Vec<OffsetFetchResponsePartition>,
}

/// The offset of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct OffsetFetchResponsePartition {
    /// The partition's number.
    pub partition_index: i32,
    /// The offset of the next record to read; -1 if the group has no committed offset.
    pub committed_offset: Offset,
    /// The leader epoch of the last record that was read, or -1.
    #[kafka("5+", default = LeaderEpoch::NONE)]
    pub committed_leader_epoch: LeaderEpoch,
    /// The text that was committed with the offset.
    pub metadata: Option<String>,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}

impl OffsetFetchResponseGroup {
    /// Copies the group's error to all its partitions.
    fn set_partition_errors(&mut self) {
        for partition in self.topics.iter_mut().flat_map(|t| &mut t.partitions) {
            partition.error_code = self.error_code;
        }
    }
}

impl Adapt for Response {
    fn upgrade(&mut self, version: i16) {
        if version < GROUPS_VERSION {
            self.groups = vec![OffsetFetchResponseGroup {
                group_id: String::new(),
                topics: std::mem::take(&mut self.topics),
                error_code: self.error_code,
            }];
        }
    }

    fn downgrade(&mut self, version: i16) {
        // librdkafka takes every epoch but -1 for a real one.
        let topics = self.groups.iter_mut().flat_map(|group| &mut group.topics);
        for partition in topics.flat_map(|topic| &mut topic.partitions) {
            if partition.committed_leader_epoch == LeaderEpoch::MIRRORED {
                partition.committed_leader_epoch = LeaderEpoch::NONE;
            }
        }
        if version < GROUP_ERROR_VERSION {
            let refused = self.groups.iter_mut().filter(|g| !g.error_code.is_ok());
            refused.for_each(OffsetFetchResponseGroup::set_partition_errors);
        }
        if version < GROUPS_VERSION {
            let only = self.groups.drain(..).next().unwrap_or_default();
            self.topics = only.topics;
            self.error_code = only.error_code;
        }
    }
}
