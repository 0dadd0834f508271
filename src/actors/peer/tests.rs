//! Tests of links whose actors fail. `tests/peer_links` tests the rest.

use std::sync::Arc;
use std::time::Duration;

use actix::{Arbiter, System};

use super::*;
use crate::chaos::Fault;
use crate::status::{ActorStatus, Registry, State};

const TIMEOUT: Duration = Duration::from_secs(20);

struct TestNode {
    peers: Peers,
    registry: Registry,
    address: String,
}

fn node(id: i32, silent_after: Duration) -> TestNode {
    let settings = PeerSettings {
        node: BrokerId(id),
        incarnation: Incarnation::random(),
        cluster_id: None,
        secret: PeerSecret::new(b"a secret for tests, and long enough"),
        tls: LinkTls::default(),
        resolver: klamm_transport::Resolver::system(),
        address: None,
        versions: VERSIONS,
        timing: Timing {
            alive_interval: Duration::from_millis(50),
            silent_after,
            data_silent_after: silent_after,
        },
        connections_max: 16,
        frame_bytes_max: 1024 * 1024,
        in_flight_bytes_max: 1024 * 1024,
        handshake_timeout: Duration::from_millis(500),
    };
    let socket = Peers::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_address().unwrap().to_string();
    let registry = Registry::default();
    let [control, data] = [(); 2].map(|()| Arbiter::new().handle());
    let handlers = Handlers::default();
    let services = crate::service::Services::new(&registry);
    let peers = Peers::start(settings, socket, handlers, &services, control, &[data]);
    TestNode {
        peers,
        registry,
        address,
    }
}

async fn two(silent_after: Duration) -> (TestNode, TestNode) {
    let (one, two) = (node(1, silent_after), node(2, silent_after));
    one.peers.introduce(BrokerId(2), two.address.clone());
    two.peers.introduce(BrokerId(1), one.address.clone());
    for (node, other) in [(&one, 2), (&two, 1)] {
        let peer = node.peers.peer(BrokerId(other)).unwrap();
        for mut state in [peer.control(), peer.data()] {
            let up = state.wait_for(|state| matches!(state, LinkState::Up { .. }));
            tokio::time::timeout(TIMEOUT, up).await.unwrap().unwrap();
        }
    }
    (one, two)
}

/// Injects a fault into an actor of node 1. Returns why the link went down, when it is up again.
async fn broken(kind: &str, name: &str, fault: Fault) -> (Down, Arc<ActorStatus>) {
    loop {
        if let Some(seen) = try_to_break(kind, name, fault).await {
            return seen;
        }
    }
}

/// `None` if the link was up again before the test could see it down.
async fn try_to_break(kind: &str, name: &str, fault: Fault) -> Option<(Down, Arc<ActorStatus>)> {
    // A panic may take a while to print its backtrace, which must not count as silence.
    let silent_after = match fault {
        Fault::Stall(time) => time / 2,
        _ => TIMEOUT,
    };
    let (one, two) = two(silent_after).await;
    // The acceptor's actor starts a little after the link is up for the dialer.
    let status = loop {
        match one.registry.find(kind, name) {
            Some(status) if status.state() == State::Running => break status,
            _ => tokio::task::yield_now().await,
        }
    };
    // Node 1 has either opened the link or accepted it.
    let peer = match kind {
        "peer_link" => one.peers.peer(BrokerId(2)),
        _ => two.peers.peer(BrokerId(1)),
    };
    let peer = peer.unwrap();
    let mut state = match name.ends_with("control") {
        true => peer.control(),
        false => peer.data(),
    };
    let LinkState::Up { since: before, .. } = *state.borrow() else {
        panic!("the link isn't up");
    };
    while !status.faults.inject(fault) {
        tokio::task::yield_now().await;
    }
    let down =
        state.wait_for(|state| !matches!(state, LinkState::Up { since, .. } if *since == before));
    let lost = match tokio::time::timeout(TIMEOUT, down).await {
        Ok(Ok(state)) => match *state {
            LinkState::Down { lost, .. } => lost,
            LinkState::Up { .. } => return None,
        },
        _ => panic!("the link stays up"),
    };
    let again =
        state.wait_for(|state| matches!(state, LinkState::Up { since, .. } if *since != before));
    tokio::time::timeout(TIMEOUT, again).await.unwrap().unwrap();
    Some((lost, status))
}

#[test]
fn a_link_whose_actor_fails_goes_down_and_the_next_actor_connects_again() {
    System::new().block_on(async {
        for name in ["2-control", "2-data"] {
            for fault in [Fault::Panic, Fault::Stop] {
                let (lost, status) = broken("peer_link", name, fault).await;
                assert_eq!(lost, Down::Broken);
                assert_eq!(status.restarts(), 1);
            }
        }
    });
}

#[test]
fn a_connection_whose_actor_fails_is_closed_and_the_peer_connects_again() {
    System::new().block_on(async {
        for name in ["2-control", "2-data"] {
            for fault in [Fault::Panic, Fault::Stop] {
                let (lost, _) = broken("peer_connection", name, fault).await;
                assert_eq!(lost, Down::Reset);
            }
        }
    });
}

#[test]
fn a_stalled_connection_is_silent() {
    System::new().block_on(async {
        let stall = Fault::Stall(Duration::from_secs(1));
        let (lost, _) = broken("peer_connection", "2-control", stall).await;
        assert_eq!(lost, Down::Silent);
    });
}
