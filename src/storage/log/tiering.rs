//! What a log does differently if its older records are in a bucket.

use super::segment::{segment_path, SNAPSHOT_SUFFIX};
use super::{Log, RemovalJob};
use klamm_model::Offset;

impl Log {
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
        job.snapshot = Some(segment_path(&self.dir, first, SNAPSHOT_SUFFIX));
    }
}
