//! Verifies the batches of a large read, so that they can be sent from their file (ADR 0057).
//!
//! They pass through one small buffer, which stays in the CPU's cache. This handles only the plain case. An ordinary read
//! deals with empty batches, damage and errors.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Instant;

use super::super::read_buffers::Buffer;
use super::chunks::{ChunkChecksum, Chunks};
use super::recent::{Key, Progress};
use super::{OffsetPosition, ReadBounds, ReadPlan, SegmentRead};
use crate::fs::{File, VerifiedRange};
use klamm_model::{Offset, Timestamp, lock};
use klamm_platform::platform;
use klamm_record::BatchHeader;

const BUFFER_BYTES: usize = 128 << 10;
/// Less is cheaper to copy.
const BYTES_MIN: usize = 128 << 10;
/// The times of files are coarse, so a write that follows another sooner than this may not change them.
const UNMODIFIED_MS_MIN: i64 = 50;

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
    /// `None` if other readers can't use the result.
    key: Option<Key>,
    progress: Progress,
    /// The header of the next batch and its checksum so far, once a part of it was read.
    current: Option<(BatchHeader, u32)>,
    outcome: Option<Outcome>,
}

#[derive(PartialEq)]
enum Outcome {
    Verified,
    NeedsOrdinaryRead,
}

impl SegmentRead {
    pub(super) fn is_large(&self) -> bool {
        self.bytes_max().min(self.bytes_to_read()) >= BYTES_MIN
    }

    fn key(&self) -> Option<Key> {
        let modified = self.segment.file.modified().ok()?;
        let upper = self.bounds.upper.min(self.segment.end);
        let bounds = ReadBounds {
            upper,
            ..self.bounds
        };
        (Timestamp::now() - modified > UNMODIFIED_MS_MIN).then_some(Key { bounds, modified })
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
            key: read.key(),
            progress: Progress {
                first: start,
                next: start,
                chunks: Chunks::default(),
            },
            current: None,
            outcome: None,
        })
    }
}

impl Verification {
    /// Takes over the result of another reader's verification, if the pages are still those that it has checked. Returns
    /// whether that has ended this verification. It reads nothing.
    pub fn reuse(&mut self) -> bool {
        let recent = &self.plan.hints.verifications;
        self.began = Instant::now();
        let Some(earlier) = self.key.and_then(|key| lock(recent).find(key, self.began)) else {
            return false;
        };
        let positions = earlier.first.position..earlier.next.position;
        let file = self.plan.segment.file.sendable_below(positions.end);
        if !file.is_some_and(|file| platform().is_cached(file, positions)) {
            lock(recent).forget_from(earlier.first.offset);
            return false;
        }
        (self.progress, self.outcome) = (earlier, Some(Outcome::Verified));
        true
    }

    /// Continues as far as the page cache reaches. Returns whether it has ended, so that [`Self::finish`] won't block.
    pub fn run_cached(&mut self) -> bool {
        self.run(|file, buffer, position| file.read_at_cached(buffer, position).ok()?);
        self.outcome.is_some()
    }

    /// Verifies the rest, and waits for the disk. `None` if an ordinary read is needed.
    pub fn finish(mut self) -> Option<VerifiedBatches> {
        if self.outcome.is_none() {
            lock(&self.plan.hints.verifications).forget_from(self.progress.next.offset);
            self.run(|file, buffer, position| file.read_at(buffer, position).ok());
        }
        if self.outcome != Some(Outcome::Verified)
            || self.progress.chunks.bytes < ChunkChecksum::BYTES
        {
            return None;
        }
        let hints = &self.plan.hints;
        hints.record_end(self.plan.segment.base, self.progress.next);
        if let Some(key) = self.key {
            lock(&hints.verifications).record(key, self.progress.clone(), self.began);
        }
        Some(VerifiedBatches {
            range: VerifiedRange {
                file: self.plan.segment.file,
                positions: self.progress.first.position..self.progress.next.position,
                generation: self.plan.shortcuts.sendfile?,
                verified_at: self.began,
                _pin: self.pin,
            },
            bytes: self.progress.chunks.bytes,
            offsets: self.progress.first.offset..self.progress.next.offset,
            checksums: self.progress.chunks.checksums,
        })
    }

    fn position(&self) -> u64 {
        self.progress.first.position + self.progress.chunks.bytes as u64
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
        while self.progress.next.offset < self.plan.bounds.upper.min(self.plan.segment.end) {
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
        let Ok(header) = plan.segment.check_place(bytes, self.progress.next) else {
            return ControlFlow::Break(Outcome::NeedsOrdinaryRead);
        };
        if header.last_offset() < plan.bounds.from {
            self.pass(&header);
            self.progress.first = self.progress.next;
            return ControlFlow::Continue(());
        }
        if !plan.bounds.takes(&header, self.progress.chunks.bytes) {
            return ControlFlow::Break(Outcome::Verified);
        }
        if header.record_count <= 0 || plan.segment.check_epoch(&header).is_err() {
            return ControlFlow::Break(Outcome::NeedsOrdinaryRead);
        }
        self.current = Some((header, 0));
        self.progress.chunks.add(&bytes[..BatchHeader::CRC_FROM], 0);
        ControlFlow::Continue(())
    }

    fn continue_batch(
        &mut self,
        header: BatchHeader,
        crc: u32,
        bytes: &[u8],
    ) -> ControlFlow<Outcome> {
        let missing = header.size() - (self.position() - self.progress.next.position) as usize;
        let part = &bytes[..missing.min(bytes.len())];
        let crc = self.progress.chunks.add(part, crc);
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
        self.progress.next = OffsetPosition {
            offset: header.next_offset(),
            position: self.progress.next.position + header.size() as u64,
        };
    }
}
