//! Hands the messages of other nodes to the replicas that they are for.

use std::sync::Arc;

use futures_util::future::{FutureExt, join_all, pending};
use tokio::sync::watch;

use super::directory::Partitions;
use crate::peer::{LinkState, PeerHandle, PeerReceiver, Peers, Received, Session};
use crate::replication::{AckMessage, LinkEvent, PushMessage};
use klamm_protocol::peer::{Kind, Lane, decode_body};

/// Hands pushes to followers, and their replies to leaders.
pub struct ReplicationReceiver {
    partitions: Partitions,
}

impl ReplicationReceiver {
    /// For [`Handlers::receive`](crate::peer::Handlers::receive).
    pub fn new(partitions: Partitions) -> ReplicationReceiver {
        ReplicationReceiver { partitions }
    }
}

impl PeerReceiver for ReplicationReceiver {
    /// Drops what can't be delivered: the leader asks the follower again.
    fn receive(&self, from: &Arc<Session>, messages: Vec<Received>) {
        let directory = self.partitions.current();
        let node = from.peer().node;
        for received in messages {
            let delivered = match received.kind {
                Kind::PUSH => decode_body::<PushMessage>(&received.body).map(|message| {
                    if let Some(partition) = directory.by_id(&message.partition) {
                        partition.pushed(message, from.clone(), received);
                    }
                }),
                Kind::ACK => decode_body::<AckMessage>(&received.body).map(|message| {
                    let partition = directory.by_id(&message.partition);
                    if let (Some(partition), Some(reply)) = (partition, message.reply()) {
                        partition.follower_replied(from.peer(), reply);
                    }
                }),
                other => {
                    log::debug!("ignoring a message of unknown kind {other} from broker {node}");
                    Ok(())
                }
            };
            if let Err(error) = delivered {
                log::warn!("can't decode a replication message from broker {node}: {error}");
            }
        }
    }
}

/// Notifies the leaders whenever their data link goes down or up.
pub async fn follow_links(peers: &Peers, partitions: &Partitions) {
    let follow = async |peer: PeerHandle| {
        let lanes = peer.data_lanes().into_iter();
        join_all(lanes.map(|(lane, state)| follow_link(&peer, lane, state, partitions))).await
    };
    let mut changes = peers.changes();
    loop {
        changes.mark_unchanged();
        let all = join_all(peers.all().into_iter().map(&follow));
        tokio::select! {
            _ = changes.changed() => {}
            () = all.then(|_| pending()) => {}
        }
    }
}

async fn follow_link(
    peer: &PeerHandle,
    lane: Lane,
    mut state: watch::Receiver<LinkState>,
    partitions: &Partitions,
) {
    // All partitions depend on the first link.
    let is_affected = |id| lane == Lane::Data || lane == peer.lane_for(id);
    state.mark_changed();
    while state.changed().await.is_ok() {
        let event = match *state.borrow_and_update() {
            LinkState::Up { .. } => LinkEvent::Up(peer.node()),
            LinkState::Down { .. } => LinkEvent::Down(peer.node()),
        };
        for partition in partitions
            .current()
            .partitions()
            .filter(|it| is_affected(it.id()))
        {
            partition.link_changed(event);
        }
    }
}
