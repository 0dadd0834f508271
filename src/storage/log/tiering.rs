//! What a log does differently if its older records are in a bucket.

use std::path::PathBuf;

use super::producer_state::Snapshot;
use super::scan::{Check, Step};
use super::segment::{OffsetPosition, SNAPSHOT_SUFFIX, segment_path};
use super::{Log, LogError, RemovalJob};
use crate::fs::{FileSystem, read_all, replace_file};
use klamm_model::Offset;

/// How far the log's actor looks for a batch. That is many times the usual distance between two index entries.
const SCANNED_BYTES_MAX: u64 = 256 << 10;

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

    /// The size of the batches from the one with this offset on. Retention deletes tiered records by it, so it is never too
    /// large: if that batch can't be found quickly, its segment doesn't count.
    pub fn bytes_from(&self, offset: Offset) -> u64 {
        if offset >= self.end_offset {
            return 0;
        }
        let offset = offset.max(self.start_offset);
        let earlier = self
            .sealed
            .iter()
            .take_while(|segment| segment.next <= offset);
        let earlier_bytes: u64 = earlier.map(|segment| segment.size).sum();
        let (base, _, size) = self.segment_with(offset);
        let position = self.position_of(offset, base, size).unwrap_or(size);
        self.size_bytes() - earlier_bytes - position
    }

    /// An index only tells where to start looking, and may be incomplete after a crash.
    fn position_of(&self, offset: Offset, segment: Offset, size: u64) -> Option<u64> {
        if let Some(found) = self.hints.find(segment, offset) {
            return Some(found.position);
        }
        let file = self.segment_file(segment).ok()?;
        let start = Some(self.start_for(offset)).filter(|start| start.position < size)?;
        let mut scanner = start.scanner(&*file, size, Check::Headers);
        while scanner.position() <= start.position + SCANNED_BYTES_MAX {
            let Ok(Step::Batch { position, header }) = scanner.next() else {
                return None;
            };
            if header.next_offset() > offset {
                // The next call probably asks for the same offset.
                let offset = header.base_offset;
                self.hints
                    .record_end(segment, OffsetPosition { offset, position });
                return Some(position);
            }
        }
        None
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
