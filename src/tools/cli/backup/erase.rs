//! `klamm backup erase`: deletes from the bucket what the cluster no longer has.

use super::now::back_up;
use super::{Patience, any_broker};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{inform, print, warn};
use klamm_client::Admin;
use klamm_inspect::brokers;
use klamm_inspect::remote::PointStatus;
use klamm_remote::exact_time;

/// Erase deleted, expired and compacted records and deleted topics from the bucket. Without --execute, only explain it
///
/// It takes a new restore point, and deletes all earlier ones with the objects that only they need.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Erase them
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    patience: Patience,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let points = PointStatus::gather(&admin, &brokers::active(&admin).await?, false).await;
    if !points.are_taken() {
        let reason = points.answers.missing.into_values().next();
        return Err(CliError::failed(reason.unwrap_or_else(|| {
            "the cluster takes no restore points: all brokers need remote.url, \
             remote.backup_key_file and this release"
                .into()
        })));
    }
    if !args.execute {
        let explanation = [
            "This takes a new restore point, \
             and deletes all earlier points and all deleted topics from this cluster's backup.",
            "Whatever the cluster no longer has can't be restored afterwards.",
            "A value that compaction hasn't removed yet stays, \
             so first check with `klamm consume` that it is gone.",
            "",
            "nothing was erased: add --execute",
        ];
        return explanation.into_iter().try_for_each(print);
    }
    // It also waits for repairs and restores, whose objects can't be replaced.
    back_up(&admin, args.patience).await?;
    inform("replacing the objects that have removed records");
    pass(&admin, false).await?;
    let point = back_up(&admin, args.patience).await?.point;
    let point =
        point.ok_or_else(|| CliError::failed("the cluster no longer takes restore points"))?;
    inform("deleting the earlier restore points");
    pass(&admin, true).await?;
    let clusters = admin
        .list_restore_points(any_broker(&admin).await?, None)
        .await?;
    if clusters.len() > 1 {
        warn(
            "the bucket also has the backups of other clusters, which stay: \
             see `klamm backup list`",
        );
    }
    print(&format!(
        "erased what the cluster had removed before the restore point {}",
        exact_time(point)
    ))
}

async fn pass(admin: &Admin, deletes: bool) -> Result<(), CliError> {
    match admin
        .erase_backup(any_broker(admin).await?, deletes)
        .await?
    {
        problems if problems.is_empty() => Ok(()),
        problems => Err(CliError::failed(format!(
            "not everything is erased, so try again later: {}",
            problems.join("; ")
        ))),
    }
}
