//! Carries out the chores beside the transfers: scrubs, snapshots of the metadata, and purges.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::archiver::Saved;
use super::{Result, TierError, Tiers};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::remote::{RemoteCommand, Snapshot};
use klamm_engine::tier::{ObjectKind, ObjectName, RemoteLog, Sweep};
use klamm_model::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};
use klamm_remote::{Backup, RemotePartition, new_name};

impl Tiers {
    pub(super) async fn scrub(&self, sweep: Sweep) -> Result<()> {
        let id = sweep.partition;
        let swept = self.sweep(id, &sweep.earlier, sweep.deletes_after).await;
        if !swept.as_ref().is_err_and(TierError::is_damage) {
            return swept;
        }
        // Another leader may have collected by a later pointer.
        let image = self.image();
        if image.partition(id).is_none() {
            return Ok(());
        }
        let current = image.remote().log(id);
        let Some(manifest) = &current.manifest else {
            return Ok(());
        };
        let listing = self.open_and_list(id, manifest.name).await;
        let check_from = |offset| -> Result<()> {
            let (partition, listed) = listing.as_ref().map_err(TierError::clone)?;
            Ok(partition.check_listing_from(offset, listed)?)
        };
        let is_repairable = (self.repairable_from(id, current))
            .is_some_and(|offset| check_from(offset).is_err_and(|error| error.is_damage()));
        if is_repairable && !current.is_suspect {
            // The leader then uploads the records again.
            let partition = Some(id);
            self.commit(RemoteCommand::Suspect { partition }).await?;
        }
        check_from(Offset::ZERO)
    }

    /// The offset from which the partition's objects could be uploaded again.
    fn repairable_from(&self, id: PartitionId, log: &RemoteLog) -> Option<Offset> {
        match log.tier() {
            Some(_) => (self.node.partitions.current().by_id(&id))
                .map(|replica| replica.gauges().log_start()),
            None => log.is_copy().then_some(Offset::ZERO),
        }
    }

    async fn open_and_list(
        &self,
        id: PartitionId,
        manifest: ObjectName,
    ) -> Result<(RemotePartition<'_>, BTreeMap<ObjectName, u64>)> {
        let (reader, cluster) = (self.reader()?, &self.node.cluster);
        let partition = reader.open(cluster, id, manifest).await?;
        Ok((
            partition,
            reader.archive.partition(cluster, id).list().await?,
        ))
    }

    async fn sweep(
        &self,
        id: PartitionId,
        log: &RemoteLog,
        deletes_after: Option<u64>,
    ) -> Result<()> {
        let (reader, cluster) = (self.reader()?, &self.node.cluster);
        let partition = match &log.manifest {
            Some(manifest) => Some(reader.open(cluster, id, manifest.name).await?),
            None => None,
        };
        let may_delete = deletes_after.is_some() && !self.image().remote().log(id).is_suspect;
        let is_garbage = log.garbage(partition.as_ref().map(|partition| &*partition.manifest));
        let folder = reader.archive.partition(cluster, id);
        let (listed, garbage) = folder.sort_out(is_garbage).await?;
        if may_delete && !garbage.is_empty() {
            self.claim_bucket_after(deletes_after).await?;
            folder.delete_garbage(garbage).await?;
        }
        Ok(partition.map_or(Ok(()), |partition| partition.check_listing(&listed))?)
    }

    /// This cluster as of an image.
    pub(super) fn own_backup(&self, image: Arc<MetadataImage>) -> Backup {
        Backup {
            cluster: self.node.cluster.clone(),
            topic_defaults: self.node.defaults.as_of(&image, None).for_topics(),
            image,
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
        let abandoned = folder.list().await?;
        folder
            .write_snapshot(name, &self.own_backup(image.clone()))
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
            (other.sequence <= name.sequence || abandoned.contains_key(&other))
                && !kept.contains(&Some(other))
        });
        Ok(swept.await?)
    }

    pub(super) async fn delete_snapshots(&self) -> Result<()> {
        self.claim_bucket().await?;
        let folder = self.reader()?.archive.snapshots(&self.node.cluster);
        folder.sweep(|_| true).await?;
        Ok(self.commit(RemoteCommand::ForgetSnapshot).await?)
    }

    /// Returns how many objects the topic had.
    pub(super) async fn purge(&self, topic: TopicId) -> Result<usize> {
        self.claim_bucket().await?;
        Ok(self
            .reader()?
            .archive
            .purge(&self.node.cluster, topic)
            .await?)
    }
}
