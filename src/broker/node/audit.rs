//! The audit at the start and the stop of a node, and the file of its backlog. Its events are written by a service in `klamm_services`.

use std::io::{self, IoSlice};
use std::path::Path;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::timeout;

use klamm_actors::service::{OnFailure, Services};
use klamm_config::Config;
use klamm_security::audit::{Audit, BacklogUpdate};
use klamm_storage::fs::{FileSystem, RealFs, read_if_there, replace_file};

const BACKLOG_FILE: &str = "audit-backlog";
/// How long a node that stops waits for its events to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// The most unwritten changes that a node logs when it stops.
const LOGGED_CHANGES_MAX: usize = 1_000;

/// The audit of a node with this config. Its first events are those that the last run has left, and the start.
pub fn start(config: &Config, services: &Services) -> Audit {
    if !config.audit.enabled {
        return Audit::default();
    }
    let super_users = config.security.super_users.0.clone();
    let audit = Audit::new(config.node.id, config.audit.queue_bytes_max, super_users);
    let path = config.node.data_dir.join(BACKLOG_FILE);
    match read_if_there(&RealFs, &path) {
        Ok(file) => audit.recover(&String::from_utf8_lossy(&file.unwrap_or_default())),
        Err(error) => log::error!("the audit events in {} are lost: {error}", path.display()),
    }
    audit.started(config.audit.retention_ms);
    let shared = audit.clone();
    let save = async move || keep_saved(&shared, &path).await;
    services.start("audit_backlog", OnFailure::Restart, save);
    audit
}

/// Changes continue if this fails, since it takes a change to make room on a full disk.
async fn keep_saved(audit: &Audit, path: &Path) {
    let mut is_intact = false;
    loop {
        let (update, file) = (audit.next_update(is_intact).await, path.to_owned());
        let saving = spawn_blocking(move || (save(&file, &update), update));
        let Ok((outcome, update)) = saving.await else {
            return;
        };
        if let Err(error) = &outcome {
            log::warn!(
                "can't write {}, so a crash may lose audit events: {error}",
                path.display()
            );
        }
        is_intact = outcome.is_ok();
        audit.finish_update(&update);
    }
}

fn save(path: &Path, update: &BacklogUpdate) -> io::Result<()> {
    let bytes = update.text.as_bytes();
    if update.replaces {
        return replace_file(&RealFs, path, bytes);
    }
    let file = RealFs.open(path)?;
    file.write_vectored_at(&[IoSlice::new(bytes)], file.len()?)?;
    file.sync_data()
}

/// Waits a short time for the queued events to be written. Returns whether they are.
pub async fn flush(audit: &Audit) -> bool {
    audit.queue_repeats();
    let is_written = timeout(FLUSH_TIMEOUT, audit.all_written()).await.is_ok();
    let _ = timeout(FLUSH_TIMEOUT, audit.saved()).await;
    is_written
}

/// For the end of the process. Changes are logged too, in case the node never starts again.
pub fn report_unwritten(audit: &Audit) {
    audit.queue_repeats();
    let waiting = audit.counts().map_or(0, |counts| counts.waiting);
    if waiting > 0 {
        log::warn!("audit events weren't written before the stop: {waiting}");
    }
    for record in audit.unwritten_changes(LOGGED_CHANGES_MAX) {
        log::warn!("an audit event wasn't written before the stop: {record}");
    }
}
