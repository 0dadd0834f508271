//! Serves the nodes of the cluster as clients: this one, and the others. It has no address of its own.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use actix::ArbiterHandle;
use tokio::sync::Semaphore;

use super::budget::Budget;
use super::listener::{Accepted, ConnectionPermit, ListenerState, all_closed};
use super::reader::ConnectionLimits;
use super::socket::{Socket, TcpSocket};
use klamm_actors::peer::{ClientService, ClientSocket};
use klamm_api::ApiContext;
use klamm_model::Principal;
use klamm_security::authentication::ListenerSettings;

/// Far more than the services of the largest cluster open.
const CONNECTIONS_MAX: usize = 10_000;
/// Stands for the address of a connection within the process.
const OWN_ADDRESS: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

/// Its callers are [`Principal::node`] without a login. They don't count for the limits of other listeners, so users
/// can't crowd them out.
pub struct NodeListener {
    state: Arc<ListenerState>,
    connections: Arc<Semaphore>,
    /// Weak, since the context contains services that are clients of this listener.
    context: Weak<ApiContext>,
    arbiters: Vec<ArbiterHandle>,
    accepted: AtomicUsize,
}

impl NodeListener {
    /// The connections run on these arbiters in turn.
    pub fn new(
        settings: ListenerSettings,
        limits: ConnectionLimits,
        budget: Arc<Budget>,
        context: &Arc<ApiContext>,
        arbiters: Vec<ArbiterHandle>,
    ) -> NodeListener {
        NodeListener {
            state: Arc::new(ListenerState {
                caller: Some(Principal::node()),
                ..ListenerState::new(settings, limits, budget)
            }),
            connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            context: Arc::downgrade(context),
            arbiters,
            accepted: AtomicUsize::new(0),
        }
    }

    /// Opens a connection from this process, which doesn't pass through the network. Returns the client's end.
    pub fn connect(&self) -> io::Result<tokio::net::UnixStream> {
        let (client, server) = UnixStream::pair()?;
        client.set_nonblocking(true)?;
        server.set_nonblocking(true)?;
        self.start(server, OWN_ADDRESS.into())?;
        tokio::net::UnixStream::from_std(client)
    }

    /// Returns when all connections are closed and their responses are written.
    pub async fn all_closed(&self) {
        all_closed(&self.connections, CONNECTIONS_MAX).await;
    }

    fn start(&self, socket: impl Socket, peer: SocketAddr) -> io::Result<()> {
        let context = self.context.upgrade();
        let context = context.filter(|context| !context.stopping.is_cancelled());
        let context = context.ok_or_else(|| io::Error::other("the broker is stopping"))?;
        let permit = self.connections.clone().try_acquire_owned();
        let permit =
            permit.map_err(|_| io::Error::other("there are too many connections from nodes"))?;
        let turn = self.accepted.fetch_add(1, Relaxed) % self.arbiters.len();
        let accepted = Accepted {
            socket,
            tls: None,
            peer,
            listener: self.state.clone(),
            context,
            permit: ConnectionPermit::new(permit, None),
            silent: self.state.silent.add(peer.ip()),
            arbiter: self.arbiters[turn].clone(),
        };
        accepted.start();
        Ok(())
    }
}

impl ClientService for NodeListener {
    fn accept(&self, socket: ClientSocket) -> io::Result<()> {
        match socket {
            ClientSocket::Checksummed(socket) => {
                let peer = socket.tcp().peer_addr()?;
                self.start(socket, peer)
            }
            ClientSocket::Direct(stream) => {
                let (tcp, tls) = stream.into_parts();
                let peer = tcp.peer_addr()?;
                let socket = TcpSocket {
                    tcp: tcp.into_std()?,
                    tls: tls.map(Box::new),
                };
                self.start(socket, peer)
            }
        }
    }
}
