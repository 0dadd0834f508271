//! [`Job`]: one step of a leader's work in the bucket. It takes effect with its commit, or not at all.

use futures_util::future::try_join_all;

use super::status::Activity;
use super::{Result, TierError, Tiers, RETRY_BACKOFF};
use crate::partition::PartitionHandle;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{
    LocalLog, Manifest, ManifestSummary, ObjectKind, ObjectName, Policy, Purpose, RemoteLog, Task,
};
use klamm_model::{lock, LeaderEpoch};
use klamm_remote::{new_name, BucketError, Folder, Reader, RemotePartition};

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
        let has_gap = self.remote.tier().is_some() && self.remote.end() < self.local().start;
        let outcome = match task {
            Task::Download => self.download().await,
            Task::Upload => self.upload().await,
            Task::Maintain => self.maintain().await,
            Task::Discard => self.discard().await,
            Task::Reconcile => return self.reconcile().await,
        };
        let is_missing = matches!(outcome, Err(TierError::Bucket(BucketError::Missing(_))));
        // The metadata may have lost commits that were too recent for a claim.
        match outcome.is_err()
            && (has_gap || is_missing)
            && self.last_sequence(&self.folder().list().await?) > self.remote.sequence
        {
            true => self.reconcile().await,
            false => outcome,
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

    /// The next manifest, if all tiered records are deleted. So deleting them gets past a manifest that is lost.
    pub fn emptied(&self) -> Option<Manifest> {
        let end = self.remote.deleted_to;
        self.remote
            .tier()
            .filter(|it| it.end <= end)
            .map(|_| Manifest {
                start: end,
                end,
                ..Manifest::default()
            })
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
        self.commit(self.remote.sequence + 1, None).await?;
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
            let mut paged = manifest.clone();
            let written = self.folder().write_manifest(name, &mut paged).await;
            let written = written.map(|()| paged).map_err(TierError::from);
            let epoch = tiers.image().partition(id).map(|it| it.leader_epoch);
            if written.is_ok() || epoch != Some(self.epoch) {
                return written;
            }
            tiers.report(Activity::Transfer, Some(id), &written);
            // After a lost mount, the data may have gone elsewhere.
            if let Err(error @ TierError::Foreign(_)) = tiers.claim_bucket().await {
                return Err(error);
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn commit(&self, sequence: u64, manifest: Option<ManifestSummary>) -> Result<()> {
        let (partition, epoch, manifest) = (self.replica.id(), self.epoch, manifest.map(Box::new));
        self.tiers.claim_bucket().await?;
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
}
