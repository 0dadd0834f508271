//! `klamm backup verify`: reads everything that a restore would, without a broker.

use std::cell::Cell;

use futures_util::{StreamExt, stream};
use serde::Serialize;
use tokio::runtime::Handle;

use super::PROGRESS_INTERVAL;
use crate::error::CliError;
use crate::output::{Output, Text, counted, inform, partitions, size};
use crate::server::ConfigFile;
use klamm_model::{ClusterId, PartitionId};
use klamm_remote::{Archive, Backup, BucketError, Reader};

const PARTITIONS_AT_ONCE: usize = 8;

/// Download and check everything that a restore needs
///
/// It takes the bucket and the key from a broker's config, and needs no running broker. It exits with 3 if an object is
/// missing or damaged.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The ID of the cluster to verify [default: all in the bucket]
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster: Option<String>,
    #[command(flatten)]
    file: ConfigFile,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Report {
    cluster: ClusterId,
    partitions: usize,
    bytes: u64,
    /// The first of each partition.
    problems: Vec<String>,
}

struct Verifier {
    reader: Reader,
    /// How much of the current cluster's backup has been read.
    bytes: Cell<u64>,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let config = args.file.load()?.remote;
    let archive = Archive::open(&config).map_err(CliError::failed)?;
    let archive = archive.ok_or_else(|| {
        CliError::Usage("name a broker's config that has remote.url, with --config".into())
    })?;
    let mut clusters = archive
        .clusters()
        .await
        .map_err(|error| CliError::failed(error.to_string()))?;
    clusters.retain(|it| args.cluster.as_ref().is_none_or(|wanted| *wanted == it.0));
    if clusters.is_empty() {
        return Err(CliError::Negative(format!(
            "the bucket {} has no backup of {}",
            config.url.unwrap_or_default(),
            args.cluster.as_deref().unwrap_or("any cluster")
        )));
    }
    let verifier = Verifier {
        reader: Reader::new(archive, config.cache_bytes, Handle::current()),
        bytes: Cell::new(0),
    };
    let reports: Vec<_> = tokio::select! {
        reports = stream::iter(clusters).then(|it| verifier.cluster(it)).collect() => reports,
        () = verifier.show_progress() => unreachable!("it never ends"),
    };
    args.output.print(&reports, || {
        reports.iter().flat_map(lines).collect::<Text>()
    })?;
    match reports.iter().map(|it| it.problems.len() as u64).sum() {
        0 => Ok(()),
        count => Err(CliError::Negative(format!(
            "found {}",
            counted(count, "problem")
        ))),
    }
}

impl Verifier {
    async fn show_progress(&self) {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            inform(&format!("{} read", size(self.bytes.get())));
        }
    }

    async fn cluster(&self, cluster: ClusterId) -> Report {
        let backup = match self.reader.archive.backup(cluster.clone()).await {
            Ok(backup) => backup,
            Err(error) => {
                return Report {
                    cluster,
                    partitions: 0,
                    bytes: 0,
                    problems: vec![error.to_string()],
                };
            }
        };
        let all = backup
            .image
            .topics()
            .flat_map(|topic| (0..topic.partitions.len() as i32).map(|it| topic.partition_id(it)));
        let check = async |id| {
            let error = match self.partition(&backup, id).await {
                // A running cluster may just have replaced the manifest.
                Err(BucketError::Missing(_)) => self.partition(&backup, id).await,
                checked => checked,
            };
            Some(format!("{}: {}", backup.image.name_of(id)?, error.err()?))
        };
        let results: Vec<_> = stream::iter(all)
            .map(&check)
            .buffered(PARTITIONS_AT_ONCE)
            .collect()
            .await;
        Report {
            cluster,
            partitions: results.len(),
            bytes: self.bytes.take(),
            problems: results.into_iter().flatten().collect(),
        }
    }

    async fn partition(&self, backup: &Backup, id: PartitionId) -> Result<(), BucketError> {
        let Some(partition) = backup.partition(&self.reader, id).await? else {
            return Ok(());
        };
        let mut next = partition.manifest.start;
        while next < partition.manifest.end {
            let excerpt = partition.read_once(next).await?;
            excerpt.parse()?;
            self.bytes.update(|it| it + excerpt.batches.len() as u64);
            next = excerpt.offsets.end;
        }
        Ok(())
    }
}

fn lines(report: &Report) -> Vec<String> {
    let outcome = if report.problems.is_empty() {
        " The backup is intact."
    } else {
        ""
    };
    let summary = format!(
        "Cluster {}: read {} in {}.{outcome}",
        report.cluster,
        size(report.bytes),
        partitions(report.partitions)
    );
    [&[summary], &report.problems[..]].concat()
}
