//! The client with which a node's services, such as the schema registry and the audit, use their cluster.
//!
//! | Broker | Way |
//! |---|---|
//! | this node | a pair of sockets within the process |
//! | another node | its peer listener, like the links |
//! | another node of an earlier build | the address that its native listener advertises |
//!
//! So services depend on no listener for users: not on its address, its limits or its security.

use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

use super::listeners::NATIVE_LISTENER;
use klamm_actors::peer::{ClientLaneError, ClientSocket, Peers};
use klamm_api::Cluster;
use klamm_client::node::{Dialing, NodeDialer, NodeRoute};
use klamm_client::{BrokerAddress, Security};
use klamm_engine::metadata::MetadataImage;
use klamm_model::BrokerId;
use klamm_server::NodeListener;

/// Opens connections with all rights. `security` is how it logs in at a native listener.
pub fn dialer(
    cluster: &Cluster,
    listener: Arc<NodeListener>,
    security: Security,
) -> Arc<dyn NodeDialer> {
    Arc::new(Dialer {
        node: cluster.node,
        listener,
        peers: cluster.peers.clone(),
        images: cluster.images.clone(),
        security,
    })
}

struct Dialer {
    node: BrokerId,
    listener: Arc<NodeListener>,
    peers: Option<Peers>,
    images: watch::Receiver<Arc<MetadataImage>>,
    security: Security,
}

impl Dialer {
    async fn route(&self, broker: BrokerId) -> Result<NodeRoute, String> {
        if broker == self.node {
            let socket = self.listener.connect().map_err(|error| error.to_string())?;
            return Ok(NodeRoute::Open(Box::new(socket)));
        }
        let peers = self
            .peers
            .as_ref()
            .ok_or("this node has no peer listener")?;
        match peers.connect_as_client(broker).await {
            Ok(ClientSocket::Direct(stream)) => Ok(NodeRoute::Open(Box::new(stream))),
            Ok(ClientSocket::Checksummed(socket)) => {
                let socket = socket.open().map_err(|error| error.to_string())?;
                Ok(NodeRoute::Open(Box::new(socket)))
            }
            Err(ClientLaneError::Unreachable(reason)) => Err(reason),
            Err(error @ ClientLaneError::Unsupported) => (self.native_listener(broker))
                .ok_or_else(|| format!("{error}, and it has no native listener")),
        }
    }

    fn native_listener(&self, id: BrokerId) -> Option<NodeRoute> {
        let image = self.images.borrow();
        let endpoint = image.broker(id)?.endpoint(NATIVE_LISTENER)?;
        let address = BrokerAddress {
            id,
            host: endpoint.host.clone(),
            port: endpoint.port,
            rack: None,
        };
        Some(NodeRoute::Listener {
            address: address.to_string(),
            security: Box::new(self.security.clone()),
        })
    }
}

impl NodeDialer for Dialer {
    fn dial(&self, broker: BrokerId) -> Dialing<'_> {
        Box::pin(self.route(broker))
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Dialer(node {})", self.node)
    }
}
