//! The parts of the node that HTTP requests use.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::sleep;

use crate::registry::RegistryHandle;
use klamm_api::ApiContext;
use klamm_client::{Client, ClientConfig, Security};
use klamm_transport::ServerTls;

const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Shared by all connections.
#[derive(Default)]
pub struct Services {
    /// Set once the broker has started.
    pub broker: OnceLock<Arc<Broker>>,
    pub registry: Arc<RegistryHandle>,
    /// That of all listeners. `None` if none has TLS.
    pub certificate: Option<Arc<ServerTls>>,
}

/// The broker of this process.
pub struct Broker {
    pub context: Arc<ApiContext>,
    native: Option<(SocketAddr, Security)>,
    client: OnceCell<Client>,
}

impl Broker {
    pub fn new(context: Arc<ApiContext>, native: Option<(SocketAddr, Security)>) -> Broker {
        Broker {
            context,
            native,
            client: OnceCell::new(),
        }
    }

    /// A client of the cluster, which connects at its first use. `None` without a native listener.
    pub async fn client(&self) -> Option<&Client> {
        let (address, security) = self.native.as_ref()?;
        Some(
            self.client
                .get_or_init(|| connect(*address, security))
                .await,
        )
    }
}

/// The listener may not accept connections yet.
async fn connect(address: SocketAddr, security: &Security) -> Client {
    loop {
        let config = ClientConfig::from(address.to_string().as_str());
        match Client::connect_with(config, security.clone()).await {
            Ok(client) => return client,
            Err(error) => log::debug!("can't connect to this broker yet: {error}"),
        }
        sleep(CONNECT_RETRY_DELAY).await;
    }
}
