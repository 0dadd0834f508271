//! The sending side of replication, which all leaders of a node share.
//!
//! A leader hands its pushes to the [`Replicator`], which sends them over the links to other nodes. Nothing waits in
//! between: if a link is full or down the leader is told so, and again when it can go on. [`CatchUp`] limits what
//! followers that catch up may take of the links.

mod catch_up;
mod inbox;
mod messages;
mod replicator;

pub use catch_up::{CatchUp, keep_throttles};
pub use replicator::Replicator;

pub(crate) use catch_up::{Turn, TurnGranted};
pub(crate) use inbox::LeaderInbox;
pub(crate) use messages::{AckMessage, FollowerReply, PushMessage};
pub(crate) use replicator::{LinkEvent, SendOutcome};

#[cfg(test)]
pub(crate) use replicator::DataLinks;
