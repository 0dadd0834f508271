//! Broker sessions: the active controller fences brokers that are gone, and unfences those that are back.
//!
//! It goes by the state of this node's control links, on which each broker sends something many times in a session.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use futures_util::future::select_all;
use tokio::sync::watch;
use tokio::time::sleep;

use super::{ChangeError, ControllerHandle};
use crate::peer::{Down, LinkState, Peers};
use klamm_engine::controller::{BrokerSessions, LeaderBalancer, Liveness, urgent_part};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_engine::metadata::{BrokerEpoch, MetadataImage};
use klamm_model::{BrokerId, Incarnation, PartitionId, Uptime, millis, plural};
use klamm_raft::Leadership;

/// How soon a refused change is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Keeps the brokers' sessions while this node's controller is the active one, and moves leadership back to preferred
/// replicas. `busy` tells which partitions are in use. Returns when Raft has stopped.
pub async fn keep_sessions(
    node: BrokerId,
    incarnation: Incarnation,
    session: Duration,
    controller: &ControllerHandle,
    peers: Option<&Peers>,
    busy: impl Fn() -> BTreeSet<PartitionId>,
) {
    let raft = controller.raft();
    let all_peers = || peers.map(Peers::all).unwrap_or_default();
    let (mut leadership, mut images) = (raft.leadership(), raft.image());
    let session_ms = millis(session);
    loop {
        let leads = |now: &Leadership| matches!(now, Leadership::Leader { .. });
        let Ok(term) = leadership.wait_for(leads).await.map(|now| *now) else {
            return;
        };
        let mut balance = LeaderBalancer::new(Uptime::now());
        let mut sessions = BrokerSessions::new(node, incarnation, session_ms, Uptime::now());
        while *leadership.borrow_and_update() == term {
            let now = Uptime::now();
            let (changes, mut links) = (peers.map(Peers::changes), Vec::new());
            for peer in all_peers() {
                let mut link = peer.control();
                sessions.observe(peer.node(), presence(*link.borrow_and_update()), now);
                links.push(link);
            }
            let image = images.borrow_and_update().clone();
            let due = sessions.due(&image, now);
            let elections = match due.is_empty() {
                true => balance.due(&image, now),
                false => None,
            };
            let urgent = Vec::from_iter(due.iter().filter_map(|it| urgent_part(it, &image, &busy)));
            let mut refused = false;
            for change in urgent.into_iter().chain(due) {
                refused |= decide(controller, change).await.is_none();
            }
            if refused {
                sessions.failed();
            }
            if let Some(change) = elections {
                log::info!(
                    "restoring the preferred leader of {}",
                    plural(change.parts(), "partition")
                );
                if let Some(decided) = decide(controller, change).await {
                    balance.decided(&decided, Uptime::now());
                }
            }
            let next = sessions.next_deadline(&image);
            let next = next.map_or(balance.next_due(), |next| next.min(balance.next_due()));
            let rest = match refused {
                true => RETRY_INTERVAL,
                false => Duration::from_millis(u64::try_from(next - now).unwrap_or(0)),
            };
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                changed = images.changed() => if changed.is_err() { return },
                () = any_changed(&mut links) => {}
                Some(_) = async { changes?.changed().await.ok() } => {}
                () = sleep(rest.max(Duration::from_millis(1))) => {}
            }
        }
    }
}

async fn any_changed(links: &mut [watch::Receiver<LinkState>]) {
    let changes = links.iter_mut().map(|link| Box::pin(link.changed()));
    if changes.len() == 0 || select_all(changes).await.0.is_err() {
        pending().await
    }
}

/// `None` if nothing was decided.
async fn decide(controller: &ControllerHandle, change: Change) -> Option<Vec<Decided>> {
    match controller.change_locally(change, Intent::Apply).await {
        Ok(decided) => Some(decided),
        Err(ChangeError::NotActive) => None,
        Err(ChangeError::Refused(refusal)) => {
            log::warn!("the controller can't change the metadata, retrying: {refusal}");
            None
        }
    }
}

/// The active brokers whose registered run is neither this process nor connected to it.
pub(super) fn unreachable(peers: &Peers, image: &MetadataImage) -> Vec<(BrokerId, BrokerEpoch)> {
    let liveness = |id| match peers.peer(id) {
        Some(peer) => presence(*peer.control().borrow()),
        None => Liveness::Alive(peers.incarnation()),
    };
    let active = image.brokers().filter(|it| image.is_active(it.id));
    let unreachable = active.filter(|it| liveness(it.id) != Liveness::Alive(it.incarnation));
    unreachable.map(|it| (it.id, it.epoch)).collect()
}

fn presence(state: LinkState) -> Liveness {
    match state {
        LinkState::Up { incarnation, .. } => Liveness::Alive(incarnation),
        _ if state.is_gone() => Liveness::Gone,
        LinkState::Down {
            lost: Down::Silent, ..
        } => Liveness::Silent,
        LinkState::Down { .. } => Liveness::Disconnected,
    }
}
