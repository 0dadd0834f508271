//! What a starting node does about damage on its disk.

use std::sync::Arc;
use std::time::Duration;

use crate::membership::has_other_nodes;
use klamm_actors::integrity::{Integrity, ScrubSettings};
use klamm_actors::peer::Handlers;
use klamm_actors::service::Services;
use klamm_actors::supervisor::NodeResources;
use klamm_config::Config;
use klamm_model::BrokerId;
use klamm_raft::Raft;
use klamm_storage::data_dir::{DataDir, DataDirError};
use klamm_storage::journal;

/// Other nodes have what a damaged journal has lost, and logs without other replicas stay offline. On a single node,
/// only an operator can accept the loss.
pub fn check_journal(data_dir: &DataDir, raft: &Raft, node: BrokerId) -> Result<(), DataDirError> {
    let (fs, path) = (data_dir.file_system(), data_dir.path());
    match has_other_nodes(raft, node) {
        true => journal::accept_damage(&*fs, path),
        false => journal::check_damage(&*fs, path),
    }
}

/// Starts to scrub the logs, and to help other nodes with their repairs.
pub fn start(
    config: &Config,
    resources: &Arc<NodeResources>,
    services: &Services,
    handlers: Option<&Handlers>,
) -> Integrity {
    let settings = ScrubSettings {
        bytes_per_second: config.log.scrub_bytes_per_second,
        interval: Duration::from_millis(config.log.scrub_interval_ms),
    };
    let integrity = Integrity::new(resources.clone());
    integrity.start(settings, services, handlers);
    integrity
}
