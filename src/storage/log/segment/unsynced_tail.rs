//! Keeps the unsynced bytes of the active segment while they are few, so that the journal can take them.

use std::io::IoSlice;

use super::super::preallocation::SMALL_SYNC_BYTES_MAX;

/// The memory that is kept for the next append.
const SPARE_BYTES_MAX: usize = 512;

#[derive(Debug)]
pub(super) struct UnsyncedTail {
    /// The last bytes before `end`.
    bytes: Vec<u8>,
    end: u64,
    synced: u64,
    /// The size when the file was opened or truncated. Only a sync of the file itself makes that durable, so one has to
    /// pass this position first.
    start: u64,
}

impl UnsyncedTail {
    pub fn new(size: u64) -> UnsyncedTail {
        UnsyncedTail {
            bytes: Vec::new(),
            end: size,
            synced: 0,
            start: size,
        }
    }

    /// Records a write of `size` bytes at `position`.
    pub fn record_write(&mut self, position: u64, parts: &[IoSlice<'_>], size: u64) {
        self.end = position + size;
        if self.bytes.len() as u64 + size > SMALL_SYNC_BYTES_MAX {
            self.bytes = Vec::new();
            return;
        }
        parts
            .iter()
            .for_each(|part| self.bytes.extend_from_slice(part));
    }

    pub fn record_sync(&mut self, position: u64) {
        self.synced = position;
        let unsynced = self.end.saturating_sub(position) as usize;
        self.bytes
            .drain(..self.bytes.len().saturating_sub(unsynced));
        self.bytes.shrink_to(SPARE_BYTES_MAX);
    }

    /// The position and the bytes of all that is unsynced, if that is known.
    pub fn get(&self) -> Option<(u64, &[u8])> {
        let is_complete = self.synced + self.bytes.len() as u64 == self.end;
        (is_complete && self.synced > self.start).then_some((self.synced, &self.bytes))
    }
}
