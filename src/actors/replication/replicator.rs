//! [`Replicator`]: sends the pushes of all leaders over the links to other nodes.

use std::sync::Arc;

use actix::prelude::*;
use async_trait::async_trait;

use super::{CatchUp, LeaderInbox, PushMessage};
use crate::health::WaitTally;
use crate::peer::{Peers, PushError};
use klamm_model::{BrokerId, PartitionId};
use klamm_protocol::Segments;
use klamm_protocol::peer::{Kind, encode_body};

/// A change of the link to a follower's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum LinkEvent {
    /// Unacknowledged pushes may be lost, and the follower's position is unknown.
    Down(BrokerId),
    Up(BrokerId),
    /// It takes messages again after [`SendOutcome::Full`].
    HasRoom(BrokerId),
}

/// The outcome of a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendOutcome {
    Sent,
    /// The link is down. [`LinkEvent::Up`] follows when it is back.
    NotSent,
    /// The link has too much in flight, or the other node doesn't take messages of this size. Not worth reading more
    /// records before the next [`LinkEvent`], which follows when there is room or the node has restarted.
    Full,
}

/// The links that carry records to other nodes.
#[async_trait]
pub trait DataLinks: Send + Sync {
    fn push(&self, to: BrokerId, partition: PartitionId, body: Segments) -> Result<(), PushError>;

    /// Returns when the partition's link takes messages again after [`PushError::Full`], or when it is down.
    async fn room(&self, to: BrokerId, partition: PartitionId);
}

#[async_trait]
impl DataLinks for Peers {
    fn push(&self, to: BrokerId, partition: PartitionId, body: Segments) -> Result<(), PushError> {
        let peer = self.peer(to).ok_or(PushError::Down)?;
        peer.push_for(partition, Kind::PUSH, body)
    }

    async fn room(&self, to: BrokerId, partition: PartitionId) {
        if let Some(peer) = self.peer(to) {
            peer.room_for(partition).await;
        }
    }
}

/// Sends pushes to the followers' nodes. Clones share its state.
#[derive(Clone, Default)]
pub struct Replicator {
    /// `None` on a single node.
    links: Option<Arc<dyn DataLinks>>,
    /// The limits for followers that catch up.
    pub catch_up: CatchUp,
    /// How long records have waited for each replica.
    pub tally: WaitTally,
}

impl Replicator {
    /// `None` on a single node.
    pub fn new(peers: Option<Peers>, tally: WaitTally) -> Replicator {
        Replicator {
            links: peers.map(|peers| Arc::new(peers) as _),
            catch_up: CatchUp::default(),
            tally,
        }
    }

    /// With links of any kind.
    pub fn over(links: Arc<dyn DataLinks>) -> Replicator {
        Replicator {
            links: Some(links),
            ..Replicator::default()
        }
    }

    /// Sends a push to a follower's node. If that isn't possible, `leader` gets a `LinkEvent` when it is.
    pub fn push(
        &self,
        to: BrokerId,
        message: &PushMessage,
        leader: impl FnOnce() -> LeaderInbox<LinkEvent>,
    ) -> SendOutcome {
        let Some(links) = &self.links else {
            return SendOutcome::NotSent;
        };
        let partition = message.partition;
        let body = match encode_body(message) {
            Ok(body) => body,
            Err(error) => {
                log::error!("partition {partition}: can't encode records: {error}");
                return SendOutcome::NotSent;
            }
        };
        match links.push(to, partition, body) {
            Ok(()) => SendOutcome::Sent,
            // All leaders get an event when it is up again.
            Err(PushError::Down) => SendOutcome::NotSent,
            Err(PushError::Full) => {
                let (links, leader) = (links.clone(), leader());
                actix_rt::spawn(async move {
                    links.room(to, partition).await;
                    leader.send(LinkEvent::HasRoom(to));
                });
                SendOutcome::Full
            }
            Err(error @ PushError::TooLarge) => {
                let bytes = message.records.0.len();
                log::error!(
                    "partition {partition}: can't replicate a batch of {bytes} bytes to broker {to}: {error}"
                );
                SendOutcome::Full
            }
        }
    }
}
