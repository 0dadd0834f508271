//! What a log does differently if its older records are in a bucket.

use std::path::PathBuf;

use super::producer_state::Snapshot;
use super::segment::{SNAPSHOT_SUFFIX, segment_path};
use super::{Log, LogError, RemovalJob};
use crate::fs::{FileSystem, read_all, replace_file};
use klamm_model::Offset;

/// The producers' state before a log's first segment.
#[derive(Debug)]
pub(super) struct FirstSnapshot {
    path: PathBuf,
    /// In case a power loss has taken the file.
    seed: Option<Vec<u8>>,
}

impl FirstSnapshot {
    /// The checkpoint that follows syncs its name.
    pub fn sync(&self, fs: &dyn FileSystem) -> Result<(), LogError> {
        let path = &self.path;
        if read_all(fs, path).is_ok_and(|it| Snapshot::decode(&it).is_some()) {
            let synced = fs.open(path).and_then(|it| it.sync_data());
            return synced.map_err(LogError::storage("sync", path));
        }
        // A full disk must still be able to delete segments.
        if let Some(Err(error)) = self.seed.as_ref().map(|it| replace_file(fs, path, it)) {
            log::warn!("can't write {}: {error}", path.display());
        }
        Ok(())
    }
}

impl Log {
    /// Whether a compaction has passed any of its records.
    pub fn was_compacted(&self) -> bool {
        self.clean_to > self.start_offset
    }

    /// Where the active segment begins.
    pub fn sealed_end(&self) -> Offset {
        self.active.base
    }

    /// The size of the batches from this offset on, and of a few before it.
    pub fn bytes_from(&self, offset: Offset) -> u64 {
        if offset >= self.end_offset {
            return 0;
        }
        let offset = offset.max(self.start_offset);
        let earlier: u64 = self
            .sealed
            .iter()
            .take_while(|it| it.next <= offset)
            .map(|it| it.size)
            .sum();
        (self.size_bytes() - earlier).saturating_sub(self.start_for(offset).position)
    }

    /// The producers for a replica that begins at this offset. Once it has the later batches, it knows what this log knows.
    pub fn seed(&self, offset: Offset) -> Option<Vec<u8>> {
        let producers = self.producers.below(offset);
        (!producers.is_empty()).then(|| producers.encode(offset))
    }

    /// Makes a removal sync the snapshot at the new start first. Records may leave a tiered log while their producers are
    /// still retrying them.
    pub fn keep_producers(&self, job: &mut RemovalJob) {
        let first = self.sealed.front().map_or(self.active.base, |it| it.base);
        job.snapshot = Some(FirstSnapshot {
            path: segment_path(&self.dir, first, SNAPSHOT_SUFFIX),
            seed: self.seed(first),
        });
    }
}
