//! The tail cache: the memory in which a node's directly written logs keep their latest appends.
//!
//! It is a ring of large slabs. Appends of all logs are copied into the current slab, one after the other, and the oldest
//! slab is reused when the limit is reached. So the cache never asks the kernel for new pages once it is full.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex};

use bytes::{BufMut, Bytes, BytesMut};

use crate::fs::BLOCK_BYTES;
use klamm_model::lock;
use klamm_platform::{HUGE_PAGE_BYTES, platform};

/// An append that crosses the end of a slab has to be copied for its readers, so slabs are large. But a slab can't be
/// reused while any part of it is in use, so there must be several.
const SLAB_BYTES_MAX: usize = 4 * HUGE_PAGE_BYTES;
const SLABS_MIN: usize = 8;

/// A handle of the tail cache. The default one has no memory.
#[derive(Clone, Default)]
pub struct TailCache(Arc<Mutex<Slabs>>);

#[derive(Default)]
struct Slabs {
    slab_bytes: usize,
    /// How many more may be allocated.
    unallocated: usize,
    /// Those with room. There are several if threads have appended at the same time.
    open: Vec<Slab>,
    /// The oldest first.
    full: VecDeque<Slab>,
}

struct Slab {
    /// The unused part, which is empty, and whose address and capacity are multiples of a block.
    room: BytesMut,
    /// Keeps the contents cached. Logs refer to them weakly once they are written.
    contents: Vec<Arc<Bytes>>,
}

impl TailCache {
    /// A cache that grows up to this size.
    pub fn new(bytes_max: usize) -> TailCache {
        let slab_bytes = 1
            << (bytes_max / SLABS_MIN)
                .clamp(BLOCK_BYTES, SLAB_BYTES_MAX)
                .ilog2();
        TailCache(Arc::new(Mutex::new(Slabs {
            slab_bytes,
            unallocated: bytes_max / slab_bytes,
            ..Slabs::default()
        })))
    }

    /// Copies the parts to whole, aligned blocks, and pads the last one with zeros. The result has one buffer for each slab
    /// that was needed. `None` if all slabs are in use.
    pub(super) fn store<'a>(
        &self,
        parts: impl Iterator<Item = &'a [u8]>,
    ) -> Option<Vec<Arc<Bytes>>> {
        let mut stored = Vec::new();
        let mut slab = lock(&self.0).take()?;
        for mut part in parts {
            while part.len() > slab.spare_bytes() {
                let (fitting, rest) = part.split_at(slab.spare_bytes());
                slab.room.extend_from_slice(fitting);
                stored.push(self.finish(slab));
                (slab, part) = (lock(&self.0).take()?, rest);
            }
            slab.room.extend_from_slice(part);
        }
        stored.push(self.finish(slab));
        Some(stored)
    }

    /// Returns what was copied into the slab, and gives the slab back.
    fn finish(&self, mut slab: Slab) -> Arc<Bytes> {
        slab.room.put_bytes(0, slab.spare_bytes() % BLOCK_BYTES);
        let blocks = Arc::new(slab.room.split().freeze());
        slab.contents.push(blocks.clone());
        let mut slabs = lock(&self.0);
        match slab.spare_bytes() {
            0 => slabs.full.push_back(slab),
            _ => slabs.open.push(slab),
        }
        blocks
    }
}

impl Slabs {
    fn take(&mut self) -> Option<Slab> {
        self.open
            .pop()
            .or_else(|| self.allocate())
            .or_else(|| self.reuse())
    }

    fn allocate(&mut self) -> Option<Slab> {
        self.unallocated = self.unallocated.checked_sub(1)?;
        let mut slab = self.align(BytesMut::with_capacity(self.allocation_bytes()));
        platform().prefer_huge_pages(slab.room.spare_capacity_mut());
        Some(slab)
    }

    /// Empties the oldest slabs, until it finds one that no write or response refers to.
    fn reuse(&mut self) -> Option<Slab> {
        let bytes = self.allocation_bytes();
        let index = self.full.iter_mut().position(|slab| {
            slab.contents.clear();
            slab.room.try_reclaim(bytes)
        })?;
        let slab = self.full.remove(index)?;
        Some(self.align(slab.room))
    }

    fn alignment(&self) -> usize {
        self.slab_bytes.min(HUGE_PAGE_BYTES)
    }

    /// With room for aligning the slab, which is never touched and so takes no memory.
    fn allocation_bytes(&self) -> usize {
        self.slab_bytes + self.alignment()
    }

    fn align(&self, mut memory: BytesMut) -> Slab {
        let mut room = memory.split_off(memory.as_ptr().align_offset(self.alignment()));
        drop(room.split_off(self.slab_bytes));
        Slab {
            room,
            contents: Vec::new(),
        }
    }
}

impl Slab {
    fn spare_bytes(&self) -> usize {
        self.room.capacity() - self.room.len()
    }
}

impl PartialEq for TailCache {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TailCache {}

impl fmt::Debug for TailCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TailCache")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn parts_are_copied_to_aligned_blocks_of_the_same_memory_again_and_again() {
        let (cache, mut addresses) = (TailCache::new(32 * BLOCK_BYTES), BTreeSet::new());
        for len in (0..6 * BLOCK_BYTES).step_by(256) {
            let parts = [vec![1; 256], vec![2; len], vec![]];
            let stored = cache.store(parts.iter().map(Vec::as_slice)).unwrap();
            let blocks = Vec::from_iter(stored.iter().flat_map(|it| it.chunks(BLOCK_BYTES)));
            let mut expected = parts.concat();
            expected.resize(expected.len().next_multiple_of(BLOCK_BYTES), 0);
            assert!(blocks.concat() == expected, "{len}");
            addresses.extend(blocks.iter().map(|block| block.as_ptr().addr()));
        }
        assert!(addresses.iter().all(|it| it.is_multiple_of(BLOCK_BYTES)));
        assert_eq!(addresses.len(), 32);
    }

    #[test]
    fn a_slab_is_not_reused_while_somebody_holds_a_part_of_it() {
        let cache = TailCache::new(8 * BLOCK_BYTES);
        let store = |byte| Some(cache.store([&[byte][..]].into_iter())?[0].slice(..1));
        let mut held = Vec::from_iter((0..8).map(|byte| store(byte).unwrap()));
        assert_eq!(store(8), None);
        held.remove(3);
        held.extend(store(8));
        assert_eq!(held.concat(), [0, 1, 2, 4, 5, 6, 7, 8]);
    }
}
