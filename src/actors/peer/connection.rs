//! A connection that a peer has opened: answers its requests and handles its messages.
//!
//! All handshakes run on the thread of the control links, so that one place decides which of two incarnations of a
//! node is the later one. After that a data connection moves to an arbiter.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::drive::{Connection, drive, send};
use super::gauges::ConnectionGauges;
use super::handshake::{Established, HandshakeError, Opened, accept, io_error};
use super::hub::{Hub, stopping};
use super::roster::Side;
use super::session::Session;
use super::tls::TlsRecords;
use super::traffic::Traffic;
use crate::socket::send_at_once;
use crate::status::{ActorStatus, Kind, Registration};
use klamm_model::lock;
use klamm_protocol::peer::{FrameReader, FrameWriter, Hello, Outgoing, Refusal, RefusalCode};

/// Handshakes at the same time. One more ends the oldest: a peer's takes a moment, so a slow one isn't a peer's.
const HANDSHAKES_MAX: usize = 64;
/// The pause after an error that lasts, such as having no free file descriptors.
const ACCEPT_BACK_OFF: Duration = Duration::from_millis(100);
/// For sending the reason to a peer that is refused.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(200);
/// At most [`REJECTIONS_LOGGED_MAX`] refused connections are logged in this time.
const REJECTIONS_INTERVAL: Duration = Duration::from_secs(1);
const REJECTIONS_LOGGED_MAX: u32 = 10;

/// Accepts until the future is dropped.
pub async fn accept_all(socket: TcpListener, hub: &Arc<Hub>, permits: &Arc<Semaphore>) {
    let rejections = Arc::new(std::sync::Mutex::new(RejectionLog::default()));
    let mut handshakes = Handshakes::default();
    loop {
        let (socket, address) = match socket.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                log::warn!("can't accept a connection from another node: {error}");
                tokio::time::sleep(ACCEPT_BACK_OFF).await;
                continue;
            }
        };
        if hub.is_isolated() {
            continue;
        }
        let hub = hub.clone();
        let permits = permits.clone();
        let rejections = rejections.clone();
        let handshake = actix_rt::spawn(async move {
            if let Err(error) = admit(socket, &hub, &permits).await {
                let mut rejections = lock(&rejections);
                rejections.log(address, &error);
            }
        });
        handshakes.add(handshake.abort_handle());
    }
}

async fn admit(
    socket: TcpStream,
    hub: &Arc<Hub>,
    permits: &Arc<Semaphore>,
) -> Result<(), HandshakeError> {
    send_at_once(&socket)?;
    let identity = hub.identity();
    let handshake = async {
        let stream = hub.settings.tls.accept(socket).await.map_err(io_error)?;
        let on_hello = |hello: &Hello| hub.record_claim(hello);
        let accepted = accept(stream, &identity, on_hello, |peer| match hub.is_closing() {
            true => Err(stopping()),
            // It learns of its rival after the handshake, when it can trust that.
            false if hub.has_registered_rival(peer) => Ok(()),
            false => hub.check(peer),
        });
        accepted.await
    };
    let timeout = hub.settings.handshake_timeout;
    let opened = tokio::time::timeout(timeout, handshake).await;
    let established = match opened.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?? {
        Opened::Link(established) => *established,
        Opened::Nothing => return Ok(()),
        Opened::Client(peer, socket) => {
            hub.check(&peer).map_err(HandshakeError::Refused)?;
            // Usual while this node starts or stops, and the other one tries again.
            if let Err(error) = hub.handlers.accept_client(socket) {
                log::debug!("another node can't connect as a client: {error}");
            }
            return Ok(());
        }
    };
    // Additional data links are free, so that the limit admits the same number of nodes of any size.
    let cost = u32::from(!established.lane.is_additional());
    let Ok(permit) = permits.clone().try_acquire_many_owned(cost) else {
        let message =
            "this node has reached its limit of peer connections (listeners.peer.connections_max)";
        let refusal = Refusal::new(RefusalCode::TooManyConnections, message);
        return Err(refuse(established.connection, refusal).await);
    };
    let traffic = Arc::new(Traffic::default());
    let limits = hub.settings.session_limits(established.frame_bytes_max);
    let session = Session::new(established.peer, established.lane, limits, traffic.clone());
    let unique = hub.check_unique(&established).await;
    let checked = unique.and_then(|()| hub.check_cluster(&established));
    if let Err(refusal) = checked.and_then(|()| hub.add_session(Side::Acceptor, &session)) {
        return Err(refuse(established.connection, refusal).await);
    }
    if let Some(address) = &established.address {
        hub.announce(established.peer.node, address.clone());
    }
    hub.dial_now(established.peer.node);
    start(established, session, traffic, hub.clone(), permit)
}

/// Closes a connection after its handshake, with a reason.
async fn refuse(mut connection: Connection, refusal: Refusal) -> HandshakeError {
    connection.writer.put(Outgoing::Close(refusal.clone()));
    let (_, mut socket) = connection.socket.into_split();
    let sent = send(&mut connection.writer, &mut socket, connection.tls.as_ref());
    // If it fails, the peer has closed the connection itself.
    let _ = tokio::time::timeout(GOODBYE_TIMEOUT, sent).await;
    HandshakeError::Refused(refusal)
}

/// Starts the actor on the thread of its lane.
fn start(
    established: Established,
    session: Arc<Session>,
    traffic: Arc<Traffic>,
    hub: Arc<Hub>,
    permit: OwnedSemaphorePermit,
) -> Result<(), HandshakeError> {
    let Connection {
        socket,
        tls,
        buffer,
        writer,
        reader,
    } = established.connection;
    let guard = SessionGuard {
        session: session.clone(),
        hub: hub.clone(),
    };
    // A tokio socket can't move to another thread's runtime.
    let socket = socket.into_std()?;
    let parts = Parts {
        socket,
        tls,
        buffer,
        writer,
        reader,
    };
    let (node, lane) = (established.peer.node, established.lane);
    let gauges = Arc::new(ConnectionGauges {
        session: session.clone(),
        traffic,
        since: Instant::now(),
    });
    let status = ActorStatus::new(Kind::PeerConnection, format!("{node}-{lane}"), gauges);
    let registration = hub.services.registry().register(status.clone());
    let arbiter = hub.arbiter(node, lane);
    let actor = PeerConnection {
        parts: Some(parts),
        guard: Some(guard),
        hub,
        status,
        _registration: registration,
        _permit: permit,
    };
    PeerConnection::start_in_arbiter(&arbiter, move |_| actor);
    Ok(())
}

/// An open connection on its way to another thread.
struct Parts {
    socket: std::net::TcpStream,
    tls: Option<TlsRecords>,
    buffer: bytes::BytesMut,
    writer: FrameWriter,
    reader: FrameReader,
}

/// Closes the session when it is dropped, also if the actor panics.
struct SessionGuard {
    session: Arc<Session>,
    hub: Arc<Hub>,
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        self.session.closed();
        self.hub.remove_session(&self.session);
    }
}

/// The actor.
pub struct PeerConnection {
    parts: Option<Parts>,
    guard: Option<SessionGuard>,
    hub: Arc<Hub>,
    status: Arc<ActorStatus>,
    _registration: Registration,
    _permit: OwnedSemaphorePermit,
}

impl Actor for PeerConnection {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.status.started();
        #[cfg(feature = "chaos")]
        self.status.faults.connect(context.address().recipient());
        let (Some(parts), Some(guard)) = (self.parts.take(), self.guard.take()) else {
            return context.stop();
        };
        let served = serve(parts, guard, self.hub.clone()).into_actor(self);
        context.spawn(served.map(|(), _, context| context.stop()));
    }
}

#[cfg(feature = "chaos")]
impl Handler<crate::chaos::Fault> for PeerConnection {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Self::Context) {
        crate::chaos::apply(fault, self, context);
    }
}

async fn serve(parts: Parts, guard: SessionGuard, hub: Arc<Hub>) {
    let session = &guard.session;
    let peer = session.peer();
    let (node, lane) = (peer.node, session.lane());
    let socket = match TcpStream::from_std(parts.socket) {
        Ok(socket) => socket,
        Err(error) => {
            return log::error!("can't use the {lane} connection from node {node}: {error}");
        }
    };
    let sender = match node.0 {
        ..0 => "a joining process".to_owned(),
        _ => format!("node {node}"),
    };
    log::info!(
        "{sender} has opened its {lane} link: incarnation {}, version {}{}",
        peer.incarnation,
        peer.version,
        if parts.tls.is_some() { ", TLS" } else { "" }
    );
    let connection = Connection {
        socket,
        tls: parts.tls,
        buffer: parts.buffer,
        writer: parts.writer,
        reader: parts.reader,
    };
    let ended = drive(connection, session, &hub.handlers, hub.settings.timing).await;
    log::info!("the {lane} link from {sender} closed: {ended}");
}

/// The handshakes under way, oldest first. Some may have ended.
#[derive(Default)]
struct Handshakes(VecDeque<AbortHandle>);

impl Handshakes {
    fn add(&mut self, handshake: AbortHandle) {
        self.0.retain(|handshake| !handshake.is_finished());
        if self.0.len() >= HANDSHAKES_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            oldest.abort();
        }
        self.0.push_back(handshake);
    }
}

/// Limits how many refused connections are logged.
#[derive(Default)]
struct RejectionLog {
    since: Option<Instant>,
    count: u32,
}

impl RejectionLog {
    fn log(&mut self, address: SocketAddr, error: &HandshakeError) {
        let now = Instant::now();
        let is_over = |since| now - since >= REJECTIONS_INTERVAL;
        if self.since.is_none_or(is_over) {
            self.since = Some(now);
            self.count = 0;
        }
        self.count += 1;
        let level = match self.count <= REJECTIONS_LOGGED_MAX {
            true => log::Level::Warn,
            false => log::Level::Debug,
        };
        log::log!(level, "the peer connection from {address} failed: {error}");
    }
}
