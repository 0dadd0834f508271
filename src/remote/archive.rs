//! [`Archive`]: the bucket's layout. Nothing here is cached.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use klamm_bucket::{Bucket, BucketError, Result};
use klamm_config::Remote;
use klamm_engine::tier::{Claim, DataObject, Home, KeyId, Manifest, ObjectKind, ObjectName};
use klamm_model::{ClusterId, LeaderEpoch, PartitionId, TopicId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use crate::block::{self, BackupKey};
use crate::listing::NOTE_ENDING;
use crate::spare_buffers::SpareBuffers;
use crate::{Backup, Listing};

const PAGES_AT_ONCE: usize = 16;

/// A bucket, which several clusters may share, and the backup key. Clones are cheap.
#[derive(Clone)]
pub struct Archive {
    pub(crate) bucket: Bucket,
    pub(crate) key: Option<Arc<BackupKey>>,
    pub(crate) spare_buffers: SpareBuffers,
}

/// The objects of one partition, or a cluster's snapshots or restore points.
#[derive(Clone)]
pub struct Folder {
    pub(crate) archive: Archive,
    pub(crate) path: String,
}

/// The objects that can be deleted from a folder.
pub struct Garbage {
    manifests: Vec<String>,
    others: Vec<String>,
}

impl Garbage {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.manifests.is_empty() && self.others.is_empty()
    }
}

/// A name that no object has had.
pub fn new_name(sequence: u64, epoch: LeaderEpoch, kind: ObjectKind) -> ObjectName {
    ObjectName {
        sequence,
        epoch,
        random: random(),
        kind,
    }
}

fn random() -> u64 {
    let (high, low) = Uuid::new_v4().as_u64_pair();
    high ^ low
}

impl Archive {
    /// `None` if the config has no bucket. It contacts nobody.
    pub fn open(config: &Remote) -> Result<Option<Archive>, String> {
        let key = config
            .backup_key_file
            .as_deref()
            .map(BackupKey::read)
            .transpose()?
            .map(Arc::new);
        Ok(Bucket::open(config)?.map(|bucket| Archive {
            bucket,
            key,
            spare_buffers: SpareBuffers::default(),
        }))
    }

    /// `None` without a backup key.
    pub fn key_id(&self) -> Option<KeyId> {
        self.key.as_ref().map(|it| it.id)
    }

    /// Lists, writes, reads and deletes a small object, as a broker has to.
    pub async fn check(&self) -> Result<()> {
        let folder = format!("check-{:016x}", random());
        let path = format!("{folder}/probe");
        self.bucket.list(&folder).await?;
        self.bucket.put(&path, "klamm".into()).await?;
        let read = self.read_back(&path, b"klamm", 1..3).await;
        read.and(self.bucket.delete(&folder, vec!["probe".into()]).await)
    }

    /// Fails unless the store returns this range of what was written.
    pub(crate) async fn read_back(
        &self,
        path: &str,
        written: &[u8],
        range: Range<usize>,
    ) -> Result<()> {
        let bytes = range.start as u64..range.end as u64;
        match self.bucket.get(path, Some(bytes)).await? == written[range] {
            true => Ok(()),
            false => Err(BucketError::Unavailable(format!(
                "the store returns wrong bytes for a range of {path}, so Klamm can't use it"
            ))),
        }
    }

    /// The number for a new marker.
    pub fn new_marker() -> u64 {
        random()
    }

    /// Writes a marker. Writing it again does no harm.
    pub async fn write_marker(&self, cluster: &ClusterId, marker: u64) -> Result<()> {
        self.bucket.create_private(&cluster.0).await?;
        let text = "The brokers of this Klamm cluster recognise their bucket by this object.\n";
        self.bucket
            .put(&format!("{cluster}/{}", marker_name(marker)), text.into())
            .await
    }

    /// The claims in a cluster's folder. It fails unless the marker is there.
    pub async fn claims(&self, cluster: &ClusterId, marker: u64) -> Result<Vec<Claim>> {
        let (listed, marker) = (self.bucket.list(&cluster.0).await?, marker_name(marker));
        match listed.iter().any(|it| it.0 == marker) {
            true => Ok(listed.iter().filter_map(|it| Claim::parse(&it.0)).collect()),
            false => Err(BucketError::Missing(format!("{cluster}/{marker}"))),
        }
    }

    /// Writes a claim, and then deletes the broker's earlier ones.
    pub async fn replace_claims(
        &self,
        cluster: &ClusterId,
        listed: &[Claim],
        new: Claim,
    ) -> Result<()> {
        self.bucket
            .put(&format!("{cluster}/{new}"), "\n".into())
            .await?;
        let earlier = listed.iter().filter(|it| it.broker == new.broker);
        // If this fails, the next claim tries again.
        _ = self
            .bucket
            .delete(&cluster.0, earlier.map(Claim::to_string).collect())
            .await;
        Ok(())
    }

    /// The homes in a cluster's folder.
    pub async fn homes(&self, cluster: &ClusterId) -> Result<Vec<Home>> {
        let listed = self.bucket.list(&cluster.0).await?;
        Ok(Vec::from_iter(
            listed.iter().filter_map(|(name, _)| Home::parse(name)),
        ))
    }

    /// Writes a home, and then deletes the broker's earlier ones.
    pub async fn replace_homes(
        &self,
        cluster: &ClusterId,
        listed: &[Home],
        new: Home,
    ) -> Result<()> {
        (self.bucket.put(&format!("{cluster}/{new}"), "\n".into())).await?;
        let earlier = listed.iter().filter(|home| home.broker == new.broker);
        match Vec::from_iter(earlier.map(Home::to_string)) {
            names if names.is_empty() => Ok(()),
            names => self.bucket.delete(&cluster.0, names).await,
        }
    }

    /// Deletes a marker that the cluster hasn't accepted.
    pub async fn delete_marker(&self, cluster: &ClusterId, marker: u64) -> Result<()> {
        self.bucket
            .delete(&cluster.0, vec![marker_name(marker)])
            .await
    }

    /// The folder of a partition.
    pub fn partition(&self, cluster: &ClusterId, id: PartitionId) -> Folder {
        self.folder(format!("{cluster}/{}/{}", id.topic_id, id.partition))
    }

    /// The folder of a cluster's snapshots.
    pub fn snapshots(&self, cluster: &ClusterId) -> Folder {
        self.folder(format!("{cluster}/metadata"))
    }

    /// The folder of a cluster's restore points.
    pub fn points(&self, cluster: &ClusterId) -> Folder {
        self.folder(format!("{cluster}/points"))
    }

    /// Deletes all objects of a topic. Returns how many there were.
    pub async fn purge(&self, cluster: &ClusterId, topic: TopicId) -> Result<usize> {
        let (path, mut count) = (format!("{cluster}/{topic}"), 0);
        for partition in self.bucket.folders(&path).await? {
            let folder = self.folder(format!("{path}/{partition}"));
            folder
                .sweep(|_| {
                    count += 1;
                    true
                })
                .await?;
        }
        self.bucket.delete(&path, Vec::new()).await?;
        Ok(count)
    }

    fn folder(&self, path: String) -> Folder {
        Folder {
            archive: self.clone(),
            path,
        }
    }
}

fn marker_name(marker: u64) -> String {
    format!("{marker:016x}.marker")
}

impl Folder {
    /// An object's path in the bucket.
    pub fn path_of(&self, name: ObjectName) -> String {
        format!("{}/{name}", self.path)
    }

    /// All its objects.
    pub async fn list(&self) -> Result<Listing> {
        Ok(self.sort_out(|_| false).await?.0)
    }

    /// Finds the garbage, and deletes it.
    pub async fn sweep(&self, is_garbage: impl FnMut(ObjectName) -> bool) -> Result<()> {
        let (_, garbage) = self.sort_out(is_garbage).await?;
        self.delete_garbage(garbage).await
    }

    /// The objects that stay, and the garbage. What no broker has written is in neither.
    pub async fn sort_out(
        &self,
        mut is_garbage: impl FnMut(ObjectName) -> bool,
    ) -> Result<(Listing, Garbage)> {
        let (mut manifests, mut others) = (Vec::new(), Vec::new());
        let (mut sizes, mut noted) = (BTreeMap::new(), BTreeSet::new());
        for (file, size) in self.archive.bucket.list(&self.path).await? {
            let unfinished = file.split_once('#').map(|(name, _)| name);
            let note = unfinished.unwrap_or(&file).strip_suffix(NOTE_ENDING);
            let name = ObjectName::parse(note.or(unfinished).unwrap_or(&file));
            match name.map(|name| (name, is_garbage(name))) {
                Some((name, true)) if name.kind == ObjectKind::Manifest => manifests.push(file),
                Some((_, true)) => others.push(file),
                Some((name, false)) if note.is_some() => _ = noted.insert(name),
                Some((name, false)) if unfinished.is_none() => _ = sizes.insert(name, size),
                _ => {}
            }
        }
        let listing = Listing {
            folder: self.clone(),
            sizes,
            noted,
        };
        Ok((listing, Garbage { manifests, others }))
    }

    /// Manifests go first, so that each one in the bucket has its objects.
    pub async fn delete_garbage(&self, Garbage { manifests, others }: Garbage) -> Result<()> {
        for names in [manifests, others].into_iter().filter(|it| !it.is_empty()) {
            self.archive.bucket.delete(&self.path, names).await?;
        }
        Ok(())
    }

    /// Deletes objects that no manifest has.
    pub async fn delete(&self, objects: &[DataObject]) -> Result<()> {
        let names = objects.iter().map(|it| it.name.to_string()).collect();
        self.archive.bucket.delete(&self.path, names).await
    }

    /// Reads a manifest with all its pages.
    pub async fn read_manifest(&self, name: ObjectName) -> Result<Manifest> {
        let mut manifest: Manifest = self.read_value(name, None).await?;
        let pages = Vec::from_iter(
            manifest
                .pages
                .iter()
                .map(|it| self.read_value::<Vec<DataObject>>(it.name, None)),
        );
        let paged = stream::iter(pages)
            .buffered(PAGES_AT_ONCE)
            .try_concat()
            .await?;
        manifest.objects.splice(..0, paged);
        manifest.move_start(manifest.start);
        Ok(manifest)
    }

    /// Writes a manifest, after any new pages that it needs. A second attempt writes the same objects, since the first may still arrive.
    pub async fn write_manifest(&self, name: ObjectName, manifest: &mut Manifest) -> Result<()> {
        for number in 0.. {
            let page = ObjectName {
                kind: ObjectKind::Page,
                random: name.random.wrapping_add(number),
                ..name
            };
            match manifest.add_page(page) {
                Some(entries) => self.write_value(page, &entries, None).await?,
                None => break,
            }
        }
        let stored = Manifest {
            objects: manifest.unpaged().to_vec(),
            ..manifest.clone()
        };
        self.write_value(name, &stored, None).await
    }

    /// Writes a snapshot or a restore point, encrypted.
    pub async fn write_backup(&self, name: ObjectName, backup: &Backup) -> Result<()> {
        let key = self
            .archive
            .key
            .as_deref()
            .expect("only a node with a key makes backups");
        self.write_value(name, backup, Some(key)).await
    }

    pub(crate) async fn read_block(
        &self,
        name: ObjectName,
        range: Option<Range<u64>>,
        key: Option<&BackupKey>,
    ) -> Result<Bytes> {
        let position = range.as_ref().map_or(0, |it| it.start);
        let block = self.archive.bucket.get(&self.path_of(name), range).await?;
        block::open(block, name, position, key).map_err(|reason| self.damaged(name, reason))
    }

    pub(crate) async fn read_value<T: DeserializeOwned>(
        &self,
        name: ObjectName,
        range: Option<Range<u64>>,
    ) -> Result<T> {
        let block = self.read_block(name, range, None).await?;
        klamm_wire::msgpack::read(&mut &block[..]).map_err(|error| self.damaged(name, error))
    }

    async fn write_value(
        &self,
        name: ObjectName,
        value: &impl Serialize,
        key: Option<&BackupKey>,
    ) -> Result<()> {
        let mut object = Vec::new();
        block::append_value(&mut object, name, value, key);
        self.archive
            .bucket
            .put(&self.path_of(name), object.into())
            .await
    }

    pub(crate) fn damaged(&self, name: ObjectName, reason: impl ToString) -> BucketError {
        BucketError::Damaged(self.path_of(name), reason.to_string())
    }
}
