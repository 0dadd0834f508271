//! The supervisor's work on logs: opens them, repairs or replaces corrupt ones, and removes those of former
//! replicas. All of it blocks on the disk.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::{NodeResources, Opening};
use crate::partition::PartitionHandle;
use klamm_engine::metadata::Partition;
use klamm_engine::supervision::{Cleanup, IfLost, LastUser, OpenError};
use klamm_model::{Offset, PartitionId, Timestamp, plural};
use klamm_storage::data_dir::DataDirError;
use klamm_storage::lease::Lease;
use klamm_storage::log::{Expected, Log, LogConfig, LogError, Patch, Shutdown};
use klamm_storage::replica_table::StoredLog;
use klamm_storage::syncer::abort_if_fatal;

/// How soon the removal of a log is tried again.
const REMOVAL_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Opens a log, or begins an empty one where that loses nothing. Not to be called on an arbiter.
pub(super) fn open_log(
    resources: &NodeResources,
    opening: &Opening,
    handle: &PartitionHandle,
    (config, left): (LogConfig, Shutdown),
    lease: Lease,
) -> Result<Log, OpenError> {
    let (id, name) = (opening.id, handle.status().name());
    if opening.if_lost == IfLost::BeginEmpty {
        handle.gauges().expect_cut(Offset::ZERO);
    }
    let home = resources.data_dir.log_location(&id);
    let expected = prepare(resources, id, name, left);
    let open = || {
        let (file_system, config) = (resources.file_system.clone(), config.clone());
        let opened = Log::open_expecting(
            file_system,
            &home,
            config,
            expected,
            Timestamp::now(),
            lease.clone(),
        );
        opened.inspect_err(abort_if_fatal)
    };
    let text = |error: DataDirError| {
        abort_if_fatal(&error);
        error.to_string()
    };
    let broken = |error| OpenError::Unavailable(text(error));
    let not_put_aside = |error| OpenError::QuarantineFailed(text(error));
    let summary = resources.logs.revoke(id).map_err(broken)?;
    if opening.last_user == LastUser::CorruptReplica
        && home.has_log(&*resources.file_system).unwrap_or(true)
    {
        put_aside(resources, id, name).map_err(not_put_aside)?;
    }
    let opened = match (open(), opening.if_lost) {
        (Err(error @ LogError::DirMissing { .. }), IfLost::BeginEmpty) => {
            log::warn!(
                "partition {name}: {error}; other replicas have all its records, so it will be copied again from the leader"
            );
            // Removes the marker file first, durably: else a crash could leave the new log without one.
            resources.data_dir.remove_log(&id).map_err(broken)?;
            open()
        }
        (opened, _) => opened,
    };
    let log = opened.map_err(|error| match error {
        LogError::DirMissing { .. } => OpenError::Missing(error.to_string()),
        error if error.is_damage() => OpenError::Corrupt(error.to_string()),
        error => OpenError::Unavailable(error.to_string()),
    })?;
    // Other replicas and clients have relied on what the log had earlier in this run, or on its summary.
    let (end, synced) = (log.end_offset(), handle.gauges().synced());
    if end >= synced {
        return Ok(log);
    }
    if let Some(summary) = summary {
        // So that the next run refuses the log too.
        resources.logs.summarize(id, summary).map_err(broken)?;
    }
    Err(OpenError::Corrupt(format!(
        "{} ends at offset {end}, but was closed at offset {synced}",
        home.dir.display()
    )))
}

/// Applies the repair that was staged for the log, if any. Returns what is known of the log.
fn prepare(resources: &NodeResources, id: PartitionId, name: &str, last: Shutdown) -> Expected {
    let repair = resources.findings.take_repair(id);
    apply(resources, id, name, repair.patches);
    let image = resources.raft.image().borrow().clone();
    // A replica that a reassignment is adding may still be empty.
    let has_others = |it: &Partition| {
        let mut filled = it.original_replicas().chain(it.isr.iter().copied());
        filled.any(|id| id != resources.node)
    };
    Expected {
        last,
        start: match resources.logs.get(id) {
            StoredLog::Summarized(summary) => summary.start,
            StoredLog::Nothing | StoredLog::Unknown => Offset::ZERO,
        },
        epoch_max: resources.epoch_max(id),
        has_replicas: !repair.may_cut && image.partition(id).is_some_and(has_others),
    }
}

/// After an error the damage is found again.
fn apply(resources: &NodeResources, id: PartitionId, name: &str, patches: Vec<Patch>) {
    let applied = resources
        .log_files(id)
        .apply(patches)
        .unwrap_or_else(|error| {
            abort_if_fatal(&error);
            log::error!("partition {name}: {error}");
            Vec::new()
        });
    for offsets in applied {
        resources.findings.record_repair(id);
        let (count, first) = (plural(offsets.end - offsets.start, "offset"), offsets.start);
        log::warn!(
            "partition {name}: repaired {count} from offset {first} on with copies from other replicas"
        );
    }
}

/// Moves a corrupt log to the quarantine directory. Only if other replicas have all its records, and this one isn't
/// in sync.
fn put_aside(resources: &NodeResources, id: PartitionId, name: &str) -> Result<(), DataDirError> {
    let aside = resources.data_dir.quarantine(&id)?;
    resources.findings.record_replacement(id);
    log::error!(
        "partition {name}: the corrupt log was moved to {}; a new one will be copied from the leader",
        aside.display()
    );
    Ok(())
}

/// Removes the data of a closed log unless it is kept. Waits until nobody uses it, and retries until it succeeds.
pub(super) async fn settle_data(
    resources: Arc<NodeResources>,
    removals: &Semaphore,
    handle: PartitionHandle,
    cleanup: Cleanup,
) {
    if cleanup == Cleanup::KeepData {
        return;
    }
    let (id, name) = (handle.id(), handle.status().name());
    let _lease = handle.lease_log().await;
    handle.gauges().expect_cut(Offset::ZERO);
    while resources.logs.get(id) != StoredLog::Nothing {
        let (resources, turn) = (resources.clone(), removals.acquire().await);
        let removed = actix_rt::task::spawn_blocking(move || {
            resources.logs.remove_log(&resources.data_dir, id)
        })
        .await;
        drop(turn);
        match removed {
            Ok(Ok(())) => return,
            Ok(Err(error)) => {
                abort_if_fatal(&error);
                log::error!("partition {name}: can't remove the deleted log, retrying: {error}");
            }
            Err(panic) => {
                return log::error!("partition {name}: can't remove the deleted log: {panic}");
            }
        }
        actix_rt::time::sleep(REMOVAL_RETRY_DELAY).await;
    }
}
