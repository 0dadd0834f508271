//! [`Job`]: one step of a leader's work in the bucket. It takes effect with its commit, or not at all.

use futures_util::future::try_join_all;

use super::archiver::Retrying;
use super::board::Activity;
use super::{Result, TierError, Tiers};
use crate::partition::PartitionHandle;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{
    Chore, Failure, LocalLog, Manifest, ManifestSummary, ObjectKind, ObjectName, Outcome, Policy,
    Purpose, RETRY_BACKOFF, RemoteLog, Task,
};
use klamm_model::LeaderEpoch;
use klamm_remote::{BucketError, Folder, Reader, RemotePartition, new_name};

/// How many restored objects are copied at once, and for one commit.
const COPIES_AT_ONCE: usize = 4;
const COPIES_PER_COMMIT: usize = 32;

#[derive(Clone, Copy)]
pub struct Job<'a> {
    pub tiers: &'a Tiers,
    pub reader: &'a Reader,
    pub replica: &'a PartitionHandle,
    pub epoch: LeaderEpoch,
    /// The pointer from which it starts.
    pub remote: &'a RemoteLog,
    pub policy: &'a Policy,
}

impl Job<'_> {
    pub async fn run(&self, task: Task) -> Result<Outcome> {
        let has_gap = self.policy.config.tier.is_some() && self.remote.end() < self.local().start;
        if has_gap && self.has_later_manifest().await? {
            return self.reconcile().await;
        }
        let outcome = match task {
            Task::Download => self.download().await,
            Task::Upload => self.upload().await,
            Task::Maintain => self.maintain().await,
            Task::Discard => self.discard().await,
            Task::Reconcile => return self.reconcile().await,
        };
        let is_missing = matches!(outcome, Err(TierError::Bucket(BucketError::Missing(_))));
        match is_missing && self.has_later_manifest().await? {
            true => self.reconcile().await,
            false => outcome,
        }
    }

    /// The metadata may have lost a commit, but not the claim before it.
    async fn has_later_manifest(&self) -> Result<bool> {
        Ok(self.last_sequence(&self.folder().list().await?) > self.remote.sequence)
    }

    pub fn folder(&self) -> Folder {
        self.reader
            .archive
            .partition(&self.tiers.node.cluster, self.replica.id())
    }

    pub fn new_name(&self, kind: ObjectKind) -> ObjectName {
        new_name(self.remote.next_sequence(), self.epoch, kind)
    }

    pub fn local(&self) -> LocalLog {
        self.replica.gauges().local_log(self.remote.end())
    }

    /// The partition as of the committed manifest, if there is one.
    pub async fn committed(&self) -> Result<Option<RemotePartition<'_>>> {
        match &self.remote.manifest {
            Some(manifest) => Ok(Some(
                self.tiers.open(self.replica.id(), manifest.name).await?,
            )),
            None => Ok(None),
        }
    }

    /// The next manifest, if all tiered records are deleted. So deleting them gets past a manifest that is lost.
    pub fn emptied(&self) -> Option<Manifest> {
        let end = self.remote.deleted_to;
        self.remote
            .tier()
            .filter(|it| it.end <= end)
            .map(|_| Manifest::empty_at(end))
    }

    pub async fn maintain(&self) -> Result<Outcome> {
        if let Some(empty) = self.emptied() {
            return self
                .publish(empty, Purpose::Tier)
                .await
                .map(|()| Outcome::Unfinished);
        }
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

    pub async fn discard(&self) -> Result<Outcome> {
        self.tiers.claim_bucket().await?;
        self.commit(self.remote.next_sequence(), None).await?;
        Ok(Outcome::Finished)
    }

    /// Writes the manifest, and commits it.
    pub async fn publish(&self, mut manifest: Manifest, purpose: Purpose) -> Result<()> {
        let (folder, name) = (self.folder(), self.new_name(ObjectKind::Manifest));
        manifest.purpose = purpose;
        let manifest = self.write_manifest(name, manifest).await?;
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

    /// Keeps trying while this node leads, since another job would upload all the data again.
    async fn write_manifest(&self, name: ObjectName, manifest: Manifest) -> Result<Manifest> {
        let (tiers, id, mut backoff) = (self.tiers, self.replica.id(), RETRY_BACKOFF);
        loop {
            let written = self.try_write_manifest(name, manifest.clone()).await;
            let epoch = tiers.image().partition(id).map(|it| it.leader_epoch);
            let failure = match written.as_ref().map_err(TierError::failure) {
                Err(Failure::Foreign | Failure::Rival) => return written,
                Err(failure) if epoch == Some(self.epoch) => failure,
                _ => return written,
            };
            tiers.report(Activity::Chore(Chore::Transfer(id)), &written);
            _ = tiers
                .archiver
                .command(Retrying(Chore::Transfer(id), failure))
                .await;
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn try_write_manifest(
        &self,
        name: ObjectName,
        mut manifest: Manifest,
    ) -> Result<Manifest> {
        // First, since a restore would take even the manifest of a copy that can't commit it.
        self.tiers.claim_bucket().await?;
        self.folder().write_manifest(name, &mut manifest).await?;
        // After a lost mount, it may have gone elsewhere.
        self.tiers.check_bucket().await?;
        Ok(manifest)
    }

    async fn commit(&self, sequence: u64, manifest: Option<ManifestSummary>) -> Result<()> {
        let command = RemoteCommand::Commit {
            partition: self.replica.id(),
            epoch: self.epoch,
            sequence,
            manifest: manifest.map(Box::new),
        };
        Ok(self.tiers.commit(command).await?)
    }
}
