//! The handlers of peers' requests and messages.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, OnceLock, RwLock};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::watch;

use super::session::{Received, Session};
use super::{ClientSocket, PeerIdentity};
use klamm_model::{read_lock, write_lock};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, Kind};

/// Answers requests of one kind, several at the same time.
#[async_trait]
pub trait PeerService: Send + Sync + 'static {
    /// Runs on the thread of the link: it may await, but not block or compute for long.
    async fn call(&self, from: PeerIdentity, body: Bytes) -> Result<Segments, CallError>;
}

/// Handles one-way messages.
pub trait PeerReceiver: Send + Sync + 'static {
    /// Gets all messages of one read, in the order in which they were sent. A reply through `from` is lost if this
    /// connection ends before. The bytes of a message count as in flight until its [`Received`] is dropped. Must not
    /// block.
    fn receive(&self, from: &Arc<Session>, messages: Vec<Received>);
}

/// Serves other nodes as clients.
pub trait ClientService: Send + Sync + 'static {
    /// Takes over a connection whose other side has proved that it is a node. Must not block.
    fn accept(&self, socket: ClientSocket) -> io::Result<()>;
}

/// The handlers of a node. They may be registered after the links have started: until then requests are refused, and
/// one-way messages aren't read from the connection.
#[derive(Clone, Default)]
pub struct Handlers(Arc<Served>);

struct Served {
    calls: RwLock<HashMap<Kind, Arc<dyn PeerService>>>,
    receiver: watch::Sender<Option<Arc<dyn PeerReceiver>>>,
    clients: OnceLock<Arc<dyn ClientService>>,
}

impl Default for Served {
    fn default() -> Served {
        Served {
            calls: RwLock::default(),
            receiver: watch::Sender::new(None),
            clients: OnceLock::new(),
        }
    }
}

impl Handlers {
    /// Registers `service` for requests of this kind.
    pub fn serve(&self, kind: Kind, service: Arc<dyn PeerService>) {
        let mut calls = write_lock(&self.0.calls);
        calls.insert(kind, service);
    }

    /// Registers `receiver` for all one-way messages.
    pub fn receive(&self, receiver: Arc<dyn PeerReceiver>) {
        self.0.receiver.send_replace(Some(receiver));
    }

    /// Registers the one service for nodes that connect as clients.
    pub fn serve_clients(&self, service: Arc<dyn ClientService>) {
        self.0.clients.get_or_init(|| service);
    }

    pub(super) fn accept_client(&self, socket: ClientSocket) -> io::Result<()> {
        match self.0.clients.get() {
            Some(service) => service.accept(socket),
            None => Err(io::Error::other("the broker is starting")),
        }
    }

    pub(super) fn service(&self, kind: Kind) -> Option<Arc<dyn PeerService>> {
        let calls = read_lock(&self.0.calls);
        calls.get(&kind).cloned()
    }

    /// Waits until one is registered.
    pub(super) async fn receiver(&self) -> Arc<dyn PeerReceiver> {
        let mut receivers = self.0.receiver.subscribe();
        let found = receivers.wait_for(Option::is_some).await;
        match found.map(|receiver| receiver.clone()) {
            Ok(Some(receiver)) => receiver,
            // The sender lives as long as `self`.
            _ => std::future::pending().await,
        }
    }
}
