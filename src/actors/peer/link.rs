//! A link to a peer: keeps one connection open, and opens the next one when it breaks.
//!
//! Messages don't pass through the actor's mailbox but through the [`Session`] of the present connection. The
//! connection's loop runs in the actor's context: if the actor ends the connection does too, and if it is stalled the
//! connection is silent. A restarted actor opens a new connection.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use arc_swap::ArcSwapOption;
use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::backoff::{Attempt, DialBackoff, REDIAL_INTERVAL_MAX};
use super::conflicts::DUPLICATE;
use super::drive::{Ended, drive};
use super::gauges::LinkGauges;
use super::handshake::{Established, HandshakeError, dial, io_error, tls_mismatch};
use super::hub::Hub;
use super::roster::Side;
use super::session::{PushError, Session};
use super::state::{DialError, Down, LinkState, down_after, down_after_dialing};
use crate::handle::Handle;
use crate::socket::send_at_once;
use crate::status::{ActorStatus, Kind, Registration};
use klamm_config::TlsMode;
use klamm_model::BrokerId;
use klamm_protocol::Segments;
use klamm_protocol::peer::{DATA_LANES_VERSION, Kind as MessageKind, Lane};
use klamm_transport::{Resolved, Stream};

/// Only faults are sent to the actor.
const MAILBOX_CAPACITY: usize = 16;
/// A connection that lasts for less counts as a failed attempt.
const HELD_MIN: Duration = Duration::from_secs(1);

/// The link, across restarts of its actor.
pub struct Link {
    pub(super) node: BrokerId,
    pub(super) lane: Lane,
    session: ArcSwapOption<Session>,
    state: watch::Sender<LinkState>,
    /// For an additional data link: the state of the first one, which tells whether the peer supports more.
    first: Option<watch::Receiver<LinkState>>,
    /// The peer can be reached: don't wait for the backoff.
    dial_now: Notify,
    /// The peer has left the cluster.
    ended: CancellationToken,
    gauges: Arc<LinkGauges>,
    actor: Handle<PeerLink>,
    _registration: Registration,
}

impl Link {
    pub(super) fn new(
        node: BrokerId,
        lane: Lane,
        first: Option<watch::Receiver<LinkState>>,
        hub: &Hub,
    ) -> Arc<Link> {
        let state = LinkState::Down {
            lost: Down::New,
            why: Down::New,
            since: Instant::now(),
        };
        let state = watch::Sender::new(state);
        let gauges = Arc::new(LinkGauges::new(state.subscribe()));
        let name = format!("{node}-{lane}");
        let status = ActorStatus::new(Kind::PeerLink, name, gauges.clone());
        Arc::new(Link {
            node,
            lane,
            session: ArcSwapOption::empty(),
            state,
            first,
            dial_now: Notify::new(),
            ended: CancellationToken::new(),
            gauges,
            _registration: hub.services.registry().register(status.clone()),
            actor: Handle::new(status, MAILBOX_CAPACITY),
        })
    }

    /// The present connection, if there is one.
    pub(super) fn session(&self) -> Option<Arc<Session>> {
        self.session.load_full()
    }

    /// The protocol version of the present connection.
    pub(super) fn version(&self) -> Option<u16> {
        self.session.load().as_ref().map(|it| it.peer().version)
    }

    /// Returns when it takes messages again after [`PushError::Full`], or when it is down.
    pub(super) async fn room(&self) {
        if let Some(session) = self.session() {
            session.room().await;
        }
    }

    /// Queues a one-way message.
    pub(super) fn push(&self, kind: MessageKind, body: Segments) -> Result<(), PushError> {
        match &*self.session.load() {
            Some(session) => session.push(kind, body),
            None => Err(PushError::Down),
        }
    }

    pub(super) fn state(&self) -> watch::Receiver<LinkState> {
        self.state.subscribe()
    }

    /// Connects without waiting for the backoff.
    pub(super) fn dial_now(&self) {
        if self.session.load().is_none() {
            self.dial_now.notify_one();
        }
    }

    fn up(&self, session: &Arc<Session>, is_tls: bool) {
        let peer = session.peer();
        self.session.store(Some(session.clone()));
        self.gauges.connected(session);
        self.state.send_replace(LinkState::Up {
            incarnation: peer.incarnation,
            version: peer.version,
            since: Instant::now(),
        });
        log::info!(
            "the {} link to node {} is up: incarnation {}, version {}{}",
            self.lane,
            self.node,
            peer.incarnation,
            peer.version,
            if is_tls { ", TLS" } else { "" }
        );
    }

    /// Logs only the first of several attempts with the same result. The state changes before the session is removed,
    /// so a caller that finds no session can rely on the state.
    fn down(&self, why: Down, reason: &dyn fmt::Display) {
        let before = *self.state.borrow();
        let (lost, since) = match before {
            LinkState::Up { .. } => (why, Instant::now()),
            LinkState::Down { lost, since, .. } => (lost, since),
        };
        let reason = reason.to_string();
        let is_new = self.gauges.failed(&reason);
        if is_new || matches!(before, LinkState::Up { .. }) {
            log::warn!(
                "the {} link to node {} is down: {reason}",
                self.lane,
                self.node
            );
        }
        let now = LinkState::Down { lost, why, since };
        self.state.send_if_modified(|state| {
            let is_other = *state != now;
            *state = now;
            is_other
        });
        self.session.store(None);
    }

    /// Starts the actor, and a service that restarts it until the node closes its links.
    pub(super) fn start(self: &Arc<Link>, hub: &Arc<Hub>) {
        let (link, shared, arbiter) =
            (self.clone(), hub.clone(), hub.arbiter(self.node, self.lane));
        let start = move |alive| {
            let actor = PeerLink {
                link: link.clone(),
                hub: shared.clone(),
                _alive: alive,
            };
            PeerLink::start_in_arbiter(&arbiter, move |_| actor)
        };
        hub.services.keep_alive(
            &hub.control_arbiter,
            &self.service(),
            self.actor.clone(),
            start,
        );
    }

    /// Ends the actor and its service.
    pub(super) async fn end(&self, hub: &Hub) {
        self.ended.cancel();
        hub.services.stop(&self.service()).await;
    }

    fn service(&self) -> String {
        format!("{}_link_{}", self.lane, self.node)
    }

    /// Connects again and again, and drives each connection until it ends.
    async fn run(self: Arc<Link>, hub: Arc<Hub>) {
        let mut backoff = DialBackoff::default();
        while !hub.is_closing() {
            let dialed = tokio::select! {
                dialed = self.dial_when_allowed(&hub) => dialed,
                () = hub.closing() => return,
            };
            let attempt = match dialed {
                Ok(established) => self.drive(established, &hub).await,
                Err(error) => {
                    self.down(down_after_dialing(&error), &error);
                    match error {
                        DialError::Handshake(
                            HandshakeError::Refused(_) | HandshakeError::RefusedByPeer(_),
                        ) => Attempt::Rejected,
                        _ => Attempt::Failed,
                    }
                }
            };
            let mut pause = backoff.after(attempt, random());
            let is_vacant = matches!(
                *self.state.borrow(),
                LinkState::Down {
                    why: Down::Refused,
                    ..
                }
            );
            if is_vacant && self.lane == Lane::Control {
                pause = pause.min(REDIAL_INTERVAL_MAX);
            }
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.dial_now.notified() => backoff.reset(),
                () = hub.closing() => {}
            }
        }
    }

    async fn dial_when_allowed(&self, hub: &Hub) -> Result<Established, DialError> {
        if let Some(mut first) = self.first.clone() {
            let supports_more = |it: &_| {
                matches!(
                    it,
                    LinkState::Up {
                        version: DATA_LANES_VERSION..,
                        ..
                    }
                )
            };
            first
                .wait_for(supports_more)
                .await
                .map_err(|_| DialError::NoAddress)?;
        }
        hub.not_isolated().await;
        self.dial(hub).await
    }

    async fn dial(&self, hub: &Hub) -> Result<Established, DialError> {
        let address = hub.address(self.node).ok_or(DialError::NoAddress)?;
        let resolved = resolve(&address, hub).await?;
        let timeout = hub.settings.timing.silent_after;
        let identity = hub.identity();
        let dialing = async {
            let stream = self.open(&address, &resolved, hub).await?;
            let established = dial(stream, &identity, self.node, self.lane, |peer| {
                hub.check(peer)
            });
            Ok(established.await?)
        };
        let dialed = tokio::time::timeout(timeout, dialing).await;
        dialed.unwrap_or(Err(DialError::NoAnswer(timeout)))
    }

    /// Connects, with TLS unless it is off. Where it is optional and the peer lacks it, connects again in plaintext.
    pub(super) async fn open(
        &self,
        address: &Arc<str>,
        resolved: &Resolved,
        hub: &Hub,
    ) -> Result<Stream, DialError> {
        let tls = &hub.settings.tls;
        let socket = connect(address, resolved, hub).await?;
        match tls.connect(socket).await.map_err(io_error)? {
            Some(stream) => Ok(stream),
            None if tls.mode() == TlsMode::Optional => {
                Ok(Stream::Plain(connect(address, resolved, hub).await?))
            }
            None => {
                let refusal = tls_mismatch(hub.settings.node, self.node);
                Err(HandshakeError::Refused(refusal).into())
            }
        }
    }

    async fn drive(&self, established: Established, hub: &Hub) -> Attempt {
        let since = Instant::now();
        let limits = hub.settings.session_limits(established.frame_bytes_max);
        let traffic = self.gauges.traffic.clone();
        let session = Session::new(established.peer, self.lane, limits, traffic);
        let checked = hub.check_cluster(&established);
        if let Err(refusal) = checked.and_then(|()| hub.add_session(Side::Dialer, &session)) {
            self.down(Down::Rejected(refusal.code), &refusal);
            return Attempt::Rejected;
        }
        let mut guard = SessionGuard {
            link: self,
            hub,
            session: &session,
            ended: None,
        };
        let is_tls = established.connection.tls.is_some();
        if !is_tls && hub.settings.tls.mode() != TlsMode::Off {
            log::warn!(
                "the {} link to node {} isn't encrypted, since listeners.peer.tls is \"off\" there",
                self.lane,
                self.node
            );
        }
        self.up(&session, is_tls);
        let timing = hub.settings.timing;
        guard.ended = Some(drive(established.connection, &session, &hub.handlers, timing).await);
        if let Some(Ended::Goodbye(refusal)) = &guard.ended
            && refusal.code == DUPLICATE
        {
            hub.conflicts
                .duplicate
                .send_replace(Some(refusal.message.clone()));
        }
        drop(guard);
        match since.elapsed() >= HELD_MIN {
            true => Attempt::Held,
            false => Attempt::Failed,
        }
    }
}

/// Closes the session when it is dropped, also if the actor panics.
struct SessionGuard<'a> {
    link: &'a Link,
    hub: &'a Hub,
    session: &'a Arc<Session>,
    ended: Option<Ended>,
}

impl Drop for SessionGuard<'_> {
    fn drop(&mut self) {
        // First, so that a caller whose request is lost finds the link down.
        match &self.ended {
            Some(ended) => self.link.down(down_after(ended), ended),
            None if self.link.ended.is_cancelled() => {
                self.link.down(Down::Left, &"it isn't registered")
            }
            None => self.link.down(Down::Broken, &"its actor crashed"),
        }
        self.session.closed();
        self.hub.remove_session(self.session);
    }
}

/// Has its own time limit: a peer isn't silent because DNS is.
pub(super) async fn resolve(address: &Arc<str>, hub: &Hub) -> Result<Resolved, DialError> {
    let resolved = hub.settings.resolver.resolve(address).await;
    resolved.map_err(|error| DialError::Lookup(address.clone(), error))
}

async fn connect(
    address: &Arc<str>,
    resolved: &Resolved,
    hub: &Hub,
) -> Result<TcpStream, DialError> {
    let failed = |error| DialError::Connect(address.clone(), error);
    let limit = hub.settings.timing.silent_after;
    let socket = resolved.connect(limit).await.map_err(failed)?;
    send_at_once(&socket).map_err(failed)?;
    Ok(socket)
}

fn random() -> u32 {
    uuid::Uuid::new_v4().as_fields().0
}

/// The actor.
pub struct PeerLink {
    link: Arc<Link>,
    hub: Arc<Hub>,
    /// Dropped with the actor, which makes its service start the next one.
    _alive: DropGuard,
}

impl Actor for PeerLink {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        #[cfg(feature = "chaos")]
        {
            let status = self.link.actor.status();
            status.faults.connect(context.address().recipient());
        }
        let run = self.link.clone().run(self.hub.clone());
        let run = self
            .link
            .ended
            .clone()
            .run_until_cancelled_owned(run)
            .into_actor(self);
        context.spawn(run.map(|_, actor, context| {
            actor.link.actor.status().stopped();
            context.stop();
        }));
    }
}

#[cfg(feature = "chaos")]
impl Handler<crate::chaos::Fault> for PeerLink {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Self::Context) {
        crate::chaos::apply(fault, self, context);
    }
}
