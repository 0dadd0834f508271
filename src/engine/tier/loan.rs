//! [`Loan`]: how a restored partition's first manifest follows from the original's manifests.
//!
//! The metadata have it in place of an object, so a restore writes nothing to the bucket.

use std::ops::Range;

use klamm_model::{ClusterId, Offset, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use super::{DataObject, Manifest, ObjectName, Origin, PointId, Purpose};

/// What a new partition borrows from the partition with the same number in another topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loan {
    /// The name that the partition's pointer has for the resulting manifest.
    pub name: ObjectName,
    /// It follows the new topic's config.
    pub purpose: Purpose,
    /// The original's cluster.
    pub cluster: ClusterId,
    /// Its id there.
    pub topic: TopicId,
    /// `None` if a single topic was restored.
    pub restore: Option<ClusterRestore>,
    /// The newest first. Each further manifest adds earlier records.
    pub manifests: Vec<ObjectName>,
    /// The new partition's start and end.
    pub offsets: Range<Offset>,
    /// The producer and the first offset of each transaction that counts as aborted.
    pub open_transactions: Vec<(i64, Offset)>,
    /// The damaged objects that a partial restore does without.
    pub lost: Vec<ObjectName>,
    /// The largest timestamp in what is left of the last object, if that is known.
    pub last_timestamp: Option<Timestamp>,
    /// What a partial restore has reported, so that repeating it reports the same.
    pub gaps: Vec<String>,
}

/// What the restore of a cluster has asked for. It can be continued only with the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRestore {
    /// The original.
    pub cluster: ClusterId,
    /// `None` for its latest uploads.
    pub point: Option<PointId>,
    /// Records with later timestamps are left out.
    pub until: Option<Timestamp>,
    /// Whether removed records come back.
    pub includes_removed: bool,
}

impl Loan {
    /// Takes the original's manifests, in the order of their names here. Offsets that none of them has become gaps.
    pub fn manifest(&self, originals: impl IntoIterator<Item = Manifest>) -> Manifest {
        let Range { start, end } = self.offsets;
        let mut manifest = Manifest::empty_at(end);
        for (position, mut original) in originals.into_iter().enumerate() {
            if position == 0 {
                (manifest.key, manifest.complete_at) = (original.key, original.complete_at);
            }
            original.origins.push(Origin {
                cluster: self.cluster.clone(),
                topic: self.topic,
                offsets: Offset::ZERO..original.end,
            });
            manifest.prepend(original);
        }
        manifest.prepend_gap(start);
        manifest.move_start(start);
        for object in &mut manifest.objects {
            if self.lost.contains(&object.name) {
                *object = DataObject::gap(object.offsets.clone(), object.time());
            }
        }
        let last = manifest.objects.last_mut().filter(|last| !last.is_gap());
        if let Some((last, timestamp)) = last.zip(self.last_timestamp) {
            last.max_timestamp = timestamp;
        }
        let open = self.open_transactions.iter();
        (manifest.unfinished).extend(open.map(|&(producer, first)| (producer, first, end)));
        manifest.purpose = self.purpose;
        manifest
    }
}

impl Manifest {
    /// Adds the records of an earlier manifest that lie before its own objects.
    fn prepend(&mut self, mut earlier: Manifest) {
        let first = self.objects.first();
        let boundary = first.map_or(self.start, |first| first.offsets.start);
        if earlier.start >= boundary {
            return;
        }
        earlier.truncate(boundary);
        self.prepend_gap(earlier.end);
        self.start = earlier.start;
        self.objects.splice(..0, earlier.objects);
        self.origins.splice(..0, earlier.origins);
        self.unfinished.extend(earlier.unfinished);
        self.epochs.splice(..0, earlier.epochs);
        self.epochs.dedup_by(|later, before| later.0 <= before.0);
    }

    fn prepend_gap(&mut self, start: Offset) {
        let first = self.objects.first();
        let end = first.map_or(self.start, |first| first.offsets.start);
        if start < end {
            let time = first.map_or(self.complete_at, DataObject::time);
            self.objects.insert(0, DataObject::gap(start..end, time));
        }
        self.start = self.start.min(start);
    }
}
