//! Group coordination: consumer groups share the partitions of topics and commit their offsets.
//!
//! This is the coordinator logic for one partition of `__consumer_offsets`. It implements [`Core`], so the common
//! coordinator runtime runs it. It supports four protocols.
//!
//! In the classic protocol, members join, one of them (the leader) computes the assignment, and the broker only relays
//! the members' data. The broker therefore supports any protocol type: `consumer`, `connect` and others.
//!
//! In the consumer protocol (KIP-848), the broker computes the assignment, with the assignors in `assignor`. The code
//! is in `consumer`. `dispatch` decides which protocol handles a request.
//!
//! A share group (KIP-932) is such a group with another assignor, and without revocation or offsets. [`crate::share`] has
//! the states of its records. A streams group (KIP-1071) is one that assigns tasks instead of partitions; see [`streams`].
//!
//! The states of a classic group:
//!
//! | state | meaning | ends when |
//! |---|---|---|
//! | Empty | no members; may have offsets | a member joins |
//! | PreparingRebalance | all members must rejoin | all have rejoined, or the timeout expires |
//! | CompletingRebalance | all have rejoined; the leader computes the assignment | the assignment is committed |
//! | Stable | every member has its assignment | a member joins, leaves or changes its subscription |
//! | Dead | the group's deletion is being written | the deletion is committed |
//!
//! When the coordinator moves to another broker, only the data in records survives: the last assigned generation and
//! the offsets. Members that were joining at that time have to join again.
//!
//! Only committed offsets can be fetched or expire. For an offset whose write is still in flight, only its partition
//! and topic id are tracked, so that a deletion decided in the meantime includes it. Offsets that are committed
//! in a transaction wait for its marker (`pending`).
//!
//! Error codes match Apache Kafka 4.3.

mod admin;
mod assignor;
mod committed;
mod consumer;
mod context;
mod dispatch;
mod expiry;
mod heartbeat;
mod ids;
mod join;
mod leave;
mod member;
mod messages;
mod offsets;
mod pending;
mod protocols;
mod rebalance;
mod records;
mod restored;
mod settings;
mod shard;
mod state;
mod static_member;
mod stored;
mod sync;

#[cfg(test)]
mod tests;

pub use assignor::Assignor;
pub use committed::CommitKind;
pub use consumer::streams;
pub use consumer::{
    ClassicMember, ConsumerHeartbeatAnswer, ConsumerHeartbeatRequest, ConsumerRecord,
    ConsumerSettings, CurrentAssignment, DescribedConsumer, DescribedConsumerGroup, GroupEpoch,
    JOIN_EPOCH, LEAVE_EPOCH, MemberMetadata, MemberState, MigrationPolicy, Partitions,
    ResolvedRegex, STATIC_LEAVE_EPOCH, TargetEpoch, Viewer,
};
pub use ids::{GroupId, MemberId};
pub use messages::{
    Answer, CommitAnswer, CommitRequest, DescribedGroup, FetchAnswer, FetchRequest, FetchedOffset,
    HeartbeatRequest, JoinAnswer, JoinRequest, JoinedMember, LeaveAnswer, LeaveRequest,
    LeavingMember, ListedGroup, NamedTopic, NewMembers, NewOffset, OffsetDeletion, Request,
    SkipAssignment, Stability, SyncAnswer, SyncRequest, TopicPartitions,
};
pub use records::GroupRecord;

pub use crate::coordinator::partition_of;
pub use restored::restored_offset;
pub use settings::GroupSettings;
pub use shard::{GroupShard, Purpose};
pub use state::{ConsumerGroupState, GroupProtocol, GroupState};
pub use stored::{CommittedOffset, StoredGroup, StoredMember};

#[cfg(doc)]
use super::coordinator::Core;
