//! The end of one segment, as far as it is in the tail cache. This module does no I/O.
//!
//! Each append has whole blocks of its own. So the block in which one append ends and the next begins exists twice, and
//! the later copy has both. Memory never changes while the disk or a reader uses it.
//!
//! ```text
//! first append   |aaaa|aa00|
//! second append       |aabb|bbbb|b000|
//! one write      |aaaa|aabb|bbbb|b000|
//! ```

use std::collections::VecDeque;
use std::io::IoSlice;
use std::iter;
use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use super::TailCache;
use crate::fs::{BLOCK_BYTES, block_start};

#[derive(Debug)]
pub(super) struct CachedTail {
    /// In the order of their positions, up to `end`, and without gaps.
    pieces: VecDeque<Piece>,
    /// Keeps the last pieces in the cache until the file has them.
    unwritten: VecDeque<Arc<Bytes>>,
    /// The bytes of the last block, unless it is full.
    partial_block: Vec<u8>,
    end: u64,
    has_appended: bool,
}

/// An append, or the part of it that is in one slab.
#[derive(Debug)]
struct Piece {
    positions: Range<u64>,
    /// All blocks that have any of these positions.
    blocks: Weak<Bytes>,
}

/// Whole blocks, of which the file lacks these positions.
pub(super) struct Write {
    pub positions: Range<u64>,
    pub blocks: Vec<Bytes>,
}

impl CachedTail {
    pub fn new(end: u64, partial_block: Vec<u8>) -> CachedTail {
        CachedTail {
            pieces: VecDeque::new(),
            unwritten: VecDeque::new(),
            partial_block,
            end,
            has_appended: false,
        }
    }

    /// The positions that the file lacks.
    pub fn unwritten(&self) -> Range<u64> {
        let first = self.unwritten_pieces().next();
        first.map_or(self.end, |piece| piece.positions.start)..self.end
    }

    /// Nothing before this position is cached.
    pub fn cached_from(&mut self) -> u64 {
        self.forget_evicted();
        let first = self.pieces.front();
        first.map_or(self.end, |piece| piece.positions.start)
    }

    fn forget_evicted(&mut self) {
        let evicted = self
            .pieces
            .iter()
            .take_while(|piece| piece.blocks.strong_count() == 0);
        self.pieces.drain(..evicted.count());
    }

    fn unwritten_pieces(&self) -> impl Iterator<Item = &Piece> {
        self.pieces
            .range(self.pieces.len() - self.unwritten.len()..)
    }

    /// Returns `false` if the cache has no room.
    pub fn append(&mut self, cache: &TailCache, parts: &[IoSlice<'_>]) -> bool {
        let end = self.end + parts.iter().map(|part| part.len() as u64).sum::<u64>();
        let parts = iter::once(&self.partial_block[..]).chain(parts.iter().map(|part| &part[..]));
        let Some(stored) = cache.store(parts) else {
            return false;
        };
        for blocks in stored {
            let positions = self.end..end.min(block_start(self.end) + blocks.len() as u64);
            self.end = positions.end;
            let last_block = &blocks[blocks.len() - BLOCK_BYTES..];
            last_block[..self.end as usize % BLOCK_BYTES].clone_into(&mut self.partial_block);
            self.pieces.push_back(Piece {
                positions,
                blocks: Arc::downgrade(&blocks),
            });
            self.unwritten.push_back(blocks);
        }
        self.forget_evicted();
        self.has_appended = true;
        true
    }

    /// Gathers all that the file lacks.
    pub fn next_write(&self) -> Option<Write> {
        let blocks = self
            .unwritten_pieces()
            .zip(&self.unwritten)
            .map(|(piece, blocks)| {
                let Range { start, end } = piece.positions;
                match end == self.end {
                    true => Bytes::clone(blocks),
                    false => blocks.slice(..(block_start(end) - block_start(start)) as usize),
                }
            });
        (!self.unwritten.is_empty()).then(|| Write {
            positions: self.unwritten(),
            blocks: blocks.filter(|it| !it.is_empty()).collect(),
        })
    }

    /// Writes the last block again, from memory that isn't aligned. `None` before the first append: the padding would extend a
    /// file that counts as synced.
    pub fn rewrite_of_partial_block(&self) -> Option<Write> {
        if !self.has_appended || self.partial_block.is_empty() {
            return None;
        }
        let mut block = vec![0; BLOCK_BYTES];
        block[..self.partial_block.len()].copy_from_slice(&self.partial_block);
        Some(Write {
            positions: self.end..self.end,
            blocks: vec![block.into()],
        })
    }

    pub fn record_write(&mut self, write: &Write) {
        let written = self
            .unwritten_pieces()
            .take_while(|it| it.positions.end <= write.positions.end);
        self.unwritten.drain(..written.count());
    }

    /// The cached bytes from this position to the end of its piece.
    pub fn piece_from(&self, position: u64) -> Option<Bytes> {
        let index = self
            .pieces
            .partition_point(|piece| piece.positions.end <= position);
        let piece = self
            .pieces
            .get(index)
            .filter(|it| it.positions.contains(&position))?;
        piece.slice(position..piece.positions.end)
    }

    /// Splits a read into a first part, which the file has, and the cached bytes that follow it.
    pub fn split_read(&self, positions: Range<u64>) -> (Range<u64>, VecDeque<Bytes>) {
        let mut in_file = positions.start..positions.end.min(self.end).max(positions.start);
        let mut cached = VecDeque::new();
        let count = self
            .pieces
            .partition_point(|piece| piece.positions.start < in_file.end);
        for piece in self.pieces.range(..count).rev() {
            let start = piece.positions.start.max(in_file.start);
            let Some(bytes) = piece.slice(start..in_file.end) else {
                break;
            };
            cached.push_front(bytes);
            in_file.end = start;
        }
        (in_file, cached)
    }
}

impl Piece {
    /// `None` if the range is empty, or the piece was evicted.
    fn slice(&self, positions: Range<u64>) -> Option<Bytes> {
        let blocks = self.blocks.upgrade().filter(|_| !positions.is_empty())?;
        let index = |position| (position - block_start(self.positions.start)) as usize;
        Some(blocks.slice(index(positions.start)..index(positions.end)))
    }
}
