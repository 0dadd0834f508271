//! [`Manifest`]: the list of a partition's data objects.

use std::ops::Range;

use klamm_model::{ClusterId, LeaderEpoch, Offset, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use super::{KeyId, ManifestSummary, ObjectKind, ObjectName, Purpose};

/// How many entries move to a page at once.
const PAGE_ENTRIES: usize = 1000;

/// Its objects have all offsets from `start` to `end`, without gaps or overlaps. The first may begin before `start`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Why it was written.
    pub purpose: Purpose,
    /// The first offset that isn't deleted.
    pub start: Offset,
    /// The first offset that isn't uploaded.
    pub end: Offset,
    /// A stored manifest leaves out those that are in its pages.
    pub objects: Vec<DataObject>,
    /// They keep a commit small, however long the log is.
    pub pages: Vec<Page>,
    /// The leader epochs, each with its first offset.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Where restored objects are until they are copied. The first match counts.
    pub origins: Vec<Origin>,
    /// The key with which the data objects are encrypted, if they are.
    pub key: Option<KeyId>,
    /// It has all records that were stable at this time.
    pub complete_at: Timestamp,
    /// The transactions that a restore has cut off, which count as aborted: each producer, its first offset, and the cut.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<(i64, Offset, Offset)>,
}

/// A manifest's entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataObject {
    /// Its name.
    pub name: ObjectName,
    /// Only these count. Its first batch may begin earlier, and after a restore it may have later batches.
    pub offsets: Range<Offset>,
    /// Its whole size.
    pub bytes: u64,
    /// The size of the index at its end.
    pub index_bytes: u64,
    /// The largest timestamp of its records.
    pub max_timestamp: Timestamp,
    /// When it was written.
    pub uploaded_at: Timestamp,
}

/// An object with older entries of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Its name.
    pub name: ObjectName,
    /// The offset after its last entry.
    pub end: Offset,
}

/// The topic from which some offsets were restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its id there.
    pub topic: TopicId,
    /// Those that aren't copied yet.
    pub offsets: Range<Offset>,
}

impl DataObject {
    /// An entry without an object, for records that a partial restore lacks. It expires as if it were written at this time.
    pub fn gap(offsets: Range<Offset>, time: Timestamp) -> DataObject {
        DataObject {
            name: ObjectName {
                sequence: 0,
                epoch: LeaderEpoch(0),
                random: 0,
                kind: ObjectKind::Data,
            },
            offsets,
            bytes: 0,
            index_bytes: 0,
            max_timestamp: Timestamp::NONE,
            uploaded_at: time,
        }
    }

    /// Whether it is such an entry.
    pub fn is_gap(&self) -> bool {
        self.bytes == 0
    }

    /// The time from which retention counts its age.
    pub fn time(&self) -> Timestamp {
        match self.max_timestamp {
            Timestamp(..0) => self.uploaded_at,
            time => time,
        }
    }
}

impl Manifest {
    /// Adds the next object, whose batches have these leader epochs.
    pub fn append(&mut self, object: DataObject, epochs: &[(LeaderEpoch, Offset)]) {
        assert_eq!(object.offsets.start, self.end, "a manifest has no gaps");
        self.end = object.offsets.end;
        self.objects.push(object);
        self.epochs.extend(epochs);
        self.epochs.dedup_by_key(|it| it.0);
    }

    /// Drops what is below this offset, which may be beyond the end.
    pub fn move_start(&mut self, offset: Offset) {
        let start = self.start.max(offset);
        if start > self.end {
            self.epochs.clear();
        }
        (self.start, self.end) = (start, self.end.max(start));
        self.objects.retain(|it| it.offsets.end > start);
        self.pages.retain(|it| it.end > start);
        self.unfinished.retain(|(.., cut)| *cut > start);
        let begun = self.epochs.partition_point(|it| it.1 <= start);
        self.epochs.drain(..begun.saturating_sub(1));
        self.mark_copied(start);
    }

    /// Drops what is above this offset, at which a batch must begin.
    pub fn truncate(&mut self, offset: Offset) {
        let (start, end) = (self.start, offset.clamp(self.start, self.end));
        self.end = end;
        self.objects.retain(|it| it.offsets.start.max(start) < end);
        if let Some(last) = self.objects.last_mut() {
            last.offsets.end = end;
        }
        self.epochs.retain(|it| it.1 < end);
        self.pages.retain(|it| it.end <= end);
        self.origins
            .iter_mut()
            .for_each(|it| it.offsets.end = it.offsets.end.min(end));
        self.origins.retain(|origin| !origin.offsets.is_empty());
    }

    /// Lets new objects have these offsets, which are all of one entry's, or its last ones.
    pub fn replace(&mut self, offsets: Range<Offset>, objects: Vec<DataObject>) {
        let position = self
            .objects
            .partition_point(|object| object.offsets.end < offsets.end);
        let mut rest = self.objects[position].clone();
        rest.offsets.end = offsets.start;
        let rest = (rest.offsets.start.max(self.start) < offsets.start).then_some(rest);
        self.objects
            .splice(position..=position, rest.into_iter().chain(objects));
        self.pages.retain(|page| page.end < offsets.end);
    }

    /// A manifest without objects, whose first object will begin at this offset.
    pub fn empty_at(offset: Offset) -> Manifest {
        Manifest {
            start: offset,
            end: offset,
            ..Manifest::default()
        }
    }

    /// The restored objects below this offset are in the partition's own folder now.
    pub fn mark_copied(&mut self, end: Offset) {
        self.origins.retain_mut(|it| {
            it.offsets.start = it.offsets.start.max(end);
            !it.offsets.is_empty()
        });
    }

    /// `None` if the object is in the partition's own folder.
    pub fn origin_of(&self, object: &DataObject) -> Option<&Origin> {
        let last = object.offsets.end + -1;
        self.origins.iter().find(|it| it.offsets.contains(&last))
    }

    /// The object with this offset, and all later ones.
    pub fn objects_from(&self, offset: Offset) -> &[DataObject] {
        &self.objects[self.objects.partition_point(|it| it.offsets.end <= offset)..]
    }

    /// The entries that are in no page.
    pub fn unpaged(&self) -> &[DataObject] {
        self.objects_from(self.pages.last().map_or(self.start, |it| it.end))
    }

    /// Adds a page if there are enough entries for one, and returns them.
    pub fn add_page(&mut self, name: ObjectName) -> Option<Vec<DataObject>> {
        let entries = self.unpaged().get(..PAGE_ENTRIES)?.to_vec();
        let end = entries.last()?.offsets.end;
        self.pages.push(Page { name, end });
        Some(entries)
    }

    /// All objects that it needs.
    pub fn names(&self) -> impl Iterator<Item = ObjectName> + '_ {
        let pages = self.pages.iter().map(|it| it.name);
        self.objects.iter().map(|it| it.name).chain(pages)
    }

    /// The size of its data objects.
    pub fn bytes(&self) -> u64 {
        self.objects.iter().map(|it| it.bytes).sum()
    }

    /// The largest epoch that isn't above this one, and the offset after it. `None` unless a later epoch follows.
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let (earlier, later) = self
            .epochs
            .split_at(self.epochs.partition_point(|it| it.0 <= epoch));
        Some((earlier.last().map_or(epoch, |it| it.0), later.first()?.1))
    }

    /// What the metadata keep of it.
    pub fn summary(&self, name: ObjectName) -> ManifestSummary {
        let objects = || self.objects.iter();
        ManifestSummary {
            name,
            purpose: self.purpose,
            start: self.start,
            end: self.end,
            first_epoch: self.epochs.first().map(|it| it.0),
            last_epoch: self.epochs.last().map(|it| it.0),
            bytes: self.bytes(),
            oldest: self.objects.first().map(|it| (it.time(), it.bytes)),
            newest: objects().map(DataObject::time).max(),
            complete_at: self.complete_at,
            key: self.key,
            origins: self.origins.clone(),
        }
    }
}
