//! The HTTP listener. It answers health checks itself, and passes other requests to the [`Routes`] of the services.
//!
//! The listener opens at the start of the process, so that a broker that waits for its cluster can be seen to do so.
//! Connections are actors on the same threads as those of other clients, so a handler must not block.
//!
//! `/health` and the console's files answer everybody. Every other request needs a caller, and that caller's rights are the same ACLs as on
//! the other listeners. No path accepts a change from another site's page.

mod authentication;
mod body;
mod browsers;
mod connection;
mod encryption;
mod error;
mod health;
mod listener;
mod node;
mod origin;
mod routes;
mod sessions;

use std::sync::Arc;
use std::time::Duration;

use actix::ArbiterHandle;

use authentication::Logins;
use browsers::Browsers;
use connection::Shared;
use encryption::Encryption;
use klamm_actors::service::{OnFailure, Services};
use klamm_config::{Config, TlsMode};
use klamm_transport::ServerTls;
use listener::Acceptor;
use node::{NodeState, Phase};
use origin::OwnOrigins;
use routes::Dispatcher;

pub use body::{BodyBudget, SMALL_BODY_BYTES};
pub use browsers::{API, END_SESSION, PAGES, START_SESSION, Visitor, redirect_to_pages};
pub use error::HttpError;
pub use node::JoinedBroker;
pub use routes::{Routes, call};

/// How the node tells the listener about its start and stop.
pub struct Web {
    node: Arc<NodeState>,
}

impl Web {
    /// Opens the listener if it is enabled. An address that is in use doesn't stop the broker: it has clients that
    /// need no HTTP. Unless the listener's TLS is off, it needs `tls`: the certificate, and the thread for handshakes,
    /// on which its connections then run.
    pub fn start(
        config: &Config,
        routes: Routes,
        tls: Option<(Arc<ServerTls>, ArbiterHandle)>,
        arbiters: Vec<ArbiterHandle>,
        services: &Services,
    ) -> Web {
        let node = Arc::<NodeState>::default();
        if let Some(http) = config.listeners.http() {
            let certificate = tls.as_ref().map(|(server, _)| server.clone());
            let (server, tls_thread) = tls.filter(|_| http.tls != TlsMode::Off).unzip();
            let shared = Shared {
                dispatcher: Dispatcher {
                    origins: OwnOrigins::new(config, certificate),
                    node: node.clone(),
                    logins: Logins::new(node.clone(), http),
                    browsers: Browsers::new(config),
                    routes,
                },
                responses: Default::default(),
                encryption: Encryption::new(http, server),
                timeout: Duration::from_millis(http.timeout_ms),
                actors: services.registry().clone(),
            };
            let threads = tls_thread.map_or(arbiters, |thread| vec![thread]);
            let mut acceptor = Acceptor::new(http, shared, threads);
            let accept = async move || acceptor.run().await;
            services.start("http_listener", OnFailure::Restart, accept);
        }
        Web { node }
    }

    /// The broker has joined its cluster, so it can authenticate callers.
    pub fn joined(&self, broker: JoinedBroker) {
        self.node.broker.get_or_init(|| broker);
    }

    /// The broker's logs are open, and it accepts clients. It is ready until the result is dropped.
    pub fn serving(&self) -> Serving<'_> {
        self.node.phase.send_replace(Phase::Serving);
        Serving(self)
    }
}

/// See [`Web::serving`].
#[must_use]
pub struct Serving<'a>(&'a Web);

impl Drop for Serving<'_> {
    fn drop(&mut self) {
        self.0.node.phase.send_replace(Phase::Stopping);
    }
}
