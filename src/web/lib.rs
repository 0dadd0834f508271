//! The HTTP listener with metrics and health checks, and the schema registry.
//!
//! The listener is open from the start of the broker on, so that a broker that waits for its cluster can be seen to do
//! so. Connections are actors on the same threads as those of other clients. Everything that takes longer than an answer
//! to such a client runs on a few blocking threads.

mod blocking;
mod broker;
mod connection;
mod health;
mod listener;
mod metrics;
mod registry;
mod routes;

use std::net::SocketAddr;
use std::sync::Arc;

use actix::ArbiterHandle;
use tokio::task::JoinHandle;

use broker::{Broker, Services};
use klamm_actors::status::Registry as Actors;
use klamm_api::produce::SchemaValidator;
use klamm_api::ApiContext;
use klamm_config::HttpListener;

/// Serves HTTP until it is dropped.
pub struct Web {
    services: Arc<Services>,
    accepting: Option<JoinHandle<()>>,
}

impl Web {
    /// Without a listener, the registry only validates records. An address that is in use doesn't stop the broker: it
    /// has clients that need no HTTP.
    pub fn start(
        listener: Option<&HttpListener>,
        arbiters: Vec<ArbiterHandle>,
        actors: &Actors,
    ) -> Web {
        let services = Arc::<Services>::default();
        let accepting = listener.map(|config| {
            listener::accept_all(config.clone(), services.clone(), arbiters, actors.clone())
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

    /// The broker has started. `native` is the address at which this node's native listener can be reached, if there is
    /// one.
    pub fn started(&self, context: &Arc<ApiContext>, native: Option<SocketAddr>) {
        if native.is_none() {
            log::warn!("there is no schema registry, since it needs listeners.native.enabled");
        }
        let broker = || Arc::new(Broker::new(context.clone(), native));
        let broker = self.services.broker.get_or_init(broker).clone();
        actix_rt::spawn(self.services.registry.clone().start_when_needed(broker));
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        if let Some(accepting) = &self.accepting {
            accepting.abort();
        }
    }
}
