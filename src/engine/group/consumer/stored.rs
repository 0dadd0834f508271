//! The content of a consumer group's records. This is all the state that survives a change of coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::super::MemberId;
use super::Partitions;
use super::streams::{StreamsMember, Topology};
use klamm_model::{Timestamp, TopicId};

/// The member epoch of a static member that has left temporarily.
pub const STATIC_LEAVE_EPOCH: i32 = -2;

/// The approximate size of a record without its value, in bytes. The key contains the group and the member.
const RECORD_WEIGHT: usize = 128;

/// A change to a consumer group. `None` deletes the item.
#[derive(Clone, Debug, PartialEq)]
pub enum ConsumerRecord {
    /// Kafka's `ConsumerGroupMetadata`.
    Group(Option<GroupEpoch>),
    /// Kafka's `ConsumerGroupMemberMetadata`.
    Member(MemberId, Option<MemberMetadata>),
    /// Kafka's `ConsumerGroupTargetAssignmentMetadata`.
    TargetEpoch(Option<TargetEpoch>),
    /// Kafka's `ConsumerGroupTargetAssignmentMember`.
    Target(MemberId, Option<Partitions>),
    /// Kafka's `ConsumerGroupCurrentMemberAssignment`.
    Current(MemberId, Option<CurrentAssignment>),
    /// Kafka's `ConsumerGroupRegularExpression`, identified by the expression.
    Regex(Arc<str>, Option<ResolvedRegex>),
    /// Kafka's `StreamsGroupTopology`.
    Topology(Option<Arc<Topology>>),
}

impl ConsumerRecord {
    /// The approximate size in bytes.
    pub(in super::super) fn weight(&self) -> usize {
        let partitions = |set: &Partitions| 24 * set.by_topic().len() + 4 * set.len();
        let content = match self {
            ConsumerRecord::Member(_, Some(metadata)) => metadata.size(),
            ConsumerRecord::Target(_, Some(target)) => partitions(target),
            ConsumerRecord::Current(_, Some(current)) => {
                let epochs = 4 * current.since.len();
                partitions(&current.assigned) + partitions(&current.revoking) + epochs
            }
            ConsumerRecord::Regex(_, Some(resolved)) => {
                resolved.topics.iter().map(|name| name.len() + 2).sum()
            }
            ConsumerRecord::Topology(Some(topology)) => topology.size(),
            _ => 0,
        };
        content + RECORD_WEIGHT
    }
}

/// The group epoch, and a hash of the topics' metadata when it began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupEpoch {
    /// Rises with each change that requires a new assignment. Never 0 in an existing group.
    pub epoch: i32,
    /// A hash of the metadata of the subscribed topics when the epoch began. 0 in a streams group that isn't ready.
    pub metadata_hash: i64,
}

/// The epoch and the time of the target assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetEpoch {
    /// The group epoch that the target was computed for.
    pub epoch: i32,
    /// When the target was computed, by the coordinator's clock. A group without members has been empty since then.
    pub timestamp: Timestamp,
}

/// The data that a member sends about itself.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberMetadata {
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's `client.rack`.
    pub rack: Option<Arc<str>>,
    /// The client id from the header of the member's latest request.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The topics that it subscribes to by name.
    pub topic_names: BTreeSet<Arc<str>>,
    /// A regular expression. The member also subscribes to all topics whose whole name matches it.
    pub topic_regex: Option<Arc<str>>,
    /// -1 if the member has never sent one.
    pub rebalance_timeout_ms: i32,
    /// The name of the assignor that the member prefers.
    pub assignor: Option<Arc<str>>,
    /// The additional data of a classic member. `None`: the member uses the consumer protocol.
    pub classic: Option<ClassicMember>,
    /// `None` unless this is a streams group.
    pub streams: Option<StreamsMember>,
}

impl MemberMetadata {
    /// The approximate size in bytes.
    pub(in super::super) fn size(&self) -> usize {
        let length = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| text.len());
        let names: usize = self.topic_names.iter().map(|name| name.len() + 32).sum();
        let protocols = self.classic.iter().flat_map(|classic| &classic.protocols);
        let protocols = protocols.map(|(name, metadata)| name.len() + metadata.len());
        length(&self.instance)
            + length(&self.rack)
            + length(&self.topic_regex)
            + length(&self.assignor)
            + self.client_id.len()
            + self.client_host.len()
            + names
            + protocols.sum::<usize>()
            + self.streams.as_ref().map_or(0, StreamsMember::size)
    }
}

/// The additional data of a member that uses the classic protocol.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClassicMember {
    /// The member is removed after this long without a heartbeat.
    pub session_timeout_ms: i32,
    /// The supported protocols with the member's metadata, in the member's order of preference.
    pub protocols: Vec<(Arc<str>, Bytes)>,
}

/// A member's progress towards its target assignment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CurrentAssignment {
    /// The member epoch, or [`STATIC_LEAVE_EPOCH`].
    pub epoch: i32,
    /// The epoch before the current one. The member may still use it if it hasn't received the answer with the new one.
    pub previous_epoch: i32,
    /// The member's reconciliation state.
    pub state: MemberState,
    /// The partitions that the member has been assigned so far.
    pub assigned: Partitions,
    /// The partitions being revoked. The member owns them until it confirms that it has given them up.
    pub revoking: Partitions,
    /// The assignment epoch of each of these partitions.
    pub since: AssignmentEpochs,
}

/// For each partition that a member owns, the epoch in which it was assigned. A commit that the member started in that
/// epoch or a later one is still valid (KIP-1251).
pub type AssignmentEpochs = BTreeMap<(TopicId, i32), i32>;

/// Kafka's `MemberState`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberState {
    /// The member owns all partitions that its epoch assigns to it.
    #[default]
    Stable,
    /// The member has to revoke partitions before it can continue.
    UnrevokedPartitions,
    /// Other members have to revoke partitions before this member gets them.
    UnreleasedPartitions,
}

/// The topics that a regular expression matched.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedRegex {
    /// The names of all topics that the expression matched.
    pub topics: BTreeSet<Arc<str>>,
    /// The version of the metadata that the expression was resolved with.
    pub version: i64,
    /// When it was resolved.
    pub timestamp: Timestamp,
}
