//! What a node does about damage on its disk.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, process};

use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;

use crate::membership::has_other_nodes;
use klamm_actors::integrity::{Integrity, ScrubSettings};
use klamm_actors::peer::Handlers;
use klamm_actors::service::{OnFailure, Services};
use klamm_actors::supervisor::NodeResources;
use klamm_config::Config;
use klamm_model::BrokerId;
use klamm_raft::Raft;
use klamm_storage::data_dir::{DataDir, DataDirError};
use klamm_storage::journal;

const DIRECTORY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Other nodes have what a damaged journal has lost, and logs without other replicas stay offline. On a single node,
/// only an operator can accept the loss.
pub fn check_journal(data_dir: &DataDir, raft: &Raft, node: BrokerId) -> Result<(), DataDirError> {
    let (fs, path) = (data_dir.file_system(), data_dir.path());
    match has_other_nodes(raft, node) {
        true => journal::accept_damage(&*fs, path),
        false => journal::check_damage(&*fs, path),
    }
}

/// Ends the process if the data directory is removed or replaced, since its open files would still accept records and
/// votes. A clean stop would vouch for the files that are there now.
pub fn watch_directory(data_dir: &DataDir, services: &Services) -> io::Result<()> {
    let lock = data_dir.lock_file();
    let original = inode(&lock)?;
    services.start("data_dir_watch", OnFailure::Restart, async move || {
        await_replacement(&lock, original).await.map(|()| {
            log::error!(
                "{} was removed or replaced, so the data directory is no longer this broker's: \
                 exiting",
                lock.display()
            );
            process::exit(1);
        })
    });
    Ok(())
}

async fn await_replacement(file: &Path, original: u64) -> Result<(), JoinError> {
    loop {
        sleep(DIRECTORY_CHECK_INTERVAL).await;
        let file = file.to_owned();
        match spawn_blocking(move || inode(&file)).await? {
            Ok(current) if current != original => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            _ => {}
        }
    }
}

fn inode(file: &Path) -> io::Result<u64> {
    Ok(fs::metadata(file)?.ino())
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
