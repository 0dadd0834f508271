//! ConsumerGroupHeartbeat: joins a consumer group, keeps the member in it, reports released partitions, and
//! leaves (KIP-848). The coordinator assigns partitions, and includes changes in its response.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{ErrorCode, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// First version in which members choose their own IDs (KIP-1082).
const OWN_IDS_VERSION: i16 = 1;

/// Null or -1 means that a field hasn't changed since the last request. The first request, with epoch 0, has
/// all fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// Chosen by the member, for its lifetime. In version 0 of Kafka's encoding it may be empty when the member
    /// joins; then the response contains it.
    pub member_id: String,
    /// 0: join; -1: leave; -2: a static member leaves for a while.
    pub member_epoch: i32,
    /// The ID of a static member, which keeps its assignment through a restart.
    pub instance_id: Option<String>,
    /// The client's rack, if one is configured.
    pub rack_id: Option<String>,
    /// Time limit for the member to release partitions, in milliseconds.
    #[kafka(default = -1)]
    pub rebalance_timeout_ms: i32,
    /// The topics that it subscribes to by name.
    pub subscribed_topic_names: Option<Vec<String>>,
    /// A pattern of topics in RE2 syntax. It must match the whole name.
    #[kafka("1+", nullable = "1+")]
    pub subscribed_topic_regex: Option<String>,
    /// `uniform` or `range`. The group uses the assignor that most members prefer.
    pub server_assignor: Option<String>,
    /// The partitions that the member owns now.
    pub topic_partitions: Option<Vec<TopicPartitions>>,
    /// Whether the client is so old that the coordinator may have to choose its ID.
    #[serde(skip)]
    #[kafka(none)]
    pub may_lack_an_id: bool,
}

impl Adapt for Request {
    fn upgrade(&mut self, version: i16) {
        self.may_lack_an_id = version < OWN_IDS_VERSION;
    }
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicPartitions {
    /// The topic's ID.
    pub topic_id: TopicId,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// FENCED_MEMBER_EPOCH, UNKNOWN_MEMBER_ID: release all partitions, and join with epoch 0.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The member's ID.
    pub member_id: Option<String>,
    /// The member's new epoch.
    pub member_epoch: i32,
    /// Time until the next heartbeat, in milliseconds.
    pub heartbeat_interval_ms: i32,
    /// The new assignment; null if it hasn't changed.
    pub assignment: Option<Assignment>,
}

/// A set of partitions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Assignment {
    /// The partitions that the member owns from now on. It must release all others.
    pub topic_partitions: Vec<TopicPartitions>,
}
