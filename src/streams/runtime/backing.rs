//! [`Backing`]: a running store's place on disk, and when it is worth a save.

use super::disk::{Checkpoint, DiskStore};
use crate::Result;
use crate::task::StoreId;

/// Fewer records than this are read again faster than a save is compacted.
const UNSAVED_RECORDS_MIN: i64 = 10_000;
/// Even an unchanged store gets a new checkpoint this often, or a restart would take it for outdated.
const CHECKPOINT_AGE_MAX_MS: i64 = 3_600_000;

pub struct Backing {
    pub id: StoreId,
    pub disk: DiskStore,
    /// As of the last commit, and of the last save.
    pub checkpoint: Checkpoint,
    pub saved: Checkpoint,
}

impl Backing {
    /// Only a commit proves that no other instance has changed the store.
    pub fn needs_commit(&self, now: i64) -> bool {
        now - self.checkpoint.complete_at > CHECKPOINT_AGE_MAX_MS
    }

    pub fn needs_save(&self) -> bool {
        self.checkpoint.offset.0 - self.saved.offset.0 >= UNSAVED_RECORDS_MIN
            || self.checkpoint.complete_at - self.saved.complete_at > CHECKPOINT_AGE_MAX_MS
    }

    pub fn save<'a>(
        &mut self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result {
        self.disk.save(changes, self.checkpoint)?;
        self.saved = self.checkpoint;
        Ok(())
    }
}
