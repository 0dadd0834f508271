//! Verifies the batches of a large read, so that they can be sent from their file (ADR 0057).
//!
//! They pass through one small buffer, which stays in the CPU's cache. This handles only the plain case. An ordinary read
//! deals with empty batches, damage and errors.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Instant;

use super::super::read_buffers::Buffer;
use super::chunks::{ChunkChecksum, Chunks};
use super::{OffsetPosition, ReadPlan, SegmentRead};
use crate::fs::{File, VerifiedRange};
use klamm_model::{Offset, lock};
use klamm_record::BatchHeader;

const BUFFER_BYTES: usize = 128 << 10;
/// Less is cheaper to copy.
const BYTES_MIN: usize = 128 << 10;

/// Valid batches with records, which are still in their file.
#[derive(Debug)]
pub struct VerifiedBatches {
    /// Where they are.
    pub range: VerifiedRange,
    /// Their size together.
    pub bytes: usize,
    /// From the first one's base offset to the last one's end.
    pub offsets: Range<Offset>,
    /// For checking them if they have to be read again.
    pub checksums: Vec<ChunkChecksum>,
}

/// A verification in progress. It can begin in the page cache, and continue on a thread that may wait for the disk.
pub struct Verification {
    plan: SegmentRead,
    began: Instant,
    pin: Arc<()>,
    /// The first batch to serve, and the one after those that are verified.
    first: OffsetPosition,
    next: OffsetPosition,
    /// The header of the batch at `next` and its checksum so far, once a part of it was read.
    current: Option<(BatchHeader, u32)>,
    /// What was read from `first` on.
    chunks: Chunks,
    outcome: Option<Outcome>,
}

#[derive(PartialEq)]
enum Outcome {
    Verified,
    NeedsOrdinaryRead,
}

impl SegmentRead {
    pub(super) fn is_large(&self) -> bool {
        self.chunks.bytes_max().min(self.chunks.bytes_to_read()) >= BYTES_MIN
    }
}

impl ReadPlan {
    /// Starts to verify the batches in place of reading them. `None` if they are few, or can't be sent from their file.
    pub fn verification(&self) -> Option<Verification> {
        let read = (self.0.as_ref())
            .filter(|read| read.is_large() && read.shortcuts.sendfile.is_some())?;
        let (segment, start) = (&read.segment, read.start.batch);
        segment
            .file
            .sendable_below(start.position + BYTES_MIN as u64)?;
        Some(Verification {
            plan: read.clone(),
            began: Instant::now(),
            pin: lock(&read.hints.drop_behind).pin(segment.base, start.position)?,
            first: start,
            next: start,
            current: None,
            chunks: Chunks::default(),
            outcome: None,
        })
    }
}

impl Verification {
    /// Continues as far as the page cache reaches. Returns whether it has ended, so that [`Self::finish`] won't block.
    pub fn run_cached(&mut self) -> bool {
        self.run(|file, buffer, position| file.read_at_cached(buffer, position).ok()?);
        self.outcome.is_some()
    }

    /// Verifies the rest, and waits for the disk. `None` if an ordinary read is needed.
    pub fn finish(mut self) -> Option<VerifiedBatches> {
        if self.outcome.is_none() {
            self.run(|file, buffer, position| file.read_at(buffer, position).ok());
        }
        if self.outcome != Some(Outcome::Verified) || self.chunks.bytes < ChunkChecksum::BYTES {
            return None;
        }
        self.plan
            .hints
            .record_end(self.plan.segment.base, self.next);
        Some(VerifiedBatches {
            range: VerifiedRange {
                file: self.plan.segment.file,
                positions: self.first.position..self.next.position,
                generation: self.plan.shortcuts.sendfile?,
                verified_at: self.began,
                _pin: self.pin,
            },
            bytes: self.chunks.bytes,
            offsets: self.first.offset..self.next.offset,
            checksums: self.chunks.checksums,
        })
    }

    fn position(&self) -> u64 {
        self.first.position + self.chunks.bytes as u64
    }

    /// Continues until there is an outcome, or `read` returns too little.
    fn run(&mut self, read: impl Fn(&dyn File, &mut [u8], u64) -> Option<usize>) {
        let mut buffer = Buffer::take(BUFFER_BYTES);
        while self.outcome.is_none() {
            let position = self.position();
            let buffer =
                buffer.bytes_mut(BUFFER_BYTES.min((self.plan.segment.size - position) as usize));
            if self
                .plan
                .segment
                .file
                .sendable_below(position + buffer.len() as u64)
                .is_none()
            {
                self.outcome = Some(Outcome::NeedsOrdinaryRead);
                return;
            }
            let len = read(&*self.plan.segment.file, buffer, position).unwrap_or(0);
            self.outcome = self.consume(&buffer[..len]).break_value();
            if self.position() == position {
                return;
            }
        }
    }

    /// Takes the file's bytes from the current position on, except for an incomplete header at their end.
    fn consume(&mut self, bytes: &[u8]) -> ControlFlow<Outcome> {
        let start = self.position();
        while self.next.offset < self.plan.bounds.upper.min(self.plan.segment.end) {
            let rest = bytes
                .get((self.position() - start) as usize..)
                .unwrap_or_default();
            match self.current {
                None if rest.len() >= BatchHeader::LEN => self.begin_batch(rest)?,
                Some((header, crc)) if !rest.is_empty() => {
                    self.continue_batch(header, crc, rest)?
                }
                _ => return ControlFlow::Continue(()),
            }
        }
        ControlFlow::Break(Outcome::Verified)
    }

    fn begin_batch(&mut self, bytes: &[u8]) -> ControlFlow<Outcome> {
        let plan = &self.plan;
        let Ok(header) = plan.segment.check_place(bytes, self.next) else {
            return ControlFlow::Break(Outcome::NeedsOrdinaryRead);
        };
        if header.last_offset() < plan.bounds.from {
            self.pass(&header);
            self.first = self.next;
            return ControlFlow::Continue(());
        }
        if !plan.bounds.takes(&header, self.chunks.bytes) {
            return ControlFlow::Break(Outcome::Verified);
        }
        if header.record_count <= 0 || plan.segment.check_epoch(&header).is_err() {
            return ControlFlow::Break(Outcome::NeedsOrdinaryRead);
        }
        self.current = Some((header, 0));
        self.chunks.add(&bytes[..BatchHeader::CRC_FROM], 0);
        ControlFlow::Continue(())
    }

    fn continue_batch(
        &mut self,
        header: BatchHeader,
        crc: u32,
        bytes: &[u8],
    ) -> ControlFlow<Outcome> {
        let missing = header.size() - (self.position() - self.next.position) as usize;
        let part = &bytes[..missing.min(bytes.len())];
        let crc = self.chunks.add(part, crc);
        if part.len() < missing {
            self.current = Some((header, crc));
        } else if crc == header.crc {
            self.pass(&header);
        } else {
            return ControlFlow::Break(Outcome::NeedsOrdinaryRead);
        }
        ControlFlow::Continue(())
    }

    fn pass(&mut self, header: &BatchHeader) {
        self.current = None;
        self.next = OffsetPosition {
            offset: header.next_offset(),
            position: self.next.position + header.size() as u64,
        };
    }
}
