//! Accepts connections up to the limits, and distributes them to the arbiters.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use actix::prelude::*;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::budget::Budget;
use super::connection::Connection;
use super::handshake::ListenerTls;
use super::reader::ConnectionLimits;
use super::silent::{Silent, SilentConnections};
use super::socket::{Socket, TcpSocket};
use super::warnings::Warnings;
use klamm_actors::socket::send_at_once;
use klamm_api::ApiContext;
use klamm_model::{Principal, lock};
use klamm_platform::descriptors::Holder;
use klamm_security::authentication::{ListenerSettings, TlsSession};
use klamm_security::quotas::{Admission, admit_connection};

/// The delay after a failure to accept, since the usual reason, a lack of descriptors, doesn't end at once.
const ACCEPT_BACK_OFF: Duration = Duration::from_millis(100);
/// How long a new connection waits until a silent one is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub const TURNED_AWAY: &str = "this broker is slow, and sends its clients to other brokers";

/// The limits of a listener.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
    /// The maximum number of connections: Kafka's `max.connections`.
    pub connections_max: usize,
    /// The maximum number of connections from an IP address: Kafka's `max.connections.per.ip`.
    pub connections_per_address_max: usize,
    /// The limits of each connection.
    pub connection: ConnectionLimits,
}

/// State that all connections of a listener share.
pub struct ListenerState {
    pub settings: Arc<ListenerSettings>,
    pub limits: ConnectionLimits,
    /// Shared with the other listeners.
    pub budget: Arc<Budget>,
    pub silent: Arc<SilentConnections>,
    pub warnings: Warnings,
    /// Limited separately, so that no other warning hides them.
    pub failed_logins: Warnings,
    /// The caller of all connections, if they are authenticated before they arrive.
    pub caller: Option<Principal>,
}

impl ListenerState {
    pub fn new(settings: ListenerSettings, limits: ConnectionLimits, budget: Arc<Budget>) -> Self {
        ListenerState {
            settings: Arc::new(settings),
            limits,
            budget,
            silent: Arc::default(),
            warnings: Warnings::default(),
            failed_logins: Warnings::default(),
            caller: None,
        }
    }
}

/// A new connection that has no actor yet.
pub struct Accepted<S = TcpSocket> {
    pub socket: S,
    pub tls: Option<TlsSession>,
    pub peer: SocketAddr,
    pub listener: Arc<ListenerState>,
    pub context: Arc<ApiContext>,
    pub permit: ConnectionPermit,
    pub silent: Silent,
    /// Where the actor will run.
    pub arbiter: ArbiterHandle,
}

impl Accepted {
    /// Starts the TLS handshake, or the actor.
    fn open(self, tls: Option<&ListenerTls>) {
        match tls {
            Some(tls) => tls.accept(self),
            None => self.start(),
        }
    }

    fn open_after(mut self, wait: Duration, tls: Option<ListenerTls>) {
        actix_rt::spawn(async move {
            if self.hold(wait).await {
                self.open(tls.as_ref());
            }
        });
    }

    fn close_after(mut self, wait: Duration) {
        let reason = "its address opens too many connections (connection_creation_rate)";
        self.listener.warnings.closed(self.peer, reason);
        actix_rt::spawn(async move { self.hold(wait).await });
    }

    /// Waits, as a silent connection. `false` if it has to make room for another one, or the broker stops.
    async fn hold(&mut self, wait: Duration) -> bool {
        tokio::select! {
            () = sleep(wait) => true,
            _ = &mut self.silent.1 => false,
            () = self.context.stopping.cancelled() => false,
        }
    }
}

impl<S: Socket> Accepted<S> {
    /// Starts the actor, unless the broker turns its clients away.
    pub fn start(self) {
        let (listener, peer) = (self.listener.clone(), self.peer);
        // If the arbiter is blocked, only this copy of the descriptor lets the broker disconnect the client.
        let copy = (self.socket.tcp()).and_then(|tcp| tcp.try_clone_to_owned().map(Arc::new).ok());
        if (copy.iter()).any(|copy| !self.context.clients.admit(copy)) {
            return log::debug!("{peer}: {TURNED_AWAY}");
        }
        self.arbiter.clone().spawn_fn(move || {
            if let Err(reason) = Connection::start(self, copy) {
                listener.warnings.closed(peer, reason);
            }
        });
    }
}

/// A bound socket. It accepts connections while [`Listener::accept_all`] runs.
pub struct Listener {
    socket: TcpListener,
    tls: Option<ListenerTls>,
    connections_max: usize,
    connections_per_address_max: usize,
    state: Arc<ListenerState>,
    /// A permit for each possible connection.
    connections: Arc<Semaphore>,
    addresses: Addresses,
}

impl Listener {
    /// Port 0 selects a free port, see [`Listener::local_address`].
    pub async fn bind(
        address: SocketAddr,
        settings: ListenerSettings,
        tls: Option<ListenerTls>,
        limits: ListenerLimits,
        budget: Arc<Budget>,
    ) -> io::Result<Listener> {
        Ok(Listener {
            socket: TcpListener::bind(address).await?,
            tls,
            connections: Arc::new(Semaphore::new(limits.connections_max)),
            addresses: Addresses::default(),
            connections_max: limits.connections_max,
            connections_per_address_max: limits.connections_per_address_max,
            state: Arc::new(ListenerState::new(settings, limits.connection, budget)),
        })
    }

    /// The address with the actual port.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts connections until the future is dropped, and assigns them to the arbiters in turn.
    pub async fn accept_all(&self, context: Arc<ApiContext>, arbiters: &[ArbiterHandle]) {
        for arbiter in arbiters.iter().cycle() {
            let (socket, peer) = self.accept().await;
            let admission = admit_connection(&context.security, peer.ip());
            let permit = match admission {
                // No other connection is closed for one that is refused.
                Admission::CloseAfter(_) => self.free_permit(peer),
                _ => self.permit(peer).await,
            };
            let Some(permit) = permit else {
                let refused = "the connection is refused: there are too many (connections_max, \
                               connections_per_address_max)";
                self.state.warnings.log(peer, refused);
                continue;
            };
            let tcp = match send_at_once(&socket).and_then(|()| socket.into_std()) {
                Ok(tcp) => tcp,
                Err(error) => {
                    log::debug!("{peer}: {error}");
                    continue;
                }
            };
            let accepted = Accepted {
                socket: TcpSocket { tcp, tls: None },
                tls: None,
                peer,
                listener: self.state.clone(),
                context: context.clone(),
                permit,
                silent: self.state.silent.add(peer.ip()),
                arbiter: arbiter.clone(),
            };
            match admission {
                Admission::Now => accepted.open(self.tls.as_ref()),
                Admission::After(wait) => accepted.open_after(wait, self.tls.clone()),
                Admission::CloseAfter(wait) => accepted.close_after(wait),
            }
        }
    }

    /// Returns when all connections are closed and their responses are written.
    pub async fn all_closed(&self) {
        all_closed(&self.connections, self.connections_max).await;
    }

    async fn accept(&self) -> (TcpStream, SocketAddr) {
        loop {
            match self.socket.accept().await {
                Ok((socket, peer)) if Holder::Client.may_keep(&socket) => return (socket, peer),
                Ok((_, peer)) => {
                    let refused =
                        "the connection is refused: too few file descriptors are left (ulimit -n)";
                    self.state.warnings.log(peer, refused);
                    // The client's next attempt may get its descriptor.
                    self.state.silent.close_oldest(None);
                }
                Err(error) => {
                    log::warn!("can't accept a connection: {error}");
                    sleep(ACCEPT_BACK_OFF).await;
                }
            }
        }
    }

    fn semaphore_of(&self, peer: SocketAddr) -> Arc<Semaphore> {
        (self.addresses).semaphore(peer.ip(), self.connections_per_address_max)
    }

    fn free_permit(&self, peer: SocketAddr) -> Option<ConnectionPermit> {
        let all = self.connections.clone().try_acquire_owned().ok()?;
        let address = self.semaphore_of(peer).try_acquire_owned().ok()?;
        Some(ConnectionPermit::new(all, Some(address)))
    }

    /// A permit for a new connection. If none is free, silent connections are closed. `None` if that doesn't help.
    async fn permit(&self, peer: SocketAddr) -> Option<ConnectionPermit> {
        if let Some(permit) = self.free_permit(peer) {
            return Some(permit);
        }
        let of_address = self.semaphore_of(peer);
        let address_is_full = of_address.available_permits() == 0;
        let address = address_is_full.then_some(peer.ip());
        while let Some(declined) = self.state.silent.close_oldest(address) {
            let freed = async {
                if declined.await.is_ok() {
                    return None;
                }
                let all = self.connections.clone().acquire_owned().await.ok()?;
                let address = of_address.clone().acquire_owned().await.ok()?;
                Some(ConnectionPermit::new(all, Some(address)))
            };
            match timeout(CLOSE_TIMEOUT, freed).await {
                Ok(Some(permit)) => return Some(permit),
                Ok(None) => {}
                Err(_) => return None,
            }
        }
        None
    }
}

/// Returns when no connection has one of these permits.
pub async fn all_closed(permits: &Semaphore, connections_max: usize) {
    let all = u32::try_from(connections_max).unwrap_or(u32::MAX);
    // This semaphore is never closed.
    let _ = permits.acquire_many(all).await;
}

/// Counts a connection for the limits of its listener and of its address, until it is dropped.
pub struct ConnectionPermit {
    _all: OwnedSemaphorePermit,
    _address: Option<OwnedSemaphorePermit>,
}

impl ConnectionPermit {
    pub fn new(
        all: OwnedSemaphorePermit,
        address: Option<OwnedSemaphorePermit>,
    ) -> ConnectionPermit {
        ConnectionPermit {
            _all: all,
            _address: address,
        }
    }
}

/// A semaphore for the connections of each address. Those of addresses without connections are removed.
#[derive(Default)]
struct Addresses(Mutex<HashMap<IpAddr, Weak<Semaphore>>>);

impl Addresses {
    fn semaphore(&self, address: IpAddr, connections_max: usize) -> Arc<Semaphore> {
        let mut addresses = lock(&self.0);
        if let Some(semaphore) = addresses.get(&address).and_then(Weak::upgrade) {
            return semaphore;
        }
        addresses.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(connections_max));
        addresses.insert(address, Arc::downgrade(&semaphore));
        semaphore
    }
}
