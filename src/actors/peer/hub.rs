//! [`Hub`]: what all links of a node share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use actix::ArbiterHandle;
use arc_swap::ArcSwap;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::conflicts::{Claim, Conflicts, DUPLICATE};
use super::handlers::Handlers;
use super::handshake::{Established, LocalIdentity};
use super::links::Links;
use super::liveness::LivenessCheck;
use super::roster::{Roster, Side};
use super::session::Session;
use super::{PeerIdentity, PeerSettings};
use crate::service::Services;
use klamm_model::{BrokerId, ClusterId, Incarnation, lock};
use klamm_protocol::Segments;
use klamm_protocol::peer::{Hello, Kind, Lane, Refusal, RefusalCode};

/// The settings, peers and sessions of a node.
pub struct Hub {
    pub settings: PeerSettings,
    pub handlers: Handlers,
    /// Runs the accept loop, and restarts the links.
    pub services: Services,
    pub control_arbiter: ArbiterHandle,
    pub data_arbiters: Vec<ArbiterHandle>,
    pub liveness: LivenessCheck,
    pub conflicts: Conflicts,
    cluster_id: Mutex<Option<ClusterId>>,
    roster: Mutex<Roster>,
    /// Every push reads it. It changes only while `roster` is locked.
    links: ArcSwap<imbl::OrdMap<BrokerId, Arc<Links>>>,
    /// Notified when a node gets links, or loses them.
    pub links_changed: watch::Sender<()>,
    /// See [`Peers::announced`](super::Peers::announced).
    pub announced: watch::Sender<BTreeMap<BrokerId, String>>,
    closing: CancellationToken,
    /// While this is true, there are no connections.
    isolated: watch::Sender<bool>,
    session_ended: Notify,
}

impl Hub {
    pub fn new(
        settings: PeerSettings,
        handlers: Handlers,
        services: Services,
        control_arbiter: ArbiterHandle,
        data_arbiters: Vec<ArbiterHandle>,
    ) -> Arc<Hub> {
        Arc::new(Hub {
            cluster_id: Mutex::new(settings.cluster_id.clone()),
            settings,
            handlers,
            services,
            control_arbiter,
            data_arbiters,
            liveness: LivenessCheck::default(),
            conflicts: Conflicts::default(),
            roster: Mutex::default(),
            links: ArcSwap::default(),
            announced: watch::Sender::default(),
            links_changed: watch::Sender::new(()),
            closing: CancellationToken::new(),
            isolated: watch::Sender::new(false),
            session_ended: Notify::new(),
        })
    }

    pub fn identity(&self) -> LocalIdentity {
        let settings = &self.settings;
        LocalIdentity {
            node: settings.node,
            incarnation: settings.incarnation,
            cluster_id: lock(&self.cluster_id).clone(),
            address: settings.address.clone(),
            secret: settings.secret.clone(),
            tls: settings.tls.mode(),
            versions: settings.versions.clone(),
            frame_bytes_max: settings.frame_bytes_max,
        }
    }

    /// From now on peers of another cluster are refused.
    pub fn join(&self, cluster_id: ClusterId) {
        *lock(&self.cluster_id) = Some(cluster_id);
    }

    /// The node belongs to the cluster. Starts the links to it, unless it was known already.
    pub fn introduce(self: &Arc<Hub>, node: BrokerId, address: String) {
        if node == self.settings.node || self.is_closing() {
            return;
        }
        let mut roster = lock(&self.roster);
        roster.introduce(node, address);
        if self.links(node).is_some() {
            return;
        }
        let links = Arc::new(Links::new(node, self));
        links.all().for_each(|link| link.start(self));
        self.links.rcu(|all| all.update(node, links.clone()));
        self.links_changed.send_replace(());
    }

    /// The node has left the cluster. Ends the links to it.
    pub async fn forget(&self, node: BrokerId) {
        let Some(links) = self.remove_links(node) else {
            return;
        };
        self.links_changed.send_replace(());
        for link in links.all() {
            link.end(self).await;
        }
        lock(&self.roster).forget(node);
    }

    fn remove_links(&self, node: BrokerId) -> Option<Arc<Links>> {
        let _roster = lock(&self.roster);
        self.links.rcu(|all| all.without(&node)).get(&node).cloned()
    }

    pub fn links(&self, node: BrokerId) -> Option<Arc<Links>> {
        self.links.load().get(&node).cloned()
    }

    pub fn nodes(&self) -> Vec<BrokerId> {
        self.links.load().keys().copied().collect()
    }

    /// The node has just connected: it can be reached too.
    pub fn dial_now(&self, node: BrokerId) {
        if let Some(links) = self.links(node) {
            links.all().for_each(|link| link.dial_now());
        }
    }

    pub fn address(&self, node: BrokerId) -> Option<Arc<str>> {
        lock(&self.roster).address(node).map(Arc::from)
    }

    /// The thread for this lane's links with a node.
    pub fn arbiter(&self, node: BrokerId, lane: Lane) -> ArbiterHandle {
        let place = usize::try_from(node.0).unwrap_or(0);
        match Lane::DATA.iter().position(|it| *it == lane) {
            Some(index) if !self.data_arbiters.is_empty() => {
                self.data_arbiters[(place + index) % self.data_arbiters.len()].clone()
            }
            _ => self.control_arbiter.clone(),
        }
    }

    /// Whether this incarnation of the node may connect.
    pub fn check(&self, peer: &PeerIdentity) -> Result<(), Refusal> {
        lock(&self.roster).check(peer.node, peer.incarnation)
    }

    /// Records a hello that takes this node for a member of another cluster.
    pub fn record_claim(&self, hello: &Hello) {
        let is_claim =
            hello.to == self.settings.node && hello.cluster_id != *lock(&self.cluster_id);
        if let Some(cluster_id) = hello.cluster_id.clone().filter(|_| is_claim) {
            let node = hello.node;
            self.conflicts
                .claim
                .send_replace(Some(Claim { node, cluster_id }));
        }
    }

    /// The handshake has compared the clusters only if this node has one.
    pub fn check_cluster(&self, peer: &Established) -> Result<(), Refusal> {
        match (&*lock(&self.cluster_id), &peer.cluster_id) {
            (None, Some(theirs)) => self.conflicts.check_first_cluster(theirs),
            _ => Ok(()),
        }
    }

    /// Another process that is connected with the peer's node id.
    fn rival(&self, peer: &PeerIdentity) -> Option<Incarnation> {
        lock(&self.roster)
            .connected(peer.node)
            .filter(|it| *it != peer.incarnation)
    }

    pub fn has_registered_rival(&self, peer: &PeerIdentity) -> bool {
        self.rival(peer)
            .is_some_and(|it| self.conflicts.is_registered(peer.node, it))
    }

    /// A process with the id of one that still answers is a duplicate. Otherwise a node that has restarted replaces its
    /// former process at once. One with an empty disk or another address has to wait until that process is gone.
    pub async fn check_unique(&self, dialer: &Established) -> Result<(), Refusal> {
        let (node, is_empty) = (dialer.peer.node, dialer.cluster_id.is_none());
        let address = self.announced.borrow().get(&node).cloned();
        let Some((address, rival)) = address.zip(self.rival(&dialer.peer)) else {
            return Ok(());
        };
        let message =
            format!("node {node} is already running at {address}; each node needs its own node.id");
        if (is_empty || self.conflicts.is_registered(node, rival))
            && self.answers(node, rival).await
        {
            return Err(Refusal::new(DUPLICATE, message));
        }
        match !is_empty && dialer.address.as_ref().is_none_or(|it| *it == address) {
            true => Ok(()),
            false => Err(Refusal::new(RefusalCode::Superseded, message)),
        }
    }

    /// Whether this process answers a ping. Its connections may have outlived it.
    async fn answers(&self, node: BrokerId, incarnation: Incarnation) -> bool {
        let session = self.links(node).and_then(|it| it.control.session());
        let Some(session) = session.filter(|it| it.peer().incarnation == incarnation) else {
            return false;
        };
        let Ok(mut ping) = session.call(Kind::PING, Segments::default()) else {
            return false;
        };
        let answer = timeout(self.settings.timing.silent_after / 2, ping.answer()).await;
        matches!(answer, Ok(Some(_)))
    }

    /// Registers the session, and closes those that it replaces.
    pub fn add_session(&self, side: Side, session: &Arc<Session>) -> Result<(), Refusal> {
        let replaced = lock(&self.roster).add_session(side, session)?;
        for session in replaced {
            let message = "a newer connection from the same node replaced this one";
            session.close(Some(Refusal::new(RefusalCode::Superseded, message)));
        }
        // `close` has missed it if its handshake was still under way.
        if self.is_closing() {
            session.close(Some(stopping()));
        }
        if self.is_isolated() {
            session.close(None);
        }
        Ok(())
    }

    /// Records the address of a node that has opened a session.
    pub fn announce(&self, node: BrokerId, address: String) {
        self.announced
            .send_if_modified(|all| all.insert(node, address.clone()) != Some(address));
    }

    pub fn remove_session(&self, session: &Arc<Session>) {
        let (mut roster, node) = (lock(&self.roster), session.peer().node);
        roster.remove_session(session);
        if !roster.has_accepted(node) {
            self.announced
                .send_if_modified(|all| all.remove(&node).is_some());
        }
        drop(roster);
        self.session_ended.notify_waiters();
    }

    /// Closes all sessions, and returns when they have ended.
    pub async fn close(&self) {
        self.closing.cancel();
        for session in lock(&self.roster).sessions() {
            session.close(Some(stopping()));
        }
        loop {
            let ended = self.session_ended.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            if lock(&self.roster).sessions().is_empty() {
                return;
            }
            ended.await;
        }
    }

    /// See [`Peers::set_isolated`](super::Peers::set_isolated).
    pub fn set_isolated(&self, isolated: bool) {
        self.isolated.send_replace(isolated);
        if isolated {
            for session in lock(&self.roster).sessions() {
                session.close(None);
            }
        }
    }

    pub fn is_isolated(&self) -> bool {
        *self.isolated.borrow()
    }

    /// Returns when this node may connect to others.
    pub async fn not_isolated(&self) {
        // The sender exists as long as the hub.
        let _ = self
            .isolated
            .subscribe()
            .wait_for(|isolated| !isolated)
            .await;
    }

    pub fn is_closing(&self) -> bool {
        self.closing.is_cancelled()
    }

    /// Returns when [`Hub::close`] is called.
    pub async fn closing(&self) {
        self.closing.cancelled().await;
    }
}

/// The reason that peers get when this node stops.
pub fn stopping() -> Refusal {
    Refusal::new(RefusalCode::Stopping, "it is shutting down")
}
