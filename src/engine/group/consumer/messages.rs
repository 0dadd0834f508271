//! Requests and answers of the consumer protocol.

use std::sync::Arc;

use super::super::{ConsumerGroupState, GroupId, MemberId};
use super::stored::{CurrentAssignment, MemberMetadata};
use super::streams::DescribedStreams;
use super::{Partitions, Viewer};
use crate::metadata::MetadataImage;

/// The member epoch in a request to join.
pub const JOIN_EPOCH: i32 = 0;
/// The member epoch in a request to leave permanently. See also [`super::STATIC_LEAVE_EPOCH`].
pub const LEAVE_EPOCH: i32 = -1;

/// Kafka's ConsumerGroupHeartbeat request. `None` and -1 mean that a value is unchanged.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConsumerHeartbeatRequest {
    /// The member's group. The first member to join creates it.
    pub group: GroupId,
    /// Chosen by the client. A client that is too old to do so gets an id with the first answer.
    pub member: MemberId,
    /// The current member epoch, or [`JOIN_EPOCH`], [`LEAVE_EPOCH`] or [`super::STATIC_LEAVE_EPOCH`].
    pub epoch: i32,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's `client.rack`.
    pub rack: Option<Arc<str>>,
    /// How long the member may take to revoke partitions.
    pub rebalance_timeout_ms: i32,
    /// The topics that it subscribes to by name.
    pub topic_names: Option<Vec<Arc<str>>>,
    /// A regular expression. The member also subscribes to all topics whose whole name matches it. Empty: no
    /// expression.
    pub topic_regex: Option<Arc<str>>,
    /// The name of the assignor that the member prefers.
    pub assignor: Option<Arc<str>>,
    /// The partitions that the member currently owns.
    pub owned: Option<Partitions>,
    /// From the request's header.
    pub client_id: Arc<str>,
    /// The client's address, as shown to administrators.
    pub client_host: Arc<str>,
    /// The current cluster metadata.
    pub image: Arc<MetadataImage>,
    /// The sender. `None` if every caller may see all topics.
    pub viewer: Option<Viewer>,
}

/// Kafka's ConsumerGroupHeartbeat response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConsumerHeartbeatAnswer {
    /// The member id to use in the next requests.
    pub member: MemberId,
    /// The member epoch to use in the next heartbeat.
    pub epoch: i32,
    /// The time until the next heartbeat: `group.consumer.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `None`: the assignment is unchanged.
    pub assignment: Option<Partitions>,
}

/// A consumer group, for ConsumerGroupDescribe.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumerGroup {
    /// The state of the group; see [`ConsumerGroupState`].
    pub state: ConsumerGroupState,
    /// The group epoch.
    pub epoch: i32,
    /// The group epoch that the target assignment was computed for.
    pub target_epoch: i32,
    /// The name of the assignor that most members prefer.
    pub assignor: &'static str,
    /// All members, including those of the classic protocol.
    pub members: Vec<DescribedConsumer>,
    /// `None` unless it is a streams group.
    pub streams: Option<DescribedStreams>,
}

/// A member of a consumer group, for ConsumerGroupDescribe.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumer {
    /// The member's id.
    pub member: MemberId,
    /// The data that the member sent about itself.
    pub metadata: MemberMetadata,
    /// The partitions that the member owns now, and those that it still has to give up.
    pub current: CurrentAssignment,
    /// The member's target assignment.
    pub target: Partitions,
}
