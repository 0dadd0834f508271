//! Starts and stops a broker: its data directory, actors and listeners.
//!
//! `start` shows the order of the start. A stop moves the leaderships to other brokers, waits for the requests in
//! flight, closes the logs, and stops Raft and the services. Only if all logs are closed, it marks the data directory as clean.

mod accidents;
mod addresses;
mod audit;
mod broker_settings;
mod capacity;
mod certificate;
mod cleaner;
mod coordinators;
mod error;
mod initial_topics;
mod integrity;
mod invitation;
mod links;
mod listeners;
mod local_client;
mod membership;
mod metadata_start;
mod process;
mod registration;
mod security;
mod settings;
mod start;
mod stopped;
mod stray_logs;
mod systemd;
mod token_issuer;
mod versions;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::Arbiter;
use futures_util::future::{join, join_all};
use tokio::time::timeout;

use klamm_actors::service::Services;
use klamm_actors::supervisor::{NodeResources, SupervisorHandle};
use klamm_api::ApiContext;
use klamm_config::{BucketUrl, Config};
use klamm_model::Incarnation;
use klamm_remote::Archive;
use klamm_server::NodeListener;
use klamm_services::NodeHandle;
use klamm_storage::data_dir::DataDir;
use klamm_web::Web;

pub use error::NodeError;
pub use invitation::{Invitation, request_invitation};
pub use klamm_engine::metadata::recover::Remains;
pub use klamm_raft::OfflineCopy;
pub use process::run;
pub use stopped::{Branch, StoppedNode};
pub use versions::Versions;

use accidents::AccidentGuard;
use links::Links;
use listeners::BoundListener;
use membership::{has_other_nodes, leave};

/// Checks what a start checks of a valid config before it opens the data directory, and logs the same warnings. It also
/// tries the bucket, without which a broker would start.
pub fn check(config: &Config) -> Result<(), NodeError> {
    DataDir::check_not_foreign(&config.node.data_dir)?;
    security::authentication(config)?;
    certificate::check(config)?;
    check_defaults(config)?;
    if let Some(archive) = Archive::open(&config.remote).map_err(NodeError::Remote)? {
        if let Ok(Some(BucketUrl::Directory(path))) = config.remote.bucket_url()
            && matches!(path.try_exists(), Ok(false))
        {
            log::warn!(
                "remote.url: {} doesn't exist; a new cluster would create it",
                path.display()
            );
            return Ok(());
        }
        process::runtime()
            .block_on(archive.check())
            .map_err(|error| NodeError::Remote(error.to_string()))?;
    }
    Ok(())
}

/// Checks the config's defaults for topics and groups, which needs no file.
pub fn check_defaults(config: &Config) -> Result<(), NodeError> {
    let defaults = broker_settings::broker_defaults(config);
    defaults.map(drop).map_err(NodeError::Defaults)
}

/// A broker in the current actix system.
pub struct Node {
    resources: Arc<NodeResources>,
    /// These stop first, while the cluster still works for this node.
    front: Services,
    /// These stop last, after the logs and Raft.
    services: Services,
    supervisor: SupervisorHandle,
    links: Option<Links>,
    guard: AccidentGuard,
    listeners: Vec<BoundListener>,
    node_listener: Arc<NodeListener>,
    web: Web,
    handle: NodeHandle,
    context: Arc<ApiContext>,
    incarnation: Incarnation,
    drain_timeout: Duration,
    raft_heartbeat: Duration,
    arbiters: Vec<Arbiter>,
}

impl Node {
    /// Starts to accept connections. Returns only if Raft fails, or if this node must not go on.
    async fn serve(&self) -> Result<(), NodeError> {
        self.handle.set_serving();
        let _ready = self.web.serving();
        let described = self.listeners.iter().map(BoundListener::description);
        log::info!(
            "broker {} listens {}, data in {}",
            self.resources.node,
            described.collect::<io::Result<Vec<_>>>()?.join(", "),
            self.resources.data_dir.path().display()
        );
        for listener in &self.listeners {
            listener.start(&self.front, &self.context, &self.resources.arbiters);
        }
        systemd::ready();
        tokio::select! {
            fault = self.resources.raft.fault() => Err(NodeError::MetadataFault(fault)),
            verdict = self.guard.verdict() => Err(verdict),
        }
    }

    /// Stops the broker, and marks the data directory as clean if all logs are closed.
    async fn stop(&self) -> Result<(), NodeError> {
        self.front.stop_all().await;
        self.context.security.audit.stopping();
        let is_flushed = audit::flush(&self.context.security.audit).await;
        // After a verdict, the registration may be that of another process.
        if !self.guard.has_verdict() && has_other_nodes(&self.resources.raft, self.resources.node) {
            let NodeResources {
                controller,
                raft,
                node,
                ..
            } = &*self.resources;
            leave(controller, raft, *node, self.raft_heartbeat).await;
            if is_flushed {
                // The events of the time that this has taken.
                audit::flush(&self.context.security.audit).await;
            }
        }
        self.context.stopping.cancel();
        let closing = self.listeners.iter().map(BoundListener::all_closed);
        let closing = join(join_all(closing), self.node_listener.all_closed());
        let drained = timeout(self.drain_timeout, closing).await;
        if drained.is_err() {
            log::warn!("some requests got no response within shutdown.drain_timeout_ms");
        }
        // A replica that is changing its role has no actor that could close its log.
        if timeout(self.drain_timeout, self.await_partitions())
            .await
            .is_err()
        {
            log::warn!("timed out waiting for replicas to finish changing roles");
        }
        audit::report_unwritten(&self.context.security.audit);
        let closed = self.supervisor.close(&self.services).await;
        self.resources.raft.shutdown().await;
        if let Some(links) = &self.links {
            links.peers.close().await;
        }
        self.services.stop_all().await;
        let control = self.links.as_ref().map(|links| &links.control);
        for arbiter in self.arbiters.iter().chain(control) {
            arbiter.stop();
        }
        closed.map_err(NodeError::UncleanStop)?;
        self.resources.data_dir.mark_clean(self.incarnation)?;
        log::info!("stopped, all logs are closed");
        Ok(())
    }

    /// Waits until each replica has an actor, sleeps, or is known to be offline.
    async fn await_partitions(&self) {
        let image = self.resources.raft.image().borrow().clone();
        let ids = image.partitions_on(self.resources.node).map(|(id, ..)| id);
        self.resources.partitions.settled(ids).await;
    }
}
