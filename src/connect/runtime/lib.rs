//! Runs connectors and their tasks on the nodes of a cluster, and serves Kafka Connect's REST API.
//!
//! | Module | Purpose |
//! |---|---|
//! | `rest` | the REST API, which checks its callers' rights and changes the state |
//! | `state` | the pure core: connectors, and the places and states of their tasks |
//! | `store` | replays the state from `_klamm_connect`, and appends changes to it |
//! | `supervision` | starts, restarts and stops the tasks that the state gives this node |
//! | `config` | parses a connector's config |
//! | `task` | runs one task |
//! | `offsets` | reads and changes a connector's offsets |
//! | `secrets`, `sandbox` | passwords and placeholders; the files and addresses that the node allows |
//!
//! Until the first connector is created there is no topic, no connection and no thread.

mod config;
mod limits;
mod metrics;
mod offsets;
mod rest;
mod s3_account;
mod sandbox;
mod secrets;
mod state;
mod store;
mod supervision;
mod task;
mod thread;
mod worker;

pub use state::restored_connector;

use std::sync::Arc;

use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;

use klamm_actors::service::OnFailure;
use klamm_config::ConfigError;
use klamm_services::Setup;
use supervision::Supervisor;
use worker::{NodeSettings, Worker};

/// Mounts the REST API and starts the services, unless `connect.enabled` is off. Fails if `[connect]` is invalid.
pub fn install(setup: &mut Setup<'_>) -> Result<(), ConfigError> {
    if !setup.config.connect.enabled {
        rest::mount_refusal(setup);
        return Ok(());
    }
    let settings = Arc::new(NodeSettings::new(setup.config)?);
    let worker = Arc::new(SetOnce::new());
    rest::mount(setup, worker.clone());

    let (shared, node) = (worker.clone(), setup.node.clone());
    let replay = async move || {
        let broker = node.serving().await;
        // After a restart it is there already.
        let _ = shared.set(Arc::new(Worker::new(broker, settings.clone())));
        shared.wait().await.store.replay().await;
    };
    setup
        .services
        .start("connect_replay", OnFailure::Restart, replay);

    let (shared, mut supervisor) = (worker.clone(), Supervisor::default());
    let supervise = async move |stop: CancellationToken| {
        if let Some(worker) = stop.run_until_cancelled(shared.wait()).await {
            supervisor.run(worker, &stop).await;
        }
    };
    setup
        .front
        .start_graceful("connect_worker", OnFailure::Restart, supervise);

    let series = move || {
        worker
            .get()
            .map(|it| metrics::series(it))
            .unwrap_or_default()
    };
    setup.metrics.add(Box::new(series));
    Ok(())
}
