//! Carries out the chores beside the transfers: scrubs, snapshots of the metadata, and purges.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::archiver::Saved;
use super::{Result, TierError, Tiers};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::remote::{RemoteCommand, Snapshot};
use klamm_engine::tier::{ObjectKind, RemoteLog, Sweep};
use klamm_model::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};
use klamm_remote::{Backup, Listing, new_name};

impl Tiers {
    /// Deletes a partition's garbage, and checks its other objects. Returns their listing, if the partition has a manifest.
    pub(super) async fn scrub(&self, sweep: Sweep) -> Result<Option<Listing>> {
        let id = sweep.partition;
        let mut image = self.image();
        let mut listing = match self.collect_garbage(&sweep).await {
            // Another leader may have collected by a later horizon.
            Err(error) if error.is_damage() => self.list(id).await?,
            collected => collected?,
        };
        loop {
            let log = image.remote().log(id);
            let Some(manifest) = log
                .manifest
                .as_ref()
                .filter(|_| image.partition(id).is_some())
            else {
                return Ok(None);
            };
            let opened = self.open(id, manifest.name).await;
            let check_from = |offset| -> Result<()> {
                let partition = opened.as_ref().map_err(TierError::clone)?;
                Ok(partition.check_listing(offset, &listing)?)
            };
            let error = match check_from(Offset::ZERO) {
                Err(error) if error.is_damage() => error,
                checked => return checked.map(|()| Some(listing)),
            };
            // What a later manifest lacks may have been collected.
            let current = self.image();
            if current.remote().log(id).sequence != log.sequence {
                (image, listing) = (current, self.list(id).await?);
                continue;
            }
            let is_repairable =
                (self.repairable_from(id, log)).is_some_and(|offset| check_from(offset).is_err());
            if is_repairable && !log.is_suspect {
                // The leader then uploads the records again.
                let partition = Some(id);
                self.commit(RemoteCommand::Suspect { partition }).await?;
            }
            return Err(error);
        }
    }

    /// The offset from which the partition's objects could be uploaded again.
    fn repairable_from(&self, id: PartitionId, log: &RemoteLog) -> Option<Offset> {
        match log.tier() {
            Some(_) => (self.node.partitions.current().by_id(&id))
                .map(|replica| replica.gauges().log_start()),
            None => log.is_copy().then_some(Offset::ZERO),
        }
    }

    async fn list(&self, id: PartitionId) -> Result<Listing> {
        let archive = &self.reader()?.archive;
        Ok(archive.partition(&self.node.cluster, id).list().await?)
    }

    /// Returns the objects that stay.
    pub(super) async fn collect_garbage(&self, sweep: &Sweep) -> Result<Listing> {
        let id = sweep.partition;
        let is_suspect = || self.image().remote().log(id).is_suspect;
        let Some(horizon) = sweep.horizon.filter(|_| !is_suspect()) else {
            return self.list(id).await;
        };
        let kept = match horizon.manifest {
            Some(name) => Some(self.open(id, name).await?.manifest),
            None => None,
        };
        let folder = self.reader()?.archive.partition(&self.node.cluster, id);
        let (listing, garbage) = folder.sort_out(horizon.garbage(kept.as_deref())).await?;
        if !garbage.is_empty() {
            self.claim_for_deletion(sweep.deletes_after).await?;
            folder.delete_garbage(garbage).await?;
        }
        Ok(listing)
    }

    /// This cluster as of an image.
    pub(super) fn own_backup(&self, image: Arc<MetadataImage>) -> Backup {
        Backup {
            cluster: self.node.cluster.clone(),
            topic_defaults: self.node.defaults.as_of(&image, None).for_topics(),
            image,
            point: None,
        }
    }

    pub(super) async fn take_snapshot(&self) -> Result<()> {
        let archive = &self.reader()?.archive;
        let key = archive
            .key_id()
            .expect("only a node with a key makes backups");
        self.claim_bucket().await?;
        let folder = archive.snapshots(&self.node.cluster);
        let (at, image) = (Timestamp::now(), self.image());
        let name = new_name(image.version(), LeaderEpoch(0), ObjectKind::Metadata);
        // Another history's snapshots may have higher numbers.
        let abandoned = BTreeSet::from_iter(folder.list().await?.names());
        folder
            .write_backup(name, &self.own_backup(image.clone()))
            .await?;
        self.commit(RemoteCommand::Snapshot(Snapshot { name, at, key }))
            .await?;
        let previous = image.remote().snapshot;
        if previous.is_some_and(|previous| previous.key != key) {
            log::warn!(
                "remote.backup_key_file has changed: from now on, a restore needs the new key"
            );
        }
        _ = self.archiver.command(Saved(image)).await;
        // The previous snapshot stays, for a restore that is reading it.
        let kept = [Some(name), previous.map(|previous| previous.name)];
        let swept = folder.sweep(|other| {
            (other.sequence <= name.sequence || abandoned.contains(&other))
                && !kept.contains(&Some(other))
        });
        Ok(swept.await?)
    }

    pub(super) async fn delete_snapshots(&self) -> Result<()> {
        self.claim_for_deletion(None).await?;
        let (archive, cluster) = (&self.reader()?.archive, &self.node.cluster);
        for folder in [archive.points(cluster), archive.snapshots(cluster)] {
            folder.sweep(|_| true).await?;
        }
        Ok(self.commit(RemoteCommand::ForgetSnapshot).await?)
    }

    /// Returns how many objects the topic had.
    pub(super) async fn purge(&self, topic: TopicId) -> Result<usize> {
        self.claim_for_deletion(None).await?;
        Ok(self
            .reader()?
            .archive
            .purge(&self.node.cluster, topic)
            .await?)
    }
}
