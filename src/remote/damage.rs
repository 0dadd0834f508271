//! Finds a partition's missing and damaged objects: by listings, which is cheap, or by reading them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use klamm_engine::tier::DataObject;
use klamm_model::Offset;

use crate::listing::NOTE_ENDING;
use crate::{Archive, BucketError, Listing, RemotePartition, Result};

/// How closely objects are examined.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Whether they exist with the right size, and without a note of damage.
    Listed,
    /// Their checksums count instead of the notes.
    Read,
}

impl RemotePartition<'_> {
    /// Fails for the first of the partition's own objects that a listing of its folder shows to be lost. Data objects that
    /// end before this offset don't count.
    pub fn check_listing(&self, offset: Offset, listing: &Listing) -> Result<()> {
        if let Some(object) = self.damaged_from(offset, listing).next() {
            return listing.check(object.name, Some(object.bytes));
        }
        let pages = self.manifest.pages.iter().map(|page| page.name);
        let mut lists = pages.chain(self.is_stored.then_some(self.name));
        lists.try_for_each(|name| listing.check(name, None))
    }

    /// The partition's own data objects from this offset on that a listing shows to be lost.
    pub fn damaged_from<'a>(
        &'a self,
        offset: Offset,
        listing: &'a Listing,
    ) -> impl Iterator<Item = &'a DataObject> {
        self.manifest.objects_from(offset).iter().filter(|object| {
            !object.is_gap()
                && self.manifest.origin_of(object).is_none()
                && listing.check(object.name, Some(object.bytes)).is_err()
        })
    }

    /// All data objects that are lost, also borrowed ones, each with the reason. `known` saves the listing of its folder,
    /// and `progress` gets the size of each object that is read.
    pub async fn find_damage(
        &self,
        depth: Depth,
        known: Option<Listing>,
        progress: &dyn Fn(u64),
    ) -> Result<Vec<(DataObject, BucketError)>> {
        // It may have been made during an upload, and have a manifest without the objects before it.
        let lacks_object = |listing: &Listing| {
            (self.manifest.objects.iter()).any(|object| {
                self.folder_of(object).path == listing.folder.path
                    && !listing.sizes.contains_key(&object.name)
            })
        };
        let known = known.filter(|listing| !lacks_object(listing));
        let mut listings =
            BTreeMap::from_iter(known.map(|listing| (listing.folder.path.clone(), listing)));
        let mut damage = Vec::new();
        for object in self
            .manifest
            .objects
            .iter()
            .filter(|object| !object.is_gap())
        {
            let folder = self.folder_of(object);
            let listing = match listings.entry(folder.path.clone()) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(folder.list().await?),
            };
            if depth == Depth::Read {
                listing.noted.remove(&object.name);
            }
            let checked = match listing.check(object.name, Some(object.bytes)) {
                Ok(()) if depth == Depth::Read => {
                    progress(object.bytes);
                    self.read_object(object).await
                }
                checked => checked,
            };
            match checked {
                Ok(()) => {}
                Err(error @ BucketError::Unavailable(_)) => return Err(error),
                Err(error) => damage.push((object.clone(), error)),
            }
        }
        Ok(damage)
    }

    async fn read_object(&self, object: &DataObject) -> Result<()> {
        let mut next = object.offsets.start.max(self.manifest.start);
        while next < object.offsets.end {
            let excerpt = self.read_once(next).await?;
            excerpt.parse()?;
            next = excerpt.offsets.end;
        }
        Ok(())
    }

    /// Removes the notes of its objects, except for those that have these errors.
    pub async fn clear_notes(&self, errors: &[BucketError]) -> Result<()> {
        let noted = self.folder.list().await?.noted;
        let is_damaged = |path: String| {
            (errors.iter()).any(|error| matches!(error, BucketError::Damaged(at, _) if *at == path))
        };
        let intact = (self.manifest.names().chain([self.name]))
            .filter(|name| noted.contains(name) && !is_damaged(self.folder.path_of(*name)));
        let notes = Vec::from_iter(intact.map(|name| format!("{name}{NOTE_ENDING}")));
        match notes.is_empty() {
            true => Ok(()),
            false => (self.folder.archive.bucket.delete(&self.folder.path, notes)).await,
        }
    }
}

impl Archive {
    /// Leaves a note beside a damaged object, so that brokers and restores take it for lost. Other errors need none.
    pub async fn note_damage(&self, error: &BucketError) -> Result<()> {
        let BucketError::Damaged(path, reason) = error else {
            return Ok(());
        };
        let note = format!("{path}{NOTE_ENDING}");
        self.bucket.put(&note, format!("{reason}\n").into()).await
    }
}
