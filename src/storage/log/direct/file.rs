//! A segment's file whose appends wait in the tail cache until its next sync. To readers it looks complete.

use std::io::ErrorKind::{InvalidInput, QuotaExceeded, StorageFull};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::TailCache;
use super::metrics::count_written;
use super::tail::{CachedTail, Write};
use crate::fs::{BLOCK_BYTES, File, block_start, sync_failed};
use klamm_model::{Timestamp, lock};

/// Its locks are taken in the order of the fields.
#[derive(Debug)]
pub(in super::super) struct DirectFile {
    pub buffered: Arc<dyn File>,
    /// Locked during a write. `None` after [`Self::switch_to_buffered`].
    direct: Mutex<Option<Arc<dyn File>>>,
    /// Never locked during I/O.
    tail: Mutex<CachedTail>,
}

impl DirectFile {
    /// Continues a file whose batches end at `end`. Both handles are of that file.
    pub(super) fn new(
        buffered: Arc<dyn File>,
        direct: Arc<dyn File>,
        end: u64,
    ) -> io::Result<DirectFile> {
        let mut partial_block = vec![0; end as usize % BLOCK_BYTES];
        if buffered.read_at(&mut partial_block, block_start(end))? < partial_block.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(DirectFile {
            buffered,
            direct: Mutex::new(Some(direct)),
            tail: Mutex::new(CachedTail::new(end, partial_block)),
        })
    }

    /// Returns `false` if the cache has no room.
    pub(super) fn append(&self, cache: &TailCache, parts: &[IoSlice<'_>]) -> bool {
        lock(&self.tail).append(cache, parts)
    }

    /// Writes what is waiting to the page cache, after the end of a direct write that is running. The last block is
    /// always included, so that the kernel needn't read it for the next append.
    pub fn switch_to_buffered(&self) -> io::Result<()> {
        let mut direct = lock(&self.direct);
        let tail = lock(&self.tail);
        let (waiting, rewrite) = (tail.next_write(), tail.rewrite_of_partial_block());
        drop(tail);
        if let Some(write) = waiting {
            self.carry_out(&write, &*self.buffered)?;
        } else if let Some(write) = rewrite.filter(|_| direct.is_some()) {
            // The file has these bytes already.
            let _ = self.carry_out(&write, &*self.buffered);
        }
        *direct = None;
        Ok(())
    }

    fn write_waiting(&self) -> io::Result<()> {
        let direct = lock(&self.direct);
        let Some(write) = lock(&self.tail).next_write() else {
            return Ok(());
        };
        match self.carry_out(&write, direct.as_deref().unwrap_or(&*self.buffered)) {
            Ok(()) => count_written(write.positions.end - write.positions.start),
            // The disk works. A copy of the file may share its last block, for example, which then needs new space.
            Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded | InvalidInput) => {
                self.carry_out(&write, &*self.buffered)?;
            }
            Err(error) => return Err(sync_failed(error)),
        }
        Ok(())
    }

    fn carry_out(&self, write: &Write, file: &dyn File) -> io::Result<()> {
        let blocks = Vec::from_iter(write.blocks.iter().map(|it| IoSlice::new(it)));
        file.append_blocks(&blocks, write.positions.start)?;
        lock(&self.tail).record_write(write);
        Ok(())
    }

    /// Shares the cached bytes from this position on, as far as they are contiguous in memory.
    pub fn piece_from(&self, position: u64) -> Option<Bytes> {
        lock(&self.tail).piece_from(position)
    }

    /// Reads from the tail cache alone. `None` unless it has everything.
    pub fn read_at_tail(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.read_with(buffer, position, |_| Ok(None))
    }

    fn read_with(
        &self,
        buffer: &mut [u8],
        position: u64,
        read_file: impl FnOnce(&mut [u8]) -> io::Result<Option<usize>>,
    ) -> io::Result<Option<usize>> {
        let (in_file, cached) =
            lock(&self.tail).split_read(position..position + buffer.len() as u64);
        let mut len = (in_file.end - in_file.start) as usize;
        if len > 0 {
            let read = read_file(&mut buffer[..len])?;
            if read != Some(len) {
                return Ok(read);
            }
        }
        for bytes in cached {
            buffer[len..][..bytes.len()].copy_from_slice(&bytes);
            len += bytes.len();
        }
        Ok(Some(len))
    }
}

impl File for DirectFile {
    fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(io::Error::other(
            "the file only takes appends while it is written directly",
        ))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let read_file = |part: &mut [u8]| self.buffered.read_at(part, position).map(Some);
        Ok(self.read_with(buffer, position, read_file)?.unwrap_or(0))
    }

    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.read_with(buffer, position, |part| {
            self.buffered.read_at_cached(part, position)
        })
    }

    /// Reads of cached positions don't come from the file, so they verify nothing of it.
    fn sendable_below(&self, position: u64) -> Option<&std::fs::File> {
        let is_before_cache = position <= lock(&self.tail).cached_from();
        self.buffered
            .sendable_below(position)
            .filter(|_| is_before_cache)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.write_waiting()?;
        self.buffered.sync_data()
    }

    fn drop_cache(&self, position: u64) -> io::Result<()> {
        self.switch_to_buffered()?;
        self.buffered.drop_cache(position)
    }

    fn evict(&self, range: Range<u64>) {
        self.buffered.evict(range);
    }

    /// Only for releasing the space behind the batches: the cached ones stay readable.
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.switch_to_buffered()?;
        self.buffered.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        let unwritten = lock(&self.tail).unwritten();
        let len = self.buffered.len()?;
        let was_truncated = len < unwritten.start;
        Ok(if was_truncated { len } else { unwritten.end })
    }

    fn preallocate(&self, position: u64, len: u64) -> io::Result<()> {
        self.buffered.preallocate(position, len)
    }

    fn modified(&self) -> io::Result<Timestamp> {
        self.buffered.modified()
    }

    fn is_deleted(&self) -> bool {
        self.buffered.is_deleted()
    }

    fn is_displaced(&self, path: &Path) -> bool {
        self.buffered.is_displaced(path)
    }

    fn set_modified(&self, at: Timestamp) -> io::Result<()> {
        self.buffered.set_modified(at)
    }
}
