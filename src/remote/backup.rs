//! [`Backup`]: a cluster as its bucket has it. Reading it changes nothing there.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_engine::metadata::{METADATA_VERSION, MetadataImage};
use klamm_engine::tier::{Manifest, ObjectKind, ObjectName};
use klamm_model::{ClusterId, PartitionId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{Archive, BucketError, Reader, RemotePartition, Result};

/// A cluster's metadata, by which its partitions are found.
#[derive(Serialize, Deserialize)]
pub struct Backup {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// Its partitions may have later manifests than these pointers name.
    pub image: Arc<MetadataImage>,
    /// What its topics inherit, also from the config files.
    pub topic_defaults: BTreeMap<String, String>,
}

impl Archive {
    /// The clusters that have a snapshot of their metadata here.
    pub async fn clusters(&self) -> Result<Vec<ClusterId>> {
        let mut clusters = Vec::new();
        for cluster in self.bucket.folders("").await?.into_iter().map(ClusterId) {
            if !self.snapshots(&cluster).list().await?.is_empty() {
                clusters.push(cluster);
            }
        }
        Ok(clusters)
    }

    /// Reads the latest snapshot of one of the [`Self::clusters`].
    pub async fn backup(&self, cluster: ClusterId) -> Result<Backup> {
        let folder = self.snapshots(&cluster);
        let (name, _) = folder
            .list()
            .await?
            .pop_last()
            .ok_or_else(|| BucketError::Missing(folder.path.clone()))?;
        let key = self.key.as_deref().ok_or_else(|| {
            folder.damaged(
                name,
                "it is encrypted, and remote.backup_key_file isn't set",
            )
        })?;
        let block = folder.read_block(name, None, Some(key)).await?;
        let backup = Backup::decode(&block).map_err(|reason| folder.damaged(name, reason))?;
        match backup.image.metadata_version() > METADATA_VERSION {
            true => Err(folder.damaged(name, "it has the metadata version of a later release")),
            false => Ok(Backup { cluster, ..backup }),
        }
    }
}

impl Backup {
    /// Neither generic nor `async`, so that the code for the whole metadata is compiled only in this crate.
    fn decode(mut block: &[u8]) -> std::result::Result<Backup, String> {
        klamm_wire::msgpack::read(&mut block).map_err(|error| error.to_string())
    }

    /// A partition as of its latest manifest, all of whose objects exist. `None` if it never had one.
    ///
    /// That manifest needn't have been committed, since only stable records are uploaded. It never falls back to an earlier
    /// one, which would lose records unnoticed.
    pub async fn partition<'a>(
        &self,
        reader: &'a Reader,
        id: PartitionId,
    ) -> Result<Option<RemotePartition<'a>>> {
        let (folder, log) = (
            reader.archive.partition(&self.cluster, id),
            self.image.remote().log(id),
        );
        let listed = folder.list().await?;
        let later = listed
            .keys()
            .filter(|it| it.kind == ObjectKind::Manifest && it.sequence > log.sequence);
        let mut names: Vec<ObjectName> = later
            .chain(log.manifest.iter().map(|it| &it.name))
            .copied()
            .collect();
        let has_choice = names.iter().filter(|it| listed.contains_key(it)).count() > 1;
        let latest = names.iter().map(|it| it.sequence).max();
        names.retain(|it| Some(it.sequence) == latest);
        let mut attempts = Vec::new();
        for name in names {
            attempts.push(reader.open(&self.cluster, id, name).await?);
        }
        let Some(found) = attempts.into_iter().max_by_key(|it| {
            (
                it.name.epoch,
                it.manifest.end,
                it.check_listing(&listed).is_ok(),
            )
        }) else {
            return Ok(None);
        };
        // A listing during an upload can have the manifest without the objects before it.
        if found.check_listing(&listed).is_err() {
            // A request that arrives very late can write a manifest whose objects were collected.
            let explain = |error| match has_choice {
                true => folder.damaged(
                    found.name,
                    format!("{error}; to restore from an earlier manifest, delete this one"),
                ),
                false => error,
            };
            found
                .check_listing(&folder.list().await?)
                .map_err(explain)?;
        }
        Ok(Some(found))
    }

    /// The manifest with which a new partition takes over the records of one of these. With `until`, it ends before the first
    /// batch that has a later timestamp.
    pub async fn restored(
        &self,
        id: PartitionId,
        original: &RemotePartition<'_>,
        until: Option<Timestamp>,
    ) -> Result<Manifest> {
        let mut manifest = Manifest::clone(&original.manifest);
        manifest.move_start(self.image.remote().log(id).deleted_to);
        let mut end = manifest.end;
        if let Some(until) = until {
            if let Some(later) = original
                .find_time(Timestamp(until.0.saturating_add(1)), manifest.start..end)
                .await?
            {
                let batches = original.peek(later.offset).await?.parse()?;
                end = batches
                    .first()
                    .map_or(later.offset, |it| it.header().base_offset);
            }
        }
        let mut manifest = manifest.restored(self.cluster.clone(), id.topic_id, end);
        if let Some(last) = manifest
            .objects
            .last_mut()
            .filter(|_| end < original.manifest.end)
        {
            last.max_timestamp = original.max_timestamp(last.offsets.clone()).await?;
        }
        Ok(manifest)
    }
}
