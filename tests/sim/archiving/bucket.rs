//! The cluster's folder in the bucket, and what the checks remember of its objects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm::engine::metadata::MetadataImage;
use klamm::engine::tier::{Claim, Manifest, ObjectName, PointId, RemoteLog, RestorePoint};
use klamm::model::{PartitionId, TopicId};

pub type Path = (PartitionId, ObjectName);

#[derive(Default)]
pub struct Bucket {
    pub is_unmounted: bool,
    pub claims: Vec<Claim>,
    pub snapshots: BTreeMap<ObjectName, Arc<MetadataImage>>,
    pub points: BTreeMap<PointId, Arc<RestorePoint>>,
    /// Data objects have no contents.
    pub objects: BTreeMap<Path, Option<Manifest>>,
    /// The last time at which a committed manifest listed each object.
    pub needed_at: BTreeMap<Path, i64>,
    pub deleted_at: BTreeMap<TopicId, i64>,
    pub first_purged_at: BTreeMap<TopicId, i64>,
}

impl Bucket {
    /// `None` also if a stale pointer's manifest is gone.
    pub fn manifest(&self, partition: PartitionId, log: &RemoteLog) -> Option<&Manifest> {
        self.objects
            .get(&(partition, log.manifest.as_ref()?.name))?
            .as_ref()
    }

    pub fn list(&self, is_wanted: impl Fn(&Path) -> bool) -> Vec<Path> {
        self.objects.keys().copied().filter(is_wanted).collect()
    }

    /// The manifests and data objects of the image's topics.
    pub fn needed(&self, image: &MetadataImage) -> BTreeSet<Path> {
        let mut needed = BTreeSet::new();
        for (partition, log) in image
            .remote()
            .logs()
            .filter(|(id, _)| image.partition(*id).is_some())
        {
            let data = self
                .manifest(partition, log)
                .into_iter()
                .flat_map(Manifest::names);
            let names = log
                .manifest
                .iter()
                .map(|manifest| manifest.name)
                .chain(data);
            needed.extend(names.map(|name| (partition, name)));
        }
        needed
    }

    /// Whether a restore point that hasn't expired needs this object.
    pub fn is_in_point(&self, image: &MetadataImage, (partition, name): Path) -> bool {
        let oldest = image.remote().points.map_or(0, |points| points.oldest);
        let kept = self
            .points
            .values()
            .filter(|point| point.id.version >= oldest);
        let mut manifests = kept.filter_map(|point| point.extents.get(&partition)?.manifest);
        manifests.any(|manifest| {
            let listed = self
                .objects
                .get(&(partition, manifest))
                .into_iter()
                .flatten();
            manifest == name || listed.flat_map(Manifest::names).any(|data| data == name)
        })
    }

    /// The topics that a restore would create.
    pub fn saved_topics(&self, image: &MetadataImage) -> Vec<TopicId> {
        let saved = image
            .remote()
            .snapshot
            .map(|snapshot| &self.snapshots[&snapshot.name]);
        saved.map(|saved| topics(saved)).unwrap_or_default()
    }
}

pub fn topics(image: &MetadataImage) -> Vec<TopicId> {
    image.topics().map(|topic| topic.id).collect()
}
