//! The links between the nodes of a cluster.
//!
//! Each node opens two kinds of link to each other node. The *control* link carries requests and their answers: Raft,
//! heartbeats, and changes for the active controller. It runs on a thread of its own, which a busy data plane can't
//! delay. The *data* link carries records to followers and their acknowledgements back, and the requests of transactions.
//! It runs on an arbiter, and a node with several arbiters spreads its partitions over up to four data links. Only the
//! node that has opened a link sends requests and pushes on it. So an acknowledgement never waits behind the records that
//! its sender pushes itself.
//!
//! | File | Contents |
//! |---|---|
//! | `handle` | [`Peers`] and [`PeerHandle`]: what the rest of the node uses |
//! | `hub` | what all links of a node share |
//! | `links` | the links to one peer, and the partitions of each |
//! | `link` | `PeerLink`, the actor that keeps a link to a peer open |
//! | `connection` | `PeerConnection`, the actor of a connection that a peer has opened |
//! | `client_lane` | further connections, on which a node is a client of another one |
//! | `checksummed` | their frames, if they have no TLS |
//! | `visitor` | a request from a process that wants to become a node |
//! | `handshake` | both sides prove who they are |
//! | `tls` | [`LinkTls`]: encryption, if it is configured |
//! | `drive` | the read and write loops of an open connection |
//! | `session` | an open connection: its bounded send queue, and requests that wait for answers |
//! | `state` | [`LinkState`]: whether a link is up, and if not, why |
//! | `liveness` | lets callers share a round of pings |
//! | `roster` | the nodes of the cluster, and the present incarnation of each |
//! | `conflicts` | [`Conflicts`]: duplicate node ids, and peers of other clusters |
//! | `handlers` | the handlers of requests and messages |
//! | `gauges`, `traffic` | the numbers that links publish |
//! | `raft_transport` | Raft's messages to other voters |
//!
//! The links are the failure detector too. A process that has ended resets its connections and refuses new ones, so
//! [`LinkState`] changes within milliseconds. A process that hangs is noticed after [`Timing::silent_after`].

mod backoff;
mod checksummed;
mod client_lane;
mod conflicts;
mod connection;
mod drive;
mod gauges;
mod handle;
mod handlers;
mod handshake;
mod hub;
mod link;
mod links;
mod liveness;
mod raft_transport;
mod roster;
mod session;
mod state;
#[cfg(all(test, feature = "chaos"))]
mod tests;
mod tls;
mod traffic;
mod typed;
mod visitor;

use std::ops::RangeInclusive;
use std::time::Duration;

use klamm_config::{Config, Secret};
use klamm_model::{BrokerId, ClusterId, Incarnation};
use klamm_protocol::peer::{PeerSecret, VERSIONS};
use klamm_transport::{Resolver, TlsError};

pub use backoff::REDIAL_INTERVAL_MAX;
pub use checksummed::Checksummed;
pub use client_lane::{ClientLaneError, ClientSocket};
pub use conflicts::{Claim, Conflicts};
pub use drive::Timing;
pub use handle::{PeerError, PeerHandle, PeerSocket, Peers};
pub use handlers::{ClientService, Handlers, PeerReceiver, PeerService};
pub use raft_transport::RaftLinks;
pub use session::{PushError, Received, Session, SessionLimits};
pub use state::{Down, LinkState};
pub use tls::LinkTls;
pub(crate) use typed::decode_with_enums;
pub use visitor::{Visit, visit};

// For programs written against 0.2.0.
#[doc(hidden)]
pub use Handlers as Services;

use session::assumed_frame_bytes_max;

/// A peer's identity, which it has proved in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// Its id.
    pub node: BrokerId,
    /// New with each start of its process.
    pub incarnation: Incarnation,
    /// The version of the peer protocol that both sides use.
    pub version: u16,
}

/// This node's identity and limits for its links.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    /// Its id.
    pub node: BrokerId,
    /// New with each start of the process.
    pub incarnation: Incarnation,
    /// `None` before this node has joined a cluster; see [`Peers::join`].
    pub cluster_id: Option<ClusterId>,
    /// Where other nodes reach it, as `host:port`. It tells each one that it connects to.
    pub address: Option<String>,
    /// The same on all nodes of the cluster.
    pub secret: PeerSecret,
    /// Whether links are encrypted.
    pub tls: LinkTls,
    /// Looks up the host names of peers.
    pub resolver: Resolver,
    /// [`klamm_protocol::peer::VERSIONS`], except in tests.
    pub versions: RangeInclusive<u16>,
    /// Heartbeats and timeouts.
    pub timing: Timing,
    /// Connections that peers may open.
    pub connections_max: usize,
    /// The largest frame that this node accepts.
    pub frame_bytes_max: usize,
    /// For each connection and direction.
    pub in_flight_bytes_max: usize,
    /// For connections that peers open.
    pub handshake_timeout: Duration,
}

/// How much longer than a control link a data link may be silent.
const DATA_SILENCE_FACTOR: u32 = 5;

impl PeerSettings {
    /// From the config.
    pub fn of(
        config: &Config,
        secret: &Secret,
        incarnation: Incarnation,
    ) -> Result<PeerSettings, TlsError> {
        let cluster = &config.cluster;
        let listener = &config.listeners.peer;
        let silent_after = Duration::from_millis(cluster.broker_session_timeout_ms);
        Ok(PeerSettings {
            node: config.node.id,
            incarnation,
            cluster_id: None,
            address: None,
            secret: PeerSecret::new(secret.as_bytes()),
            tls: LinkTls::new(listener.tls)?,
            resolver: Resolver::system(),
            versions: VERSIONS,
            timing: Timing {
                alive_interval: Duration::from_millis(cluster.broker_heartbeat_interval_ms),
                silent_after,
                data_silent_after: silent_after * DATA_SILENCE_FACTOR,
            },
            connections_max: listener.connections_max,
            frame_bytes_max: listener.frame_bytes_max,
            in_flight_bytes_max: listener.in_flight_bytes_max,
            handshake_timeout: Duration::from_millis(listener.handshake_timeout_ms),
        })
    }

    /// `peer_accepts` is the peer's `frame_bytes_max`. Earlier builds don't send it.
    fn session_limits(&self, peer_accepts: Option<usize>) -> SessionLimits {
        let assumed = || assumed_frame_bytes_max(self.frame_bytes_max);
        SessionLimits {
            frame_bytes_max: peer_accepts.unwrap_or_else(assumed),
            in_flight_bytes_max: self.in_flight_bytes_max,
        }
    }
}
