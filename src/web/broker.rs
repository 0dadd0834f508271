//! The parts of the node that HTTP requests use.

use std::sync::{Arc, OnceLock};

use tokio::sync::watch;

use crate::registry::RegistryHandle;
use klamm_api::ApiContext;
use klamm_client::Client;
use klamm_transport::ServerTls;

/// Shared by all connections.
#[derive(Default)]
pub struct Services {
    /// Set once the broker has joined its cluster. It may still be recovering its logs.
    pub broker: OnceLock<Arc<Broker>>,
    pub phase: watch::Sender<Phase>,
    pub registry: Arc<RegistryHandle>,
    /// That of all listeners. `None` if none has TLS.
    pub certificate: Option<Arc<ServerTls>>,
}

/// Whether the broker's listeners accept connections.
#[derive(Clone, Copy, Default)]
pub enum Phase {
    /// Not before all its logs are open.
    #[default]
    Starting,
    Serving,
    Stopping,
}

/// The broker of this process.
pub struct Broker {
    pub context: Arc<ApiContext>,
    /// The node's client of its own cluster.
    pub client: Client,
}
