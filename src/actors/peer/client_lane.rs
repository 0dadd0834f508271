//! Connections on which a node is a client of another one.
//!
//! They go to the address of the links, the only one that nodes are sure to reach. They begin with the same handshake, and
//! then carry the native protocol of clients.

use thiserror::Error;
use tokio::time::timeout;

use super::handshake::dial_as_client;
use super::link::resolve;
use super::state::{DialError, LinkState};
use super::{Checksummed, Peers};
use klamm_model::BrokerId;
use klamm_protocol::peer::CLIENT_LANE_VERSION;
use klamm_transport::Stream;

/// A connection that is ready for the first request.
pub enum ClientSocket {
    /// TLS protects its bytes, or the other node's build has no checksums for them.
    Direct(Stream),
    /// Plaintext.
    Checksummed(Checksummed),
}

/// Why there is no connection.
#[derive(Debug, Error)]
pub enum ClientLaneError {
    /// The node runs an earlier build.
    #[error("its build doesn't accept clients on listeners.peer")]
    Unsupported,
    /// With the reason.
    #[error("{0}")]
    Unreachable(String),
}

impl Peers {
    /// Opens a connection on which the node answers the requests of clients, with all rights.
    pub async fn connect_as_client(&self, node: BrokerId) -> Result<ClientSocket, ClientLaneError> {
        let unreachable = |reason: &str| ClientLaneError::Unreachable(reason.into());
        let hub = &self.hub;
        let (links, address) = (hub.links(node).zip(hub.address(node)))
            .ok_or_else(|| unreachable("this node doesn't know its address"))?;
        match *links.control.state().borrow() {
            LinkState::Up { version, .. } if version >= CLIENT_LANE_VERSION => {}
            LinkState::Up { .. } => return Err(ClientLaneError::Unsupported),
            LinkState::Down { .. } => return Err(unreachable("the link to it is down")),
        }
        let resolved = resolve(&address, hub).await;
        let resolved = resolved.map_err(|error| unreachable(&error.to_string()))?;
        let dialing = async {
            let stream = links.control.open(&address, &resolved, hub).await?;
            Ok(dial_as_client(stream, &hub.identity(), node).await?)
        };
        let limit = hub.settings.handshake_timeout;
        let dialed = timeout(limit, dialing).await;
        let dialed = dialed.unwrap_or(Err(DialError::NoAnswer(limit)));
        dialed.map_err(|error| unreachable(&error.to_string()))
    }
}
