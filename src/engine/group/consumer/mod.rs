//! Consumer groups of the new protocol (KIP-848). The coordinator computes the assignment. Each member moves from the
//! partitions that it owns to its target at its own pace, directed by the answers to its heartbeats.
//!
//! Three numbers describe a group's progress. The *group epoch* rises when members join or leave, when subscriptions
//! change, and when topics change. An assignor ([`super::assignor`]) computes a new *target assignment* for each group
//! epoch. Each member has a *member epoch*: the epoch of the last target that it has entered. A member that sends a
//! wrong epoch is fenced and has to start again.
//!
//! | state | meaning |
//! |---|---|
//! | Empty | no members; may have offsets |
//! | Assigning | the target for the current group epoch hasn't been computed yet |
//! | Reconciling | the target is computed, but some members don't have all of their partitions yet |
//! | Stable | all members have their target assignment |
//!
//! | file | content |
//! |---|---|
//! | `heartbeat.rs` | handling of the members' heartbeats |
//! | `membership.rs` | joining, rejoining, leaving |
//! | `subscription.rs` | subscriptions by name and by regular expression, and detection of topic changes |
//! | `viewer.rs` | which topics a member may see |
//! | `target.rs` | the target assignment |
//! | `reconcile.rs` | a member's next step towards its target |
//! | `state.rs`, `stored.rs`, `records.rs` | a group's state, and its records in Kafka's formats |
//! | `share_records.rs` | the formats of those records in a share group |
//! | `streams/` | what a streams group has in addition |
//! | `draft.rs`, `group.rs` | how decisions are made one after another, and written |
//! | `classic_members.rs`, `migration.rs` | members of the classic protocol, and groups that change their protocol |
//!
//! For the reason why decisions are made on a draft, see [ADR 0018](../../../../docs/internals/adr/0018-group-decisions.md).

mod admin;
mod classic_members;
mod draft;
mod group;
mod heartbeat;
mod membership;
mod messages;
mod migration;
mod partition_fields;
mod partitions;
mod reconcile;
mod records;
mod settings;
pub(super) mod share_records;
mod state;
mod stored;
pub mod streams;
mod subscription;
mod target;
#[cfg(test)]
mod tests;
mod viewer;

pub(super) use group::{ConsumerGroup, Wait};
pub(super) use heartbeat::check as check_heartbeat;
pub(super) use migration::upgrade;
pub(super) use state::{ConsumerMember, ConsumerState};

pub use messages::{
    ConsumerHeartbeatAnswer, ConsumerHeartbeatRequest, DescribedConsumer, DescribedConsumerGroup,
    JOIN_EPOCH, LEAVE_EPOCH,
};
pub use partitions::Partitions;
pub use settings::{ConsumerSettings, MigrationPolicy};
pub use stored::{
    AssignmentEpochs, ClassicMember, ConsumerRecord, CurrentAssignment, GroupEpoch, MemberMetadata,
    MemberState, ResolvedRegex, STATIC_LEAVE_EPOCH, TargetEpoch,
};
pub use viewer::Viewer;
