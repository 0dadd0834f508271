//! What runs on a node besides partitions and coordinators, one file or folder for each service.
//!
//! A service is a client of its own cluster. Its function `install` mounts its HTTP routes and starts its tasks. That
//! happens before the node joins its cluster, so both reach the broker through a [`NodeHandle`], which is filled later.
//! "Adding a service" in `docs/internals/extending.md` has an example.

mod audit;
mod blocking;
mod groups;
mod history;
mod metrics;
mod node;
mod registry;
mod state_topic;

use std::sync::Arc;

use actix::ArbiterHandle;

use klamm_actors::service::Services;
use klamm_config::Config;
use klamm_transport::ServerTls;
use klamm_web::Routes;

pub use metrics::{Labels, MetricSources, Series};
pub use node::{Broker, NodeHandle};
pub use registry::SchemaRegistry;
pub use state_topic::{Position, Replica, StateTopic, StateTopicError};

/// The parts of a node that exist from the start of its process.
pub struct Setup<'a> {
    /// The node's config.
    pub config: &'a Config,
    /// The routes of the HTTP listener, which opens when all services are installed.
    pub routes: &'a mut Routes,
    /// Supervises the tasks. They stop after the logs are closed.
    pub services: &'a Services,
    /// Supervises the tasks that need the cluster in order to stop. They stop first.
    pub front: &'a Services,
    /// What other crates add to `/metrics`.
    pub metrics: MetricSources,
    /// Leads to the broker once it has started.
    pub node: &'a NodeHandle,
    /// The threads for connections and partitions.
    pub arbiters: &'a [ArbiterHandle],
    /// The listeners' certificate. `None` if no listener has TLS.
    pub certificate: Option<Arc<ServerTls>>,
}

/// Installs all services. Returns the schema registry, against which Produce checks records.
pub fn install(setup: &mut Setup<'_>) -> Arc<SchemaRegistry> {
    audit::install(setup);
    history::install(setup);
    metrics::install(setup);
    registry::install(setup)
}
