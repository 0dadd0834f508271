//! `klamm backup list`: the restore points in the bucket.

use serde::Serialize;

use super::any_broker;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, age, inform};
use klamm_model::Timestamp;
use klamm_remote::exact_time;

/// List the restore points in the bucket, the oldest first
///
/// It shows those of all clusters there, so a new cluster lists what it can be restored from.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only the points of the cluster with this ID
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster: Option<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Point {
    cluster: String,
    /// As `--at` takes it.
    time: String,
    timestamp: Timestamp,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let (admin, mut points) = (args.bootstrap.admin().await?, Vec::new());
    let listed = admin.list_restore_points(any_broker(&admin).await?, args.cluster.as_deref());
    let listed = listed.await?;
    if listed.is_empty() {
        inform("the bucket has no backup");
    }
    for cluster in listed {
        if cluster.times.is_empty() {
            inform(&format!(
                "the backup of cluster {} has no restore points",
                cluster.cluster_id
            ));
        }
        points.extend(cluster.times.into_iter().map(|timestamp| Point {
            cluster: cluster.cluster_id.clone(),
            time: exact_time(timestamp),
            timestamp,
        }));
    }
    points.sort_by_key(|point| point.timestamp);
    args.output.print(&points, || {
        Table::new(&points)
            .left("TIME", |point| &point.time)
            .right("AGE", |point| {
                age((Timestamp::now() - point.timestamp).max(0))
            })
            .left("CLUSTER", |point| &point.cluster)
            .text_unless_empty()
    })
}
