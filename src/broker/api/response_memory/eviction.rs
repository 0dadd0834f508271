//! Replaces the unsent records of a response by their place in the log and their checksums.
//!
//! The batches were verified when they were first read. The checksums make sure that the client gets those very bytes,
//! even if the log is truncated or damaged in between.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::sync::LazyLock;
use std::{io, iter, mem};

use bytes::Bytes;
use prometheus::{IntCounter, register_int_counter};

use klamm_actors::partition::{ChunkChecksum, ReadSource, VerifiedBatches, VerifiedRange};

/// How much is read again at once. A slow client's connection holds one chunk.
const CHUNK_BYTES: usize = ChunkChecksum::BYTES;

static EVICTED_BYTES: LazyLock<Option<IntCounter>> = LazyLock::new(|| {
    register(
        "klamm_response_evicted_bytes_total",
        "Records that were dropped from memory before a slow client had taken them, to be read from the log again",
    )
});

static SENT_FROM_FILES: LazyLock<Option<IntCounter>> = LazyLock::new(|| {
    register(
        "klamm_sendfile_bytes_total",
        "Records that went from the page cache to clients without a copy",
    )
});

fn register(name: &str, help: &str) -> Option<IntCounter> {
    register_int_counter!(name, help)
        .inspect_err(|error| log::error!("can't register {name}: {error}"))
        .ok()
}

/// Where the records of one partition come from.
pub struct RecordSource {
    pub(crate) read: ReadSource,
    /// The ranges of that read which the response has, in order.
    pub(crate) ranges: Vec<Range<usize>>,
}

/// The sources of a response's records, by the address at which each buffer ends. Encoding doesn't copy large buffers,
/// and sending only moves their start.
#[derive(Default)]
pub struct RecordSources(BTreeMap<usize, RecordSource>);

impl RecordSources {
    pub(crate) fn add(&mut self, records: &Bytes, source: RecordSource) {
        self.0.insert(end_address(records), source);
    }

    /// Whether there is nothing to evict.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Closes the deleted segments. Their records can't be evicted any more.
    pub fn release_deleted(&mut self) {
        self.0.retain(|_, source| !source.read.is_deleted());
    }

    /// What can take the place of the unsent rest of a buffer. `None` if it isn't a buffer of records.
    pub fn evict(&mut self, unsent: &Bytes) -> Option<EvictedRecords> {
        let RecordSource { read, ranges } = self.0.remove(&end_address(unsent))?;
        let mut evicted = EvictedRecords {
            read,
            ranges: VecDeque::new(),
            checksums: unsent.chunks(CHUNK_BYTES).map(ChunkChecksum::of).collect(),
            sent: 0,
            verified: None,
        };
        let mut missing = unsent.len();
        for range in ranges.into_iter().rev() {
            let len = range.len().min(missing);
            if len > 0 {
                evicted.ranges.push_front(range.end - len..range.end);
            }
            missing -= len;
        }
        if let Some(counter) = &*EVICTED_BYTES {
            counter.inc_by(unsent.len() as u64);
        }
        Some(evicted)
    }
}

fn end_address(bytes: &[u8]) -> usize {
    bytes.as_ptr_range().end.addr()
}

/// Records that are still to be sent, and aren't in memory.
pub struct EvictedRecords {
    read: ReadSource,
    ranges: VecDeque<Range<usize>>,
    /// One for each chunk.
    checksums: VecDeque<ChunkChecksum>,
    /// How much of the first chunk was sent from the file.
    sent: usize,
    /// Set while the rest can be sent from the file. There is one range then.
    verified: Option<VerifiedRange>,
}

impl EvictedRecords {
    /// Records that never were in memory.
    pub(crate) fn verified(read: ReadSource, batches: VerifiedBatches) -> EvictedRecords {
        EvictedRecords {
            read,
            ranges: iter::once(0..batches.bytes).collect(),
            checksums: batches.checksums.into(),
            sent: 0,
            verified: Some(batches.range),
        }
    }

    /// Whether to call [`Self::send`] rather than [`Self::next_chunk`].
    pub fn is_sendable(&self) -> bool {
        self.verified.is_some()
    }

    /// Sends as much from the file as the socket takes, or finds that the rest has to be read again.
    pub fn send(&mut self, socket: BorrowedFd<'_>) -> io::Result<()> {
        let sent = match self.verified.as_mut().map(|it| it.send(socket)) {
            Some(Ok(sent @ 1..)) => sent,
            Some(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
            // If the socket has failed, the next write reports that.
            _ => {
                self.verified = None;
                return Ok(());
            }
        };
        if let Some(counter) = &*SENT_FROM_FILES {
            counter.inc_by(sent as u64);
        }
        self.sent += sent;
        let range = &mut self.ranges[0];
        let chunks = match self.sent == range.len() {
            true => self.checksums.len(),
            false => self.sent / CHUNK_BYTES,
        };
        self.checksums.drain(..chunks);
        range.start += chunks * CHUNK_BYTES;
        self.sent %= CHUNK_BYTES;
        Ok(())
    }

    /// The size of the rest.
    pub fn len(&self) -> usize {
        self.ranges
            .iter()
            .map(Range::len)
            .sum::<usize>()
            .saturating_sub(self.sent)
    }

    /// Whether all chunks were read.
    pub fn is_empty(&self) -> bool {
        self.checksums.is_empty()
    }

    /// Whether they hold the space of a deleted segment.
    pub fn are_deleted(&self) -> bool {
        self.read.is_deleted()
    }

    /// Reads all remaining chunks.
    pub async fn read_rest(&mut self) -> io::Result<Bytes> {
        let mut rest = Vec::with_capacity(self.len());
        while !self.is_empty() {
            rest.extend_from_slice(&self.next_chunk().await?);
        }
        Ok(rest.into())
    }

    /// Reads the next chunk. Fails if the log no longer has the same bytes.
    pub async fn next_chunk(&mut self) -> io::Result<Bytes> {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        while chunk.len() < CHUNK_BYTES {
            let Some(range) = self.ranges.pop_front() else {
                break;
            };
            let end = range.end.min(range.start + CHUNK_BYTES - chunk.len());
            if end < range.end {
                self.ranges.push_front(end..range.end);
            }
            chunk.append(&mut self.read.read(range.start..end).await?);
        }
        let checksum = self.checksums.pop_front();
        match checksum.is_some_and(|checksum| checksum.matches(&chunk)) {
            true => Ok(Bytes::from(chunk).slice(mem::take(&mut self.sent)..)),
            false => Err(io::Error::other("the log was truncated or damaged")),
        }
    }
}
