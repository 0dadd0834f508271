//! [`Peers`] and [`PeerHandle`]: how the rest of the node reaches other nodes.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use actix::ArbiterHandle;
use bytes::Bytes;
use futures_util::future::join_all;
use thiserror::Error;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::connection::accept_all;
use super::handlers::Handlers;
use super::hub::Hub;
use super::links::Links;
use super::session::{PushError, Session};
use super::state::{Down, LinkState};
use super::{Conflicts, PeerSettings};
use crate::service::{OnFailure, Services};
use klamm_model::{BrokerId, ClusterId, PartitionId};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, Kind, Lane};

/// How long [`Peers::close`] waits for the peers.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PeerError {
    /// The request wasn't sent.
    #[error(transparent)]
    NotSent(PushError),
    /// The node may have carried out the request.
    #[error("the connection to the node closed before it answered")]
    Lost,
    /// The node may have carried out the request, or may do so later.
    #[error("the node didn't answer within {0:?}")]
    TimedOut(Duration),
    /// The node has answered with an error.
    #[error("the node answered with an error: {0}")]
    Refused(CallError),
}

/// The socket for peers, bound but not accepting yet.
pub struct PeerSocket(TcpListener);

impl PeerSocket {
    /// With the port that was chosen, if the configured one was 0.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// This node's links to all others. Clones share them.
#[derive(Clone)]
pub struct Peers {
    pub(super) hub: Arc<Hub>,
}

impl Peers {
    /// This node's own run.
    pub(crate) fn incarnation(&self) -> klamm_model::Incarnation {
        self.hub.identity().incarnation
    }

    /// Binds the socket for peers.
    pub fn bind(address: SocketAddr) -> io::Result<PeerSocket> {
        let socket = TcpListener::bind(address)?;
        socket.set_nonblocking(true)?;
        Ok(PeerSocket(socket))
    }

    /// Accepts peers, and connects to those that are [introduced](Self::introduce). Control links and all handshakes
    /// run on `control`, which nothing else should use, and data links on `data`.
    pub fn start(
        settings: PeerSettings,
        socket: PeerSocket,
        handlers: Handlers,
        services: &Services,
        control: ArbiterHandle,
        data: &[ArbiterHandle],
    ) -> Peers {
        let hub = Hub::new(
            settings,
            handlers,
            services.clone(),
            control.clone(),
            data.to_vec(),
        );
        let permits = Arc::new(Semaphore::new(hub.settings.connections_max));
        let accepting = hub.clone();
        services.start_on(
            &control,
            "peer_listener",
            OnFailure::Restart,
            async move || {
                let socket = tokio::net::TcpListener::from_std(socket.0.try_clone()?)?;
                tokio::select! {
                    () = accept_all(socket, &accepting, &permits) => {}
                    () = accepting.closing() => {}
                }
                io::Result::Ok(())
            },
        );
        Peers { hub }
    }

    /// Adds a node of the cluster, with its address as `host:port`, and opens links to it. For a known node the
    /// address changes with the next attempt to connect.
    pub fn introduce(&self, node: BrokerId, address: impl Into<String>) {
        self.hub.introduce(node, address.into());
    }

    /// Closes the links to a node, which isn't one of the cluster any more.
    pub async fn forget(&self, node: BrokerId) {
        self.hub.forget(node).await;
    }

    /// Notified when a node is introduced or forgotten.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.hub.links_changed.subscribe()
    }

    /// The addresses that nodes have sent when they connected to this one, while they are connected.
    pub fn announced(&self) -> watch::Receiver<BTreeMap<BrokerId, String>> {
        self.hub.announced.subscribe()
    }

    /// This node belongs to this cluster: refuses peers of others from now on. Open connections stay.
    pub fn join(&self, cluster_id: ClusterId) {
        self.hub.join(cluster_id);
    }

    /// What the handshakes have revealed of mistakes.
    pub fn conflicts(&self) -> &Conflicts {
        &self.hub.conflicts
    }

    /// `None` if the node wasn't introduced.
    pub fn peer(&self, node: BrokerId) -> Option<PeerHandle> {
        let links = self.hub.links(node)?;
        Some(PeerHandle { node, links })
    }

    /// All other nodes of the cluster, by id.
    pub fn all(&self) -> Vec<PeerHandle> {
        let nodes = self.hub.nodes();
        nodes.iter().filter_map(|node| self.peer(*node)).collect()
    }

    /// The nodes that are [just lost](PeerHandle::is_just_lost). Pings all of them first, with this timeout, unless
    /// that has been done since the given time.
    pub async fn just_lost(&self, since: Instant, timeout: Duration) -> Vec<PeerHandle> {
        let mut peers = self.all();
        // The answers don't matter: a peer that is busy or far away isn't lost, and the link of one that has ended is
        // down.
        let pings = peers.iter();
        let pings = pings.map(|peer| peer.call(Kind::PING, Segments::default(), timeout));
        self.hub.liveness.run(since, join_all(pings)).await;
        peers.retain(PeerHandle::is_just_lost);
        peers
    }

    /// Closes all links, and keeps them closed until this is called with `false`. For a node that can't do its work:
    /// the others go on without it, as if the network between them were down.
    pub fn set_isolated(&self, isolated: bool) {
        self.hub.set_isolated(isolated);
    }

    /// Tells all peers that this node stops, and closes the links. Returns after a short timeout if some don't react.
    pub async fn close(&self) {
        let closed = tokio::time::timeout(CLOSE_TIMEOUT, self.hub.close()).await;
        if closed.is_err() {
            log::debug!("some peers didn't close their links before this node stopped");
        }
    }
}

/// How long other nodes may take to notice that a node is gone: a few elections.
const JUST_LOST: Duration = Duration::from_secs(3);

/// This node's links to one other node.
#[derive(Clone)]
pub struct PeerHandle {
    node: BrokerId,
    links: Arc<Links>,
}

impl PeerHandle {
    /// The other node's id.
    pub fn node(&self) -> BrokerId {
        self.node
    }

    /// Sends a request over the control link, and waits for the answer.
    pub async fn call(
        &self,
        kind: Kind,
        body: Segments,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        call(self.links.control.session(), kind, body, timeout).await
    }

    /// The same over the first data link, for requests that are too frequent for the control links' thread.
    pub async fn call_over_data_link(
        &self,
        kind: Kind,
        body: Segments,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        call(self.links.data[0].session(), kind, body, timeout).await
    }

    /// Queues a one-way message for the first data link. Messages arrive in order. When the link goes down, some may be lost.
    pub fn push(&self, kind: Kind, body: Segments) -> Result<(), PushError> {
        self.links.data[0].push(kind, body)
    }

    /// Returns when the first data link takes messages again after [`PushError::Full`], or when it is down.
    pub async fn room(&self) {
        self.links.data[0].room().await;
    }

    /// Like [`Self::push`], over the link that carries this partition.
    pub fn push_for(
        &self,
        partition: PartitionId,
        kind: Kind,
        body: Segments,
    ) -> Result<(), PushError> {
        self.links.for_partition(partition).push(kind, body)
    }

    /// Like [`Self::room`], for the link that carries this partition.
    pub async fn room_for(&self, partition: PartitionId) {
        self.links.for_partition(partition).room().await;
    }

    /// The lane of the link that carries this partition.
    pub fn lane_for(&self, partition: PartitionId) -> Lane {
        self.links.for_partition(partition).lane
    }

    /// Whether a link to the node went down a moment ago and isn't up again. The node may have ended, and the
    /// metadata may not say so yet.
    pub fn is_just_lost(&self) -> bool {
        let is_just_lost = |state: LinkState| match state {
            LinkState::Up { .. }
            | LinkState::Down {
                lost: Down::New, ..
            } => false,
            LinkState::Down { since, .. } => since.elapsed() < JUST_LOST,
        };
        let (control, data) = (self.control(), self.data());
        let states = [*control.borrow(), *data.borrow()];
        states.into_iter().any(is_just_lost)
    }

    /// Returns when the control link and the first data link are up, or when this node ends.
    pub async fn wait_until_back(&self) {
        for mut link in [self.control(), self.data()] {
            let _ = link.wait_for(|it| matches!(it, LinkState::Up { .. })).await;
        }
    }

    /// Bytes that wait to be sent over the first data link.
    pub fn in_flight_bytes(&self) -> usize {
        let session = self.links.data[0].session();
        session.map_or(0, |session| session.in_flight_bytes())
    }

    /// The state of the control link, which tells whether the node is alive.
    pub fn control(&self) -> watch::Receiver<LinkState> {
        self.links.control.state()
    }

    /// The state of the first data link. After each `Up`, earlier messages may have been lost.
    pub fn data(&self) -> watch::Receiver<LinkState> {
        self.links.data[0].state()
    }

    /// The states of all data links.
    pub fn data_lanes(&self) -> Vec<(Lane, watch::Receiver<LinkState>)> {
        self.links
            .data
            .iter()
            .map(|link| (link.lane, link.state()))
            .collect()
    }
}

async fn call(
    session: Option<Arc<Session>>,
    kind: Kind,
    body: Segments,
    timeout: Duration,
) -> Result<Bytes, PeerError> {
    let session = session.ok_or(PeerError::NotSent(PushError::Down))?;
    let mut call = session.call(kind, body).map_err(PeerError::NotSent)?;
    match tokio::time::timeout(timeout, call.answer()).await {
        Ok(Some(Ok(body))) => Ok(body),
        Ok(Some(Err(error))) => Err(PeerError::Refused(error)),
        Ok(None) => Err(PeerError::Lost),
        Err(_) => Err(PeerError::TimedOut(timeout)),
    }
}
