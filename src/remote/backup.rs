//! [`Backup`]: a cluster as its bucket has it. Reading it changes nothing there.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_engine::metadata::{METADATA_VERSION, MetadataImage};
use klamm_engine::tier::{Extents, ObjectName, PointId, RestorePoint};
use klamm_model::{ClusterId, Offset, PartitionId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{Archive, BucketError, Folder, Listing, Reader, RemotePartition, Result};

/// A restore point, or a snapshot of the metadata by which the latest uploads are found.
#[derive(Clone, Serialize, Deserialize)]
pub struct Backup {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// Its partitions may have later manifests than these pointers name.
    pub image: Arc<MetadataImage>,
    /// What its topics inherit, also from the config files.
    pub topic_defaults: BTreeMap<String, String>,
    /// `None` for a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<(PointId, Arc<Extents>)>,
}

/// Formats a point's time with its milliseconds, as `--at` needs it.
pub fn exact_time(time: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(time.0).map_or(time.to_string(), |time| format!("{time:.3}"))
}

impl Archive {
    /// The clusters that have a snapshot or a restore point here.
    pub async fn clusters(&self) -> Result<Vec<ClusterId>> {
        let mut clusters = Vec::new();
        for cluster in self.bucket.folders("").await?.into_iter().map(ClusterId) {
            let has_snapshot = self.snapshots(&cluster).list().await?.names().count() > 0;
            if has_snapshot || !self.point_ids(&cluster).await?.is_empty() {
                clusters.push(cluster);
            }
        }
        Ok(clusters)
    }

    /// A cluster's restore points, the oldest first.
    pub async fn point_ids(&self, cluster: &ClusterId) -> Result<Vec<PointId>> {
        let listing = self.points(cluster).list().await?;
        Ok(listing.names().filter_map(PointId::of).collect())
    }

    /// Reads a restore point.
    pub async fn point(&self, cluster: &ClusterId, id: PointId) -> Result<Backup> {
        self.points(cluster).read_backup(cluster, id.name()).await
    }

    /// The restore point with the last time that isn't after this one, or why there is none.
    pub async fn point_at(
        &self,
        cluster: &ClusterId,
        time: Timestamp,
    ) -> Result<std::result::Result<PointId, String>> {
        let mut ids = self.point_ids(cluster).await?;
        // A clock may have gone back between two points.
        ids.sort_by_key(|id| id.at);
        let found = ids.iter().rfind(|id| id.at <= time).copied();
        Ok(found.ok_or_else(|| match ids.first() {
            Some(first) => format!(
                "cluster {cluster} has no restore point at or before {}: its oldest is {}",
                exact_time(time),
                exact_time(first.at)
            ),
            None => format!("cluster {cluster} has no restore points"),
        }))
    }

    /// Reads the latest snapshot of one of the [`Self::clusters`].
    pub async fn snapshot(&self, cluster: &ClusterId) -> Result<Backup> {
        let folder = self.snapshots(cluster);
        let latest = folder.list().await?.names().next_back();
        let name = latest.ok_or_else(|| BucketError::Missing(folder.path.clone()))?;
        folder.read_backup(cluster, name).await
    }

    /// Reads the latest restore point. `None` if the cluster has never completed one.
    ///
    /// It never falls back to an earlier point, which would lose records unnoticed.
    pub async fn latest_point(
        &self,
        cluster: &ClusterId,
        snapshot: Option<&Backup>,
    ) -> Result<Option<Backup>> {
        let committed = snapshot.and_then(|snapshot| snapshot.image.remote().points?.latest);
        match self.point_ids(cluster).await?.pop().max(committed) {
            Some(id) => self.point(cluster, id).await.map(Some),
            None => Ok(None),
        }
    }
}

impl Folder {
    /// Reads a snapshot or a restore point of this cluster.
    pub async fn read_backup(&self, cluster: &ClusterId, name: ObjectName) -> Result<Backup> {
        let key = self.archive.key.as_deref().ok_or_else(|| {
            self.damaged(
                name,
                "it is encrypted, and remote.backup_key_file isn't set",
            )
        })?;
        let block = self.read_block(name, None, Some(key)).await?;
        let backup = Backup::decode(&block).map_err(|reason| self.damaged(name, reason))?;
        match backup.image.metadata_version() > METADATA_VERSION {
            true => Err(self.damaged(name, "it has the metadata version of a later release")),
            false => Ok(Backup {
                cluster: cluster.clone(),
                ..backup
            }),
        }
    }
}

impl Backup {
    /// Neither generic nor `async`, so that the code for the whole metadata is compiled only in this crate.
    fn decode(mut block: &[u8]) -> std::result::Result<Backup, String> {
        klamm_wire::msgpack::read(&mut block).map_err(|error| error.to_string())
    }

    /// `None` for a snapshot.
    pub fn point_id(&self) -> Option<PointId> {
        self.point.as_ref().map(|(id, _)| *id)
    }

    /// `None` for a snapshot.
    pub fn into_point(self) -> Option<RestorePoint> {
        let (image, (id, extents)) = (self.image, self.point?);
        Some(RestorePoint { id, image, extents })
    }

    /// Fails if the point has more of a partition than was uploaded, as with `remote.log.copy.disable`.
    pub fn check_extent(&self, id: PartitionId, uploaded_to: Offset) -> Result<()> {
        let extent = (self.point.as_ref()).and_then(|(_, extents)| extents.get(&id));
        match extent.map(|extent| (uploaded_to.max(extent.offsets.start), extent.offsets.end)) {
            Some((first, end)) if first < end => Err(BucketError::Missing(format!(
                "the upload of the restore point's offsets {first} to {}",
                end + -1
            ))),
            _ => Ok(()),
        }
    }

    /// A partition as of its manifest in the point, or else of its latest one. `None` if it never had one.
    ///
    /// The latest manifest needn't have been committed, since only stable records are uploaded.
    pub async fn partition<'a>(
        &self,
        reader: &'a Reader,
        id: PartitionId,
        listing: &Listing,
    ) -> Result<Option<RemotePartition<'a>>> {
        let log = self.image.remote().log(id);
        let mut names = match &self.point {
            Some((_, extents)) => {
                Vec::from_iter(extents.get(&id).and_then(|extent| extent.manifest))
            }
            None => {
                let later = listing
                    .manifests()
                    .filter(|name| name.sequence > log.sequence);
                let committed = log.manifest.as_ref().map(|manifest| manifest.name);
                later.chain(committed).collect()
            }
        };
        let latest = names.iter().map(|name| name.sequence).max();
        names.retain(|name| Some(name.sequence) == latest);
        let mut attempts = Vec::new();
        for name in names {
            attempts.push(reader.open_in(&self.cluster, id, log, name).await?);
        }
        Ok(attempts.into_iter().max_by_key(|attempt| {
            let is_intact = attempt.check_listing(Offset::ZERO, listing).is_ok();
            (attempt.name.epoch, attempt.manifest.end, is_intact)
        }))
    }
}
