//! Runs coordinators: one actor with a state machine ([`Core`]) for each partition of an internal topic that this node
//! leads.
//!
//! A coordinator exists for one leader epoch of its partition. It starts by replaying the records that the log held
//! when the epoch began, once they are committed, and requests wait up to two seconds for that. It appends the
//! records of its core with acks=all in this epoch only, and replays them when they are committed. If the outcome of
//! a write is unknown, because the leader has failed or another epoch has begun, the coordinator ends, and waiting
//! requests get NOT_COORDINATOR. The next coordinator starts from the records.
//!
//! So no answer depends on an uncommitted record, and two coordinators of one partition never decide at the same time.
//!
//! | File | Contents |
//! |---|---|
//! | `actor.rs` | the actor, which carries out the effects of the core |
//! | `writes.rs` | appends records and markers, and replays them when they are committed |
//! | `load.rs` | replays the partition's records |
//! | `lifecycle.rs` | starts and ends coordinators as the leadership of partitions changes |
//! | `handle.rs` | finds the coordinator of a partition, and waits for it |
//!
//! [ADR 0017](../../../docs/internals/adr/0017-coordinators.md) has the reasons.

mod actor;
mod handle;
mod lifecycle;
mod load;
mod writes;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::oneshot;

use crate::partition::TransactionVerifier;
use klamm_engine::coordinator::{Core, Markers, Transaction};
use klamm_model::ErrorCode;

pub use actor::Coordinator;
pub use handle::Coordinators;
pub use lifecycle::{CoordinatorHost, CoordinatorSettings};

/// The obligation to answer one request. Dropped without an answer, it gives NOT_COORDINATOR.
pub type Ticket<A> = oneshot::Sender<Result<A, ErrorCode>>;

/// How coordinators reach the other parties of a transaction, on whichever node.
#[async_trait]
pub trait Participants: Send + Sync {
    /// For a batch of this transaction.
    fn verifier(&self, transaction: &Transaction) -> Arc<dyn TransactionVerifier>;

    /// Returns when the marker is committed in all of the partitions that still exist, however long that takes.
    async fn write_markers(&self, markers: Markers);
}

/// A core that can run here: its tickets are [`Ticket`]s.
pub trait HostedCore:
    Core<Ticket = Ticket<<Self as Core>::Answer>, Request: Unpin> + Send + Unpin + 'static
{
}

impl<C> HostedCore for C where
    C: Core<Ticket = Ticket<<C as Core>::Answer>, Request: Unpin> + Send + Unpin + 'static
{
}
