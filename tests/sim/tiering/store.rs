//! The partition's folder in the bucket.

use std::collections::BTreeMap;

use klamm::engine::tier::{Manifest, ObjectKind, ObjectName, RemoteLog};
use klamm::model::Offset;
use klamm::record::Batch;
use klamm::storage::log::AbortedTransactions;

#[derive(Clone)]
pub enum Object {
    Data(Vec<Batch>, AbortedTransactions),
    Manifest(Manifest),
}

#[derive(Default)]
pub struct Store(pub BTreeMap<ObjectName, Object>);

/// An offset, its batch, and the aborted transactions that a reader gets with it.
pub type Stored<'a> = (Offset, &'a Batch, &'a AbortedTransactions);

impl Store {
    pub fn manifest(&self, name: ObjectName) -> Result<&Manifest, String> {
        match self.0.get(&name) {
            Some(Object::Manifest(manifest)) => Ok(manifest),
            _ => Err(format!("{name} is missing")),
        }
    }

    /// The manifest that a pointer names, if any.
    pub fn committed(&self, remote: &RemoteLog) -> Result<Option<&Manifest>, String> {
        remote
            .manifest
            .as_ref()
            .map(|it| self.manifest(it.name))
            .transpose()
    }

    /// The manifest that a restore takes if the backup of the metadata has the pointer `saved`.
    ///
    /// One that was never committed may arrive after its objects were collected. A restore then asks the operator to delete it.
    pub fn latest(
        &self,
        saved: &RemoteLog,
        current: &RemoteLog,
    ) -> Result<Option<&Manifest>, String> {
        let is_later =
            |it: &&ObjectName| it.kind == ObjectKind::Manifest && it.sequence > saved.sequence;
        let rank = |it: &&ObjectName| (it.sequence, it.epoch, self.manifest(**it).unwrap().end);
        let stays = |it: &&ObjectName| {
            !(current.horizon()).is_some_and(|horizon| horizon.has_passed(**it))
                || self.read(self.manifest(**it).unwrap()).is_ok()
        };
        match self
            .0
            .keys()
            .filter(is_later)
            .filter(stays)
            .max_by_key(rank)
        {
            Some(name) => self.manifest(*name).map(Some),
            None => self.committed(saved),
        }
    }

    /// Fails unless the objects have each of the manifest's offsets once.
    pub fn read(&self, manifest: &Manifest) -> Result<Vec<Stored<'_>>, String> {
        let mut records = Vec::new();
        for object in &manifest.objects {
            let Some(Object::Data(batches, aborted)) = self.0.get(&object.name) else {
                return Err(format!("{} is missing", object.name));
            };
            let own = object.offsets.start.max(manifest.start)..object.offsets.end;
            for batch in batches {
                records.extend(
                    offsets(batch)
                        .filter(|it| own.contains(it))
                        .map(|it| (it, batch, aborted)),
                );
            }
        }
        match records
            .iter()
            .map(|it| it.0.0)
            .eq(manifest.start.0..manifest.end.0)
        {
            true => Ok(records),
            false => Err(format!("there is a gap or an overlap in {manifest:?}")),
        }
    }
}

pub fn offsets(batch: &Batch) -> impl Iterator<Item = Offset> {
    (batch.header().base_offset.0..batch.header().next_offset().0).map(Offset)
}

/// Whether a reader of committed records skips this batch.
pub fn is_hidden(batch: &Batch, aborted: &AbortedTransactions) -> bool {
    let header = batch.header();
    let listed = aborted.overlapping(header.base_offset, header.next_offset());
    header.attributes.is_control() || listed.iter().any(|it| it.producer_id == header.producer_id)
}
