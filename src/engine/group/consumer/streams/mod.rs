//! Streams groups (KIP-1071): consumer groups whose members are given the tasks of a Kafka Streams application.
//!
//! Membership, epochs and reconciliation are those of consumer groups, because [`TaskSet`] presents tasks as partitions.
//!
//! | file | content |
//! |---|---|
//! | `topology.rs` | the topics that each part of the application reads and writes |
//! | `layout.rs` | the numbers of tasks, and the internal topics, that follow from the existing topics |
//! | `tasks.rs` | active and standby tasks, and when a member may take one |
//! | `assignor.rs` | the target assignment |
//! | `heartbeat.rs`, `messages.rs` | the members' heartbeats |
//! | `transient.rs` | what the coordinator knows of a group besides its records |
//! | `endpoints.rs` | which host answers queries for which partition |
//! | `records.rs` | the group's records in Kafka's formats |

mod assignor;
mod endpoints;
mod heartbeat;
mod layout;
mod messages;
pub(in crate::group) mod records;
mod tasks;
#[cfg(test)]
mod tests;
mod topology;
mod transient;

pub(in crate::group) use heartbeat::check;
pub(super) use heartbeat::heartbeat;
pub(super) use tasks::reconcile_tasks;
pub(super) use transient::Transient;

pub use endpoints::{Endpoint, ServedPartitions};
pub use layout::Layout;
pub use messages::{
    DescribedStreams, Progress, Status, StatusCode, StreamsHeartbeatAnswer,
    StreamsHeartbeatRequest, StreamsMember, TaskOffsets,
};
pub use tasks::{Role, SubtopologyId, Task, TaskSet};
pub use topology::{Copartitioning, InternalTopic, Subtopology, Topology};
