//! Requests to a group coordinator, and its answers.

use std::sync::Arc;

use bytes::Bytes;

use super::consumer::{ConsumerHeartbeatAnswer, ConsumerHeartbeatRequest, DescribedConsumerGroup};
use super::streams::{StreamsHeartbeatAnswer, StreamsHeartbeatRequest};
use super::{GroupId, MemberId};
use crate::coordinator::Transaction;
use crate::metadata::MetadataImage;
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Refusal, TopicId};

/// Partitions, grouped by topic.
pub type TopicPartitions = Vec<(Arc<str>, Vec<i32>)>;
/// A topic's name and id. The id distinguishes it from a later topic of the same name. [`TopicId::NONE`]: unknown id.
pub type NamedTopic = (Arc<str>, TopicId);

/// A request to a coordinator. Most come from clients, through the Kafka API of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// JoinGroup: answered when the group's next generation begins.
    Join(JoinRequest),
    /// SyncGroup: answered when the leader's assignment is committed.
    Sync(SyncRequest),
    /// Heartbeat of the classic protocol.
    Heartbeat(HeartbeatRequest),
    /// LeaveGroup.
    Leave(LeaveRequest),
    /// ConsumerGroupHeartbeat (KIP-848). Members also use it to join and leave.
    ConsumerHeartbeat(ConsumerHeartbeatRequest),
    /// ShareGroupHeartbeat (KIP-932), as the heartbeat of a consumer that owns nothing. The answer always has the assignment.
    ShareHeartbeat(ConsumerHeartbeatRequest),
    /// Fails unless a share group has no members. Creates it if it doesn't exist.
    ConfirmEmptyShare(GroupId),
    /// ShareGroupDescribe, for one group.
    DescribeShare(GroupId),
    /// A heartbeat of a member of a streams group.
    StreamsHeartbeat(Box<StreamsHeartbeatRequest>),
    /// Describes a streams group, whose topics are in this metadata.
    DescribeStreams(GroupId, Arc<MetadataImage>),
    /// OffsetCommit or TxnOffsetCommit.
    Commit(CommitRequest),
    /// OffsetFetch, for one group.
    Fetch(FetchRequest),
    /// OffsetDelete (KIP-496).
    DeleteOffsets(OffsetDeletion),
    /// DescribeGroups, for one classic group.
    Describe(GroupId),
    /// ConsumerGroupDescribe, for one group.
    DescribeConsumers(GroupId),
    /// ListGroups: all groups of the coordinator, of all protocols.
    List,
    /// DeleteGroups, for one group. Refused while the group has members.
    Delete(GroupId),
    /// Deletes the offsets committed for these topics, which no longer exist.
    ForgetTopics(Vec<NamedTopic>),
    /// Lists the topics that have committed offsets, to find those that have been deleted.
    Topics,
}

impl Request {
    /// The answer to this request if it is refused.
    pub(super) fn refused(&self, refusal: Refusal) -> Answer {
        let error = refusal.code;
        match self {
            Request::ConsumerHeartbeat(_) | Request::ShareHeartbeat(_) => {
                Answer::ConsumerHeartbeat(Err(refusal))
            }
            Request::StreamsHeartbeat(_) => Answer::StreamsHeartbeat(Err(refusal)),
            Request::Join(join) => Answer::Join(JoinAnswer::refused(error, join.member.clone())),
            Request::Sync(_) => Answer::Sync(SyncAnswer::refused(error)),
            Request::Leave(_) => Answer::Leave(LeaveAnswer::refused(error)),
            _ => Answer::Code(error),
        }
    }

    /// The cluster metadata that the request carries.
    pub(super) fn image(&self) -> Option<&Arc<MetadataImage>> {
        match self {
            Request::Join(join) => Some(&join.image),
            Request::Sync(sync) => Some(&sync.image),
            Request::ConsumerHeartbeat(heartbeat) | Request::ShareHeartbeat(heartbeat) => {
                Some(&heartbeat.image)
            }
            Request::StreamsHeartbeat(heartbeat) => Some(&heartbeat.common.image),
            Request::DescribeStreams(_, image) => Some(image),
            Request::Fetch(fetch) => Some(&fetch.image),
            _ => None,
        }
    }
}

/// The answer to a [`Request`].
#[derive(Debug, PartialEq)]
pub enum Answer {
    /// To Join.
    Join(JoinAnswer),
    /// To Sync.
    Sync(SyncAnswer),
    /// To Leave.
    Leave(LeaveAnswer),
    /// To ConsumerHeartbeat and ShareHeartbeat.
    ConsumerHeartbeat(Result<ConsumerHeartbeatAnswer, Refusal>),
    /// To [`Request::StreamsHeartbeat`].
    StreamsHeartbeat(Result<StreamsHeartbeatAnswer, Refusal>),
    /// To Commit.
    Commit(CommitAnswer),
    /// To Fetch. If the member may not fetch, the answer is [`Answer::Code`].
    Fetch(FetchAnswer),
    /// To Heartbeat, Delete and ForgetTopics. DeleteOffsets gets either this or [`Answer::Commit`].
    Code(ErrorCode),
    /// To Describe.
    Described(Result<DescribedGroup, ErrorCode>),
    /// To DescribeConsumers and DescribeShare.
    ConsumersDescribed(Result<DescribedConsumerGroup, ErrorCode>),
    /// To List.
    Listed(Vec<ListedGroup>),
    /// To Topics: each topic once, including topics that have been deleted since.
    Topics(Vec<NamedTopic>),
}

/// Kafka's JoinGroup request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JoinRequest {
    /// The group to join. The first member to join creates it.
    pub group: GroupId,
    /// Empty if the coordinator is to generate the id.
    pub member: MemberId,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance: Option<Arc<str>>,
    /// From the request's header. The id of a new member starts with it.
    pub client_id: Arc<str>,
    /// The client's address, as shown to administrators.
    pub client_host: Arc<str>,
    /// The member is removed after this long without a heartbeat. Values outside the limits in
    /// [`GroupSettings`](super::GroupSettings) are refused.
    pub session_timeout_ms: i32,
    /// -1: same as the session timeout.
    pub rebalance_timeout_ms: i32,
    /// `consumer`, `connect` or another type. All members of a group must use the same one.
    pub protocol_type: Arc<str>,
    /// The protocols that the member supports, each with its metadata for the leader.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    /// Makes the generated id of a new member unique.
    pub nonce: String,
    /// Depends on the request's version.
    pub new_members: NewMembers,
    /// Depends on the request's version.
    pub skip_assignment: SkipAssignment,
    /// The current cluster metadata, for a member of a consumer group.
    pub image: Arc<MetadataImage>,
}

impl JoinRequest {
    /// The rebalance timeout. For a request without one it is the session timeout.
    pub(super) fn rebalance_ms(&self) -> i32 {
        match self.rebalance_timeout_ms {
            ..0 => self.session_timeout_ms,
            given => given,
        }
    }
}

/// Whether a new member joins with its first request, or gets a member id first (KIP-394).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NewMembers {
    /// Request versions before 4 expect this.
    #[default]
    JoinAtOnce,
    /// The first request is refused with MEMBER_ID_REQUIRED and an id to join with, unless the member is static.
    NeedMemberId,
}

/// Whether the client understands an answer that tells the leader to skip the assignment (KIP-814).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SkipAssignment {
    /// Request versions before 9: the leader computes an assignment every time.
    #[default]
    Unsupported,
    /// The answer may set `skip_assignment`.
    Supported,
}

/// Kafka's JoinGroup response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JoinAnswer {
    /// If this is an error, only `member` is meaningful.
    pub error: ErrorCode,
    /// With MEMBER_ID_REQUIRED, this is the id to join with.
    pub member: MemberId,
    /// -1 if there is an error.
    pub generation: i32,
    /// The protocol type that the members sent.
    pub protocol_type: Option<Arc<str>>,
    /// Of the protocols that all members support, the one that most members prefer.
    pub protocol: Option<Arc<str>>,
    /// The member that computes the assignment.
    pub leader: MemberId,
    /// Tells the leader to keep the current assignment.
    pub skip_assignment: bool,
    /// Empty for all members but the leader.
    pub members: Vec<JoinedMember>,
}

impl JoinAnswer {
    pub(super) fn refused(error: ErrorCode, member: MemberId) -> JoinAnswer {
        JoinAnswer {
            error,
            member,
            generation: -1,
            ..JoinAnswer::default()
        }
    }
}

/// A member, as described to the leader.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedMember {
    /// The member's id, which is also the key of its assignment in [`SyncRequest::assignments`].
    pub member: MemberId,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The member's metadata for the chosen protocol, such as its subscription.
    pub metadata: Bytes,
}

/// Kafka's SyncGroup request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyncRequest {
    /// The group that the member has joined.
    pub group: GroupId,
    /// The generation from the JoinGroup response.
    pub generation: i32,
    /// The member's id.
    pub member: MemberId,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// Checked if present. Requests have it since version 5.
    pub protocol_type: Option<Arc<str>>,
    /// Checked if present. Requests have it since version 5.
    pub protocol: Option<Arc<str>>,
    /// The leader's assignments. Ignored if another member sends them.
    pub assignments: Vec<(MemberId, Bytes)>,
    /// The current cluster metadata, for a member of a consumer group.
    pub image: Arc<MetadataImage>,
}

/// Kafka's SyncGroup response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyncAnswer {
    /// REBALANCE_IN_PROGRESS if the member has to rejoin.
    pub error: ErrorCode,
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol that the assignment was made for.
    pub protocol: Option<Arc<str>>,
    /// The bytes that the leader sent. The coordinator doesn't parse them.
    pub assignment: Bytes,
}

impl SyncAnswer {
    pub(super) fn refused(error: ErrorCode) -> SyncAnswer {
        SyncAnswer {
            error,
            ..SyncAnswer::default()
        }
    }
}

/// Kafka's Heartbeat request of the classic protocol.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HeartbeatRequest {
    /// The member's group.
    pub group: GroupId,
    /// If this isn't the group's current generation, the member has to rejoin.
    pub generation: i32,
    /// The member's id.
    pub member: MemberId,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
}

/// Kafka's LeaveGroup request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LeaveRequest {
    /// The group that the members leave.
    pub group: GroupId,
    /// More than one if an administrator removes members (KIP-345).
    pub members: Vec<LeavingMember>,
}

/// A member that leaves or is removed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LeavingMember {
    /// The member's id. May be empty if `instance` is set.
    pub member: MemberId,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
}

/// Kafka's LeaveGroup response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LeaveAnswer {
    /// The error code for the whole request.
    pub error: ErrorCode,
    /// One error code per member, in the order of the request.
    pub members: Vec<ErrorCode>,
}

impl LeaveAnswer {
    pub(super) fn refused(error: ErrorCode) -> LeaveAnswer {
        let members = Vec::new();
        LeaveAnswer { error, members }
    }
}

/// Kafka's OffsetCommit or TxnOffsetCommit request, without the partitions that don't exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CommitRequest {
    /// If the group doesn't exist, a commit from a consumer that isn't a member creates it, without members.
    pub group: GroupId,
    /// The generation or member epoch. -1 if the consumer assigns its partitions itself.
    pub generation: i32,
    /// The member's id. Empty if the consumer isn't a member.
    pub member: MemberId,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The client only supports generations, not the member epochs of the consumer protocol.
    pub predates_member_epochs: bool,
    /// The minimum retention of these offsets. After that, they are still kept until the group has no members. `None`:
    /// use the configured retention.
    pub retention_ms: Option<i64>,
    /// Each offset is accepted or refused separately.
    pub offsets: Vec<NewOffset>,
    /// The offsets count only if this transaction commits.
    pub transaction: Option<Transaction>,
}

impl CommitRequest {
    /// Whether the request names no member. TxnOffsetCommit had no fields for one before KIP-447.
    pub(super) fn is_anonymous(&self) -> bool {
        self.generation < 0 && self.member.is_empty() && self.instance.is_none()
    }
}

/// An offset to commit.
#[derive(Clone, Debug, PartialEq)]
pub struct NewOffset {
    /// The topic's name.
    pub topic: Arc<str>,
    /// [`TopicId::NONE`]: any topic with this name.
    pub topic_id: TopicId,
    /// The partition's number in the topic.
    pub partition: i32,
    /// The offset of the next record that the group will read.
    pub offset: Offset,
    /// The leader epoch of the last record read (KIP-320). [`LeaderEpoch::NONE`] if the client didn't send it.
    pub leader_epoch: LeaderEpoch,
    /// Free text from the client, limited by `offset.metadata.max.bytes`.
    pub metadata: Arc<str>,
}

/// One error code per partition, in the order of the request.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitAnswer(pub Vec<ErrorCode>);

/// Kafka's OffsetFetch request, for one group.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchRequest {
    /// The group's name. A group that doesn't exist has no offsets, which isn't an error.
    pub group: GroupId,
    /// The member's id. `None`, with an `epoch` of -1, if the client isn't a member of a consumer group.
    pub member: Option<MemberId>,
    /// The member epoch or generation.
    pub epoch: i32,
    /// `None`: all partitions with committed offsets.
    pub partitions: Option<TopicPartitions>,
    /// What to answer for partitions with offsets in open transactions.
    pub stability: Stability,
    /// The current cluster metadata, used to leave out offsets committed for a deleted topic of the same name.
    pub image: Arc<MetadataImage>,
}

/// Kafka's `require_stable` (KIP-447).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stability {
    /// The last committed offset, even if an open transaction may replace it.
    #[default]
    Any,
    /// UNSTABLE_OFFSET_COMMIT while an offset of a transaction is pending or being written.
    Required,
}

/// All requested partitions, in the order of the request.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchAnswer(pub Vec<(Arc<str>, Vec<FetchedOffset>)>);

/// A committed offset.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchedOffset {
    /// The partition's number in the topic.
    pub partition: i32,
    /// -1 if no offset is committed.
    pub offset: Offset,
    /// The leader epoch of the last record read. [`LeaderEpoch::NONE`] if none was committed.
    pub leader_epoch: LeaderEpoch,
    /// The client's text from the commit.
    pub metadata: Arc<str>,
    /// With UNSTABLE_OFFSET_COMMIT, the other fields are as if no offset were committed.
    pub error: ErrorCode,
}

/// Kafka's OffsetDelete request.
#[derive(Clone, Debug, PartialEq)]
pub struct OffsetDeletion {
    /// The group whose offsets are deleted.
    pub group: GroupId,
    /// The partitions whose offsets to delete. Refused for topics that a member subscribes to.
    pub partitions: Vec<(Arc<str>, i32)>,
}

/// A classic group, for DescribeGroups.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedGroup {
    /// The state of the group; see [`GroupState`](super::GroupState).
    pub state: super::GroupState,
    /// Empty if the group has never had members.
    pub protocol_type: Arc<str>,
    /// The chosen protocol. Empty unless the group is stable.
    pub protocol: Arc<str>,
    /// All members, including those that haven't joined the next generation yet. Their subscriptions and assignments
    /// are empty unless the group is stable.
    pub members: Vec<super::StoredMember>,
}

/// A group, for ListGroups.
#[derive(Clone, Debug, PartialEq)]
pub struct ListedGroup {
    /// The group's name.
    pub group: GroupId,
    /// The kind of group.
    pub protocol: super::GroupProtocol,
    /// `consumer` for every group of the consumer protocol. Empty for a group that only has offsets.
    pub protocol_type: Arc<str>,
    /// The state's name in Kafka's tools.
    pub state: &'static str,
}
