//! Appending as the leader: batches are checked against their producers' sequences, stamped, and
//! written unchanged otherwise. All batches for one segment are one vectored write. Nothing here
//! waits for a sync.

use std::io::IoSlice;
use std::ops::Range;

use bytes::Bytes;
use smallvec::SmallVec;

use super::producer_state::Undo;
use super::{AppendError, AppendedBatch, Log, LogError};
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_record::{Batch, BatchHeader, TimestampType, checksum};

/// The end of the fields that the leader stamps: base offset, length and leader epoch.
pub(super) const STAMP_END: usize = 16;

/// Batches up to this size are copied, which is cheaper than a slice of their own.
const COPY_BYTES_MAX: usize = 2 << 10;

/// The parts of a write: usually those of one batch, and the zeros that may follow.
pub(super) type Slices<'a> = SmallVec<[IoSlice<'a>; 3]>;

/// The stamped bytes that replace the start of a batch.
pub(super) struct Head {
    bytes: [u8; BatchHeader::LEN],
    len: usize,
}

impl Head {
    pub fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Bytes to write: a range of the copied ones, or a part of a received batch.
enum Part {
    Copied(Range<usize>),
    Shared(Bytes),
}

/// Batches that are written to one segment at once.
#[derive(Default)]
pub(super) struct StagedBatches {
    pub headers: SmallVec<[BatchHeader; 1]>,
    parts: SmallVec<[Part; 2]>,
    copied: Vec<u8>,
    pub bytes: u64,
}

impl StagedBatches {
    /// Adds a batch. `head` replaces its first bytes.
    pub fn push(&mut self, header: BatchHeader, head: &[u8], bytes: &Bytes) {
        let from = self.copied.len();
        let is_small = bytes.len() - head.len() <= COPY_BYTES_MAX;
        let copied = if is_small { &bytes[..] } else { head };
        self.copied.extend_from_slice(copied);
        self.copied[from..][..head.len()].copy_from_slice(head);
        match self.parts.last_mut() {
            Some(Part::Copied(range)) if range.end == from => range.end = self.copied.len(),
            _ => self.parts.push(Part::Copied(from..self.copied.len())),
        }
        if !is_small {
            self.parts.push(Part::Shared(bytes.slice(head.len()..)));
        }
        self.bytes += bytes.len() as u64;
        self.headers.push(header);
    }

    fn slices(&self) -> Slices<'_> {
        let slices = self.parts.iter().map(|part| match part {
            Part::Copied(range) => IoSlice::new(&self.copied[range.start..range.end]),
            Part::Shared(bytes) => IoSlice::new(bytes),
        });
        slices.collect()
    }
}

impl Log {
    /// Appends batches, and returns the place of each or the reason why it was refused. A
    /// transactional batch opens its producer's transaction: the caller has made sure that the
    /// coordinator knows of it. Markers have their own method, [`Log::append_marker`].
    ///
    /// `epoch` is the leader's. If the log has a newer epoch, all batches are refused. After the
    /// outer error, which is one of the disk, nothing of this call is in the log.
    pub fn append(
        &mut self,
        batches: &[Batch],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<Vec<Result<AppendedBatch, AppendError>>, LogError> {
        self.append_at(batches, &[], epoch, now)
    }

    /// The same for batches of which some must get a certain offset. `offsets` has these in the order
    /// of the batches: [`Offset::NONE`] or nothing for any offset. A duplicate keeps its place.
    pub fn append_at(
        &mut self,
        batches: &[Batch],
        offsets: &[Offset],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<Vec<Result<AppendedBatch, AppendError>>, LogError> {
        let appended =
            self.all_or_nothing(|log, undo| log.append_all(batches, offsets, epoch, now, undo));
        if appended.is_err() {
            for batch in batches {
                self.producers.expect_first_batch(batch.header(), now);
            }
        }
        appended
    }

    /// Whether the log checks this producer's sequences. From any other it accepts each sequence.
    pub fn knows_producer(&self, producer_id: i64) -> bool {
        self.producers.knows(producer_id)
    }

    /// Runs an append and undoes all of it after an error.
    pub(super) fn all_or_nothing<T>(
        &mut self,
        append: impl FnOnce(&mut Log, &mut Vec<Undo>) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.check_not_failed()?;
        let end_before = self.end_offset;
        let mut undo = Vec::new();
        let appended = append(self, &mut undo);
        if appended.is_err() {
            for undo in undo.into_iter().rev() {
                self.producers.undo(undo);
            }
            self.roll_back_append(end_before)?;
        }
        appended
    }

    fn append_all(
        &mut self,
        batches: &[Batch],
        offsets: &[Offset],
        epoch: LeaderEpoch,
        now: Timestamp,
        undo: &mut Vec<Undo>,
    ) -> Result<Vec<Result<AppendedBatch, AppendError>>, LogError> {
        let mut results = Vec::with_capacity(batches.len());
        let mut staged = StagedBatches::default();
        let mut next = self.end_offset;
        for (index, batch) in batches.iter().enumerate() {
            let duplicate = match self.admit(batch, next, epoch) {
                Ok(duplicate) => duplicate,
                Err(refusal) => {
                    if refusal == AppendError::TooManyTransactions {
                        self.producers.expect_first_batch(batch.header(), now);
                    }
                    results.push(Err(refusal));
                    continue;
                }
            };
            if let Some(duplicate) = duplicate {
                results.push(Ok(duplicate));
                continue;
            }
            let expected = *offsets.get(index).unwrap_or(&Offset::NONE);
            if expected != Offset::NONE && expected != next {
                results.push(Err(AppendError::UnexpectedOffset { expected, next }));
                continue;
            }
            let (header, head) = self.stamp(batch, next, epoch, now);
            if self.must_roll(&header, staged.bytes, &staged.headers, now) {
                self.write(&mut staged)?;
                self.roll(now)?;
            }
            undo.extend(self.producers.record(&header, next, now));
            staged.push(header, head.bytes(), batch.bytes());
            next = header.next_offset();
            results.push(Ok(AppendedBatch {
                base_offset: header.base_offset,
                next_offset: next,
                log_append_time: self.log_append_time(now),
            }));
        }
        self.write(&mut staged)?;
        Ok(results)
    }

    /// Checks whether a batch may be appended at `next`. Returns its place if it is a duplicate.
    fn admit(
        &self,
        batch: &Batch,
        next: Offset,
        epoch: LeaderEpoch,
    ) -> Result<Option<AppendedBatch>, AppendError> {
        let header = batch.header();
        self.check_leader_epoch(epoch)?;
        // The original of a copy may have been written while segments were larger.
        if header.size() as u64 > self.config.segment_bytes && !batch.is_copy() {
            return Err(AppendError::TooLarge {
                size: header.size() as u64,
                segment_bytes: self.config.segment_bytes,
            });
        }
        let records = i64::from(header.last_offset_delta) + 1;
        if records < 1 || next.0.checked_add(records).is_none() {
            return Err(AppendError::OffsetsExhausted { records });
        }
        let duplicate = self.producers.check(header)?;
        Ok(duplicate.map(|d| AppendedBatch {
            base_offset: d.base_offset,
            next_offset: d.next_offset,
            log_append_time: self.log_append_time(d.timestamp),
        }))
    }

    pub(super) fn check_leader_epoch(&self, got: LeaderEpoch) -> Result<(), AppendError> {
        match self.epochs.latest() {
            Some(current) if current > got => Err(AppendError::FencedLeaderEpoch { current, got }),
            _ => Ok(()),
        }
    }

    pub(super) fn log_append_time(&self, time: Timestamp) -> Timestamp {
        match self.config.timestamp_type {
            TimestampType::CreateTime => Timestamp::NONE,
            TimestampType::LogAppendTime => time,
        }
    }

    /// The batch's header in the log, and the bytes that differ from the received ones. Base offset
    /// and leader epoch aren't covered by the checksum. The append time is, so it needs a new one.
    pub(super) fn stamp(
        &self,
        batch: &Batch,
        base_offset: Offset,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> (BatchHeader, Head) {
        let bytes = batch.bytes();
        let mut header = *batch.header();
        header.base_offset = base_offset;
        header.leader_epoch = epoch;
        let mut head = Head {
            bytes: [0; BatchHeader::LEN],
            len: STAMP_END,
        };
        head.bytes.copy_from_slice(&bytes[..BatchHeader::LEN]);
        head.bytes[..8].copy_from_slice(&base_offset.0.to_be_bytes());
        head.bytes[12..STAMP_END].copy_from_slice(&epoch.0.to_be_bytes());
        if self.config.timestamp_type == TimestampType::LogAppendTime && !batch.is_copy() {
            let stamped = TimestampType::LogAppendTime;
            header.attributes = header.attributes.with_timestamp_type(stamped);
            header.max_timestamp = now;
            head.bytes[21..23].copy_from_slice(&header.attributes.0.to_be_bytes());
            head.bytes[35..43].copy_from_slice(&now.0.to_be_bytes());
            let crc = checksum::crc32c(&head.bytes[BatchHeader::CRC_FROM..]);
            header.crc = checksum::crc32c_append(crc, &bytes[BatchHeader::LEN..]);
            head.bytes[BatchHeader::CRC_AT..BatchHeader::CRC_FROM]
                .copy_from_slice(&header.crc.to_be_bytes());
            head.len = BatchHeader::LEN;
        }
        (header, head)
    }

    /// Writes the staged batches to the active segment. After an error the file is unchanged.
    pub(super) fn write(&mut self, staged: &mut StagedBatches) -> Result<(), LogError> {
        let staged = std::mem::take(staged);
        if staged.headers.is_empty() {
            return Ok(());
        }
        let mut parts = staged.slices();
        if !self.append_directly(&parts, staged.bytes)? {
            self.append_buffered(&mut parts, staged.bytes)?;
        }
        for header in &staged.headers {
            self.active
                .add_batch(header, self.config.index_interval_bytes);
            self.epochs.assign(header.leader_epoch, header.base_offset);
            self.end_offset = header.next_offset();
        }
        Ok(())
    }

    fn append_buffered(&mut self, parts: &mut Slices<'_>, bytes: u64) -> Result<(), LogError> {
        let active = &mut self.active;
        let written = active.write(&*self.fs, parts, bytes, self.config.segment_bytes);
        written.map_err(|(source, not_cut)| {
            if let Some(e) = not_cut {
                self.failure = Some(format!(
                    "{} couldn't be truncated: {e}",
                    active.path.display()
                ));
            }
            LogError::storage("append to", &active.path)(source)
        })
    }

    /// Truncates what a failed append has written to earlier segments.
    fn roll_back_append(&mut self, end_before: Offset) -> Result<(), LogError> {
        if self.failure.is_some() || self.end_offset == end_before {
            return Ok(());
        }
        let Err(e) = self.cut_segments(end_before) else {
            return Ok(());
        };
        self.failure = Some(format!(
            "it couldn't be truncated to offset {end_before}: {e}"
        ));
        match e.is_fatal() {
            true => Err(e),
            false => Ok(()),
        }
    }
}
