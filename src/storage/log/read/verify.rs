//! Verifies the batches of a large read, so that they can be sent from their file (ADR 0057).
//!
//! They pass through one small buffer, which stays in the CPU's cache. This handles only the plain case. An ordinary read
//! deals with empty batches, damage and errors.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::super::read_buffers::Buffer;
use super::chunks::{ChunkChecksum, Chunks};
use super::recent::{Key, Progress};
use super::{OffsetPosition, ReadBounds, ReadPlan, SegmentRead};
use crate::fs::{File, FileId, VerifiedRange};
use klamm_model::{Offset, lock};
use klamm_platform::platform;
use klamm_record::BatchHeader;

const BUFFER_BYTES: usize = 128 << 10;
/// Less is cheaper to copy.
const BYTES_MIN: usize = 128 << 10;
/// The times of files are coarse, so a write that follows another sooner than this may not change them.
const UNMODIFIED_MIN: Duration = Duration::from_millis(50);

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
    pin: Arc<()>,
    /// `None` unless other readers are to get the result.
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

    fn key(&self, file: &std::fs::File) -> Option<Key> {
        let found = file.metadata().ok()?;
        let (file, modified) = (FileId::of(&found), found.modified().ok()?);
        let upper = self.bounds.upper.min(self.segment.end);
        let bounds = ReadBounds {
            upper,
            ..self.bounds
        };
        (modified.elapsed().ok()? > UNMODIFIED_MIN).then_some(Key {
            bounds,
            file,
            modified,
        })
    }
}

impl ReadPlan {
    /// Starts to verify the batches in place of reading them. `None` if they are few, or can't be sent from their file.
    pub fn verification(&self) -> Option<Verification> {
        let read = (self.0.as_ref())
            .filter(|read| read.is_large() && read.shortcuts.sendfile.is_some())?;
        let (segment, start) = (&read.segment, read.start.batch);
        let file = segment
            .file
            .sendable_below(start.position + BYTES_MIN as u64)?;
        Some(Verification {
            plan: read.clone(),
            pin: lock(&read.hints.drop_behind).pin(segment.base, start.position)?,
            key: read.key(file),
            progress: Progress {
                began: Instant::now(),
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
    /// Takes over the result of another reader's verification, if its pages have stayed in the cache. Returns
    /// whether that has ended this verification. It reads nothing.
    pub fn reuse(&mut self) -> bool {
        let Some(earlier) = self.find_earlier() else {
            return false;
        };
        (self.progress, self.outcome, self.key) = (earlier, Some(Outcome::Verified), None);
        true
    }

    fn find_earlier(&self) -> Option<Progress> {
        let key = self.key?;
        let (earlier, ended) = lock(&self.plan.hints.verifications).find(key, Instant::now())?;
        let end = earlier.next.position;
        let file = self.plan.segment.file.sendable_below(end)?;
        // In this order, since a page may be read again between the two checks.
        let has_stayed = platform().is_cached(file, earlier.first.position..end)
            && !key.file.may_be_reloaded(end, ended);
        has_stayed.then_some(earlier)
    }

    /// Continues as far as the page cache reaches. Returns whether it has ended, so that [`Self::finish`] won't block.
    pub fn run_cached(&mut self) -> bool {
        // The time in a queue doesn't count, since nothing was read yet.
        if self.progress.chunks.bytes == 0 {
            self.progress.began = Instant::now();
        }
        self.run(|file, buffer, position| file.read_at_cached(buffer, position).ok()?);
        self.outcome.is_some()
    }

    /// Verifies the rest, and waits for the disk. `None` if an ordinary read is needed.
    pub fn finish(mut self) -> Option<VerifiedBatches> {
        if self.outcome.is_none() {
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
            lock(&hints.verifications).record(key, self.progress.clone(), Instant::now());
        }
        Some(VerifiedBatches {
            range: VerifiedRange {
                file: self.plan.segment.file,
                positions: self.progress.first.position..self.progress.next.position,
                generation: self.plan.shortcuts.sendfile?,
                verified_at: self.progress.began,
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
