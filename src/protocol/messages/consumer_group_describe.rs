//! ConsumerGroupDescribe: returns the epochs and the members of consumer groups (KIP-848).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// `member_type` of a member that uses the classic protocol.
pub const CLASSIC_MEMBER: i8 = 0;
/// `member_type` of a member that uses the consumer protocol.
pub const CONSUMER_MEMBER: i8 = 1;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The groups' IDs.
    pub group_ids: Vec<String>,
    /// Include the operations that the client may perform.
    pub include_authorized_operations: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each group, in the order of the request.
    pub groups: Vec<DescribedGroup>,
}

/// A consumer group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedGroup {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The group's ID.
    pub group_id: String,
    /// `Empty`, `Assigning`, `Reconciling`, `Stable` or `Dead`.
    pub group_state: String,
    /// Increases with each change to the members, their subscriptions, or the subscribed topics.
    pub group_epoch: i32,
    /// The group epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The assignor of the target assignment.
    pub assignor_name: String,
    /// The group's members.
    pub members: Vec<Member>,
    /// Bits of Kafka's `AclOperation`; the smallest i32 unless requested.
    #[kafka(default = i32::MIN)]
    pub authorized_operations: i32,
}

/// A member of the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Member {
    /// The member's ID.
    pub member_id: String,
    /// The ID of a static member, else nil.
    pub instance_id: Option<String>,
    /// The client's rack, if one is configured.
    pub rack_id: Option<String>,
    /// The assignment epoch that the member has reached; -2 for a static member that left temporarily.
    pub member_epoch: i32,
    /// The name that the client sends with each request.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The topics that it subscribes to by name.
    pub subscribed_topic_names: Vec<String>,
    /// The pattern of topics that it subscribes to.
    pub subscribed_topic_regex: Option<String>,
    /// The partitions that it owns.
    pub assignment: Assignment,
    /// The partitions that it will own after the rebalance.
    pub target_assignment: Assignment,
    /// -1: unknown; 0: it uses the classic protocol; 1: it uses the consumer protocol.
    #[kafka("1+", default = -1)]
    pub member_type: i8,
}

/// A set of partitions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Assignment {
    /// The partitions, by topic.
    pub topic_partitions: Vec<TopicPartitions>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicPartitions {
    /// The topic's ID.
    pub topic_id: TopicId,
    /// The topic's name.
    pub topic_name: String,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}
