//! `klamm backup now`: uploads everything that is written so far.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Patience, Progress};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, partitions, print};
use klamm_inspect::remote::RemoteStatus;
use klamm_protocol::describe_remote::RemotePartition;

/// The request is repeated for transactions that have ended since, and for brokers that have restarted.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3);

/// Upload everything that is written so far, and wait for that
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    patience: Patience,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let (admin, mut progress) = (args.bootstrap.admin().await?, Progress::new(args.patience));
    let (mut goals, mut asked_at, mut has_metadata) = (BTreeMap::new(), None::<Instant>, false);
    loop {
        let status = RemoteStatus::gather(&admin, None).await?;
        if asked_at.is_none_or(|it| it.elapsed() > REPEAT_INTERVAL) {
            for broker in &status.brokers {
                admin.start_backup(*broker).await.or_else(|error| {
                    if error.is_retriable() {
                        Ok(())
                    } else {
                        Err(error)
                    }
                })?;
            }
            asked_at = Some(Instant::now());
        }
        let mut lacks = |it: &RemotePartition| {
            it.end.min(
                *goals
                    .entry((it.topic.clone(), it.partition))
                    .or_insert(it.end),
            ) - it.uploaded_to
        };
        let behind = Vec::from_iter(
            status
                .partitions
                .iter()
                .map(|it| (it, lacks(it).max(0) + it.borrowed_offsets))
                .filter(|it| it.1 > 0),
        );
        has_metadata |= status.is_metadata_saved;
        let left = match (
            behind.first(),
            status.unreported(&admin.list_topics().await?).first(),
        ) {
            (Some((first, _)), _) => {
                let offsets = counted(behind.iter().map(|it| it.1 as u64).sum(), "offset");
                let reason =
                    if first.uploaded_to == first.stable_end && first.stable_end < first.end {
                        ", which has an open transaction"
                    } else {
                        ""
                    };
                format!(
                    "{offsets} to upload in {}, such as {}-{}{reason}",
                    partitions(behind.len()),
                    first.topic,
                    first.partition
                )
            }
            (None, Some(partition)) => format!("waiting for the leader of {partition}"),
            (None, None) if !has_metadata => "waiting for the backup of the metadata".into(),
            (None, None) if !status.problems.is_empty() => {
                return Err(CliError::Negative(format!(
                    "everything is uploaded, but {}",
                    status.problems.join("; ")
                )));
            }
            (None, None) => {
                return print(&format!(
                    "backed up the metadata and {}",
                    partitions(status.partitions.len())
                ));
            }
        };
        progress.wait(left, &status.problems).await?;
    }
}
