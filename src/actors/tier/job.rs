//! [`Job`]: one step of a leader's work in the bucket. It takes effect with its commit, or not at all.

use futures_util::future::try_join_all;

use super::{Result, TierError, Tiers};
use crate::partition::PartitionHandle;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{
    LocalLog, Manifest, ManifestSummary, ObjectKind, ObjectName, Policy, Purpose, RemoteLog, Task,
};
use klamm_model::{lock, LeaderEpoch};
use klamm_remote::{new_name, Backup, BucketError, Folder, Reader, RemotePartition};

/// How many restored objects are copied at once, and for one commit.
const COPIES_AT_ONCE: usize = 4;
const COPIES_PER_COMMIT: usize = 32;

pub struct Job<'a> {
    pub tiers: &'a Tiers,
    pub reader: &'a Reader,
    pub replica: &'a PartitionHandle,
    pub epoch: LeaderEpoch,
    /// The pointer from which it starts.
    pub remote: &'a RemoteLog,
    pub policy: Policy<'a>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Outcome {
    Finished,
    /// Another job follows at once.
    Unfinished,
    /// The records aren't due yet.
    Lagging,
}

impl Job<'_> {
    pub async fn run(&self, task: Task) -> Result<Outcome> {
        if self.remote.end() < self.local().start
            && self.policy.config.tier.is_some()
            && self.adopt_later_manifest().await?
        {
            return Ok(Outcome::Unfinished);
        }
        let outcome = match task {
            Task::Download => self.download().await,
            Task::Upload => self.upload().await,
            Task::Maintain => self.maintain().await,
            Task::Discard => self.discard().await,
        };
        match outcome {
            Err(TierError::Bucket(BucketError::Missing(_)))
                if self.remote.tier().is_some() && self.adopt_later_manifest().await? =>
            {
                Ok(Outcome::Unfinished)
            }
            outcome => outcome,
        }
    }

    pub fn folder(&self) -> Folder {
        self.reader
            .archive
            .partition(&self.tiers.node.cluster, self.replica.id())
    }

    pub fn new_name(&self, kind: ObjectKind) -> ObjectName {
        new_name(self.remote.sequence + 1, self.epoch, kind)
    }

    pub fn local(&self) -> LocalLog {
        self.replica.gauges().local_log(self.remote.end())
    }

    /// The partition as of the committed manifest, if there is one.
    pub async fn committed(&self) -> Result<Option<RemotePartition<'_>>> {
        match &self.remote.manifest {
            Some(it) => Ok(Some(
                self.reader
                    .open(&self.tiers.node.cluster, self.replica.id(), it.name)
                    .await?,
            )),
            None => Ok(None),
        }
    }

    pub async fn maintain(&self) -> Result<Outcome> {
        let (Some(committed), Some(summary)) = (self.committed().await?, &self.remote.manifest)
        else {
            return Ok(Outcome::Finished);
        };
        let mut manifest = Manifest::clone(&committed.manifest);
        self.policy
            .expire(&mut manifest, self.remote, &self.local());
        if summary.purpose == Purpose::Tier {
            let borrowed = manifest
                .objects
                .iter()
                .filter(|it| manifest.origin_of(it).is_some());
            for objects in
                Vec::from_iter(borrowed.take(COPIES_PER_COMMIT).cloned()).chunks(COPIES_AT_ONCE)
            {
                try_join_all(objects.iter().map(|it| committed.copy(it))).await?;
                objects
                    .iter()
                    .for_each(|it| manifest.mark_copied(it.offsets.end));
            }
        }
        let outcome = if manifest.origins.is_empty() {
            Outcome::Finished
        } else {
            Outcome::Unfinished
        };
        self.publish(manifest, summary.purpose).await?;
        Ok(outcome)
    }

    async fn discard(&self) -> Result<Outcome> {
        self.commit(self.remote.sequence + 1, None).await?;
        Ok(Outcome::Finished)
    }

    /// Writes the manifest, and commits it.
    pub async fn publish(&self, mut manifest: Manifest, purpose: Purpose) -> Result<()> {
        let (folder, name) = (self.folder(), self.new_name(ObjectKind::Manifest));
        manifest.purpose = purpose;
        folder.write_manifest(name, &mut manifest).await?;
        let (summary, start) = (manifest.summary(name), manifest.start);
        self.reader.remember(&folder, name, manifest);
        self.commit(name.sequence, Some(summary)).await?;
        if self.remote.tier().is_some() && start > self.remote.log_start(start) {
            log::info!(
                "partition {}: retention deleted the offsets below {start} from the bucket",
                self.replica.status().name()
            );
        }
        Ok(())
    }

    async fn commit(&self, sequence: u64, manifest: Option<ManifestSummary>) -> Result<()> {
        let (partition, epoch, manifest) = (self.replica.id(), self.epoch, manifest.map(Box::new));
        let committed = self
            .tiers
            .commit(RemoteCommand::Commit {
                partition,
                epoch,
                sequence,
                manifest,
            })
            .await;
        lock(&self.tiers.changed).insert(partition);
        Ok(committed?)
    }

    /// Metadata that were recovered from an outdated copy lack commits on which replicas have relied. Returns whether the bucket
    /// had one.
    async fn adopt_later_manifest(&self) -> Result<bool> {
        let backup = Backup {
            cluster: self.tiers.node.cluster.clone(),
            image: self.tiers.image(),
        };
        let latest = backup.partition(self.reader, self.replica.id()).await?;
        let is_later = |it: &RemotePartition<'_>| {
            it.name.sequence > self.remote.sequence
                && it.manifest.purpose == Purpose::Tier
                && it.manifest.end >= self.local().start
        };
        let Some(RemotePartition { name, manifest, .. }) = latest.filter(is_later) else {
            return Ok(false);
        };
        self.commit(name.sequence, Some(manifest.summary(name)))
            .await?;
        log::warn!(
            "partition {}: continuing with {name}, which the metadata lacked",
            self.replica.status().name()
        );
        Ok(true)
    }
}
