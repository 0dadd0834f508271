//! [`NodeState`]: what the listener knows of its node.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;

use klamm_actors::client_sockets::ClientSockets;
use klamm_engine::metadata::MetadataImage;
use klamm_model::BrokerId;
use klamm_security::Security;

/// What logins and health checks need from a broker that has joined its cluster.
pub struct JoinedBroker {
    /// Its id.
    pub id: BrokerId,
    /// Authenticates callers.
    pub security: Arc<Security>,
    /// The metadata, which say whether the broker is fenced.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// Becomes false when the broker has known no active controller for longer than an election takes.
    pub has_quorum: watch::Receiver<bool>,
    /// Closed by a slow broker, even before it has stored the metadata that say so.
    pub clients: Arc<ClientSockets>,
}

/// Shared by all connections.
#[derive(Default)]
pub struct NodeState {
    /// Set once the broker has joined its cluster. It may still be recovering its logs.
    pub broker: OnceLock<JoinedBroker>,
    pub phase: watch::Sender<Phase>,
    /// Whether all its replicas have been in sync since its start.
    pub has_caught_up: AtomicBool,
}

/// Whether the broker's listeners accept connections.
#[derive(Clone, Copy, Default)]
pub enum Phase {
    /// They don't until all its logs are open.
    #[default]
    Starting,
    Serving,
    Stopping,
}
