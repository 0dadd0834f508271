//! `klamm backup verify`: reads everything that a restore would, without a broker.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use serde::Serialize;
use tokio::runtime::Handle;

use super::PROGRESS_INTERVAL;
use crate::config_file::ConfigFile;
use crate::error::CliError;
use crate::output::{Output, Text, counted, inform, partitions, size, warn};
use klamm_inspect::units;
use klamm_model::{ClusterId, PartitionId, Timestamp};
use klamm_remote::{Archive, Backup, BucketError, Depth, ObjectName, Reader};

const PARTITIONS_AT_ONCE: usize = 8;

/// Download and check everything that a restore needs
///
/// That is the latest restore point, and each partition's latest upload. It takes the bucket and the key from a broker's
/// config, and needs no running broker. It exits with 3 if an object is missing or damaged, and leaves a note beside a damaged
/// one, by which the brokers learn of it.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The ID of the cluster to verify [default: all in the bucket]
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster: Option<String>,
    /// Check only the last restore point at or before this time
    #[arg(long, value_name = "TIME", value_parser = units::time)]
    at: Option<Timestamp>,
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
        CliError::Usage(
            "the config has no remote.url: name a broker's config that has one, with --config"
                .into(),
        )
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
        reports = stream::iter(clusters).then(|it| verifier.cluster(it, args.at)).collect() => reports,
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

    async fn cluster(&self, cluster: ClusterId, at: Option<Timestamp>) -> Report {
        let (mut backups, mut problems) = (Vec::new(), Vec::new());
        for backup in self.backups(&cluster, at).await {
            match backup {
                Ok(backup) => backups.push(backup),
                Err(problem) => problems.push(problem),
            }
        }
        let all = BTreeSet::from_iter(
            backups
                .iter()
                .flat_map(|backup| backup.image.partition_ids()),
        );
        let checks = stream::iter(&all).map(|id| self.partition(&backups, *id, at));
        problems.extend(checks.buffered(PARTITIONS_AT_ONCE).concat().await);
        Report {
            cluster,
            partitions: all.len(),
            bytes: self.bytes.take(),
            problems,
        }
    }

    /// The point at this time, or else the last snapshot and the latest point.
    async fn backups(
        &self,
        cluster: &ClusterId,
        at: Option<Timestamp>,
    ) -> Vec<Result<Backup, String>> {
        let archive = &self.reader.archive;
        if let Some(at) = at {
            return vec![match archive.point_at(cluster, at).await {
                Ok(Ok(id)) => (archive.point(cluster, id).await).map_err(|error| error.to_string()),
                Ok(Err(reason)) => Err(reason),
                Err(error) => Err(error.to_string()),
            }];
        }
        let snapshot = archive.snapshot(cluster).await;
        let takes_points =
            (snapshot.as_ref()).is_ok_and(|backup| backup.image.remote().points.is_some());
        let point = match archive.latest_point(cluster, snapshot.as_ref().ok()).await {
            Ok(None) if takes_points => Some(Err("no restore point is complete yet".into())),
            point => point.map_err(|error| error.to_string()).transpose(),
        };
        [snapshot.map_err(|error| error.to_string())]
            .into_iter()
            .chain(point)
            .collect()
    }

    /// Returns its problems. An object that several backups have is read once.
    async fn partition(
        &self,
        backups: &[Backup],
        id: PartitionId,
        at: Option<Timestamp>,
    ) -> Vec<String> {
        let (mut intact, mut problems) = (BTreeSet::new(), BTreeSet::new());
        for backup in backups {
            let Some(name) = backup.image.partition(id).and(backup.image.name_of(id)) else {
                continue;
            };
            let mut errors = self.find_damage(backup, id, &mut intact).await;
            // A running cluster may just have replaced the manifest, or let the point expire.
            let is_missing = |error: &BucketError| matches!(error, BucketError::Missing(_));
            let mut successor = None;
            while errors.iter().any(is_missing) {
                let latest = self
                    .successor_of(successor.as_ref().unwrap_or(backup))
                    .await;
                let has_expired = latest.is_some();
                if has_expired && at.is_some() {
                    return vec![format!(
                        "{name}: the restore point has expired while it was read"
                    )];
                }
                successor = latest.or(successor);
                let current = successor.as_ref().unwrap_or(backup);
                errors = self.find_damage(current, id, &mut intact).await;
                if !has_expired && self.successor_of(current).await.is_none() {
                    break;
                }
            }
            for error in errors {
                if let Err(failure) = self.reader.archive.note_damage(&error).await {
                    warn(&format!(
                        "the brokers won't learn of the damage in {name}: {failure}"
                    ));
                }
                problems.insert(format!("{name}: {error}"));
            }
        }
        problems.into_iter().collect()
    }

    /// The latest restore point, if this backup is a point that no longer exists.
    async fn successor_of(&self, backup: &Backup) -> Option<Backup> {
        let (archive, (id, _)) = (&self.reader.archive, backup.point.as_ref()?);
        let points = archive.point_ids(&backup.cluster).await.ok()?;
        let latest = points
            .last()
            .filter(|latest| *latest > id && !points.contains(id))?;
        archive.point(&backup.cluster, *latest).await.ok()
    }

    /// Skips the objects that are known to be intact, and adds to them.
    async fn find_damage(
        &self,
        backup: &Backup,
        id: PartitionId,
        intact: &mut BTreeSet<ObjectName>,
    ) -> Vec<BucketError> {
        let found = async {
            let listing = self
                .reader
                .archive
                .partition(&backup.cluster, id)
                .list()
                .await?;
            let partition = backup.partition(&self.reader, id, &listing).await?;
            let uploaded_to = partition.as_ref().map(|partition| partition.manifest.end);
            backup.check_extent(id, uploaded_to.unwrap_or_default())?;
            let Some(mut partition) = partition else {
                return Ok(Vec::new());
            };
            let has_notes = listing.has_notes();
            let manifest = Arc::make_mut(&mut partition.manifest);
            manifest
                .objects
                .retain(|object| !intact.contains(&object.name));
            let progress = |bytes| self.bytes.update(|read| read + bytes);
            let damage = partition
                .find_damage(Depth::Read, Some(listing), &progress)
                .await?;
            intact.extend(partition.manifest.objects.iter().map(|object| object.name));
            damage
                .iter()
                .for_each(|(object, _)| _ = intact.remove(&object.name));
            let errors = Vec::from_iter(damage.into_iter().map(|(_, error)| error));
            if has_notes {
                partition.clear_notes(&errors).await?;
            }
            Ok(errors)
        };
        found.await.unwrap_or_else(|error| vec![error])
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
