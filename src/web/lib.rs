//! The HTTP listener with metrics and health checks, and the schema registry.
//!
//! The listener is open from the start of the broker on, so that a broker that waits for its cluster can be seen to do
//! so. Connections are actors on the same threads as those of other clients. Everything that takes longer than an answer
//! to such a client runs on a few blocking threads.
//!
//! `/health` answers everybody. Every other request needs a caller, and that caller's rights are the same ACLs as on
//! the other listeners. No path takes a change from another site's page.

mod authentication;
mod blocking;
mod broker;
mod connection;
mod encryption;
mod health;
mod listener;
mod metrics;
mod origin;
mod registry;
mod routes;

use std::sync::Arc;

use actix::ArbiterHandle;
use tokio::task::JoinHandle;

use broker::{Broker, Phase, Services};
use encryption::Encryption;
use klamm_actors::status::Registry as Actors;
use klamm_api::produce::SchemaValidator;
use klamm_api::ApiContext;
use klamm_client::Client;
use klamm_config::{Config, TlsMode};
use klamm_transport::ServerTls;
use origin::OwnOrigins;
use routes::routes;

/// Serves HTTP until it is dropped.
pub struct Web {
    services: Arc<Services>,
    accepting: Option<JoinHandle<()>>,
}

impl Web {
    /// Without a listener, the registry only validates records. An address that is in use doesn't stop the broker: it
    /// has clients that need no HTTP. Unless the listener's TLS is off, it needs `tls`: the certificate, and the thread
    /// for handshakes, on which its connections then run.
    pub fn start(
        config: &Config,
        tls: Option<(Arc<ServerTls>, ArbiterHandle)>,
        arbiters: Vec<ArbiterHandle>,
        actors: &Actors,
    ) -> Web {
        let services = Arc::new(Services {
            certificate: tls.as_ref().map(|(server, _)| server.clone()),
            ..Services::default()
        });
        let origins = OwnOrigins::new(config, services.certificate.clone());
        let accepting = config.listeners.http().map(|http| {
            let (server, tls_thread) = tls.filter(|_| http.tls != TlsMode::Off).unzip();
            let encryption = Encryption::new(http, server);
            let routes = routes(services.clone(), http, origins, &arbiters);
            let threads = tls_thread.map_or(arbiters, |thread| vec![thread]);
            listener::accept_all(http.clone(), encryption, routes, threads, actors.clone())
        });
        Web {
            accepting: accepting.map(actix_rt::spawn),
            services,
        }
    }

    /// Checks records against the registry's schemas.
    pub fn schema_validator(&self) -> Arc<dyn SchemaValidator> {
        self.services.registry.clone()
    }

    /// The broker has joined its cluster, so it has metrics. `client` is the node's client of that cluster.
    pub fn joined(&self, context: Arc<ApiContext>, client: Client) {
        (self.services.broker).get_or_init(|| Arc::new(Broker { context, client }));
    }

    /// The broker's logs are open, and it accepts clients. It is ready until the result is dropped.
    pub fn serving(&self) -> Serving<'_> {
        if let Some(broker) = self.services.broker.get() {
            let registry = self.services.registry.clone();
            actix_rt::spawn(registry.start_when_needed(broker.clone()));
        }
        self.services.phase.send_replace(Phase::Serving);
        Serving(self)
    }
}

/// See [`Web::serving`].
#[must_use]
pub struct Serving<'a>(&'a Web);

impl Drop for Serving<'_> {
    fn drop(&mut self) {
        self.0.services.phase.send_replace(Phase::Stopping);
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        if let Some(accepting) = &self.accepting {
            accepting.abort();
        }
    }
}
