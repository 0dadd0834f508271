//! The fetched bytes of one partition. Only the headers are read when they arrive, to find the next offset and the
//! batches to skip: markers and aborted transactions. Each batch is decoded when it is polled.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::budget::Reservation;
use super::state::Key;
use super::{FetchedBatch, Markers};
use crate::aborted::AbortedTransactions;
use klamm_model::Offset;
use klamm_record::{Batch, BatchHeader, RecordError};

/// Whole batches of one partition that wait for a poll.
#[derive(Debug)]
pub(super) struct Fetched {
    /// The next offset for `poll`. The first batch may have earlier records.
    pub from: Offset,
    rest: Bytes,
    /// The base offsets of the batches to skip, in order.
    skipped: VecDeque<Offset>,
    /// Shared by all partitions of a response, which is in memory as long as one of them needs it.
    _reservation: Arc<Reservation>,
}

/// The result of reading the headers.
#[derive(Debug)]
pub(super) struct Scan {
    /// Whole batches, without those below the requested offset.
    pub batches: Bytes,
    /// The base offsets of the batches to skip, in order.
    pub skipped: VecDeque<Offset>,
    /// The next offset to fetch.
    pub next: Offset,
    /// Why the remaining bytes can't be read.
    pub error: Option<RecordError>,
}

/// The next batch to be polled, not decoded yet.
#[derive(Debug)]
pub(super) struct RawBatch {
    pub key: Key,
    pub generation: u64,
    pub from: Offset,
    /// The offset after the batch.
    pub next: Offset,
    /// Whether it is a marker, or aborted.
    is_skipped: bool,
    bytes: Bytes,
}

/// The header of the first batch, and the offset after it.
fn measure(bytes: &[u8]) -> Result<(BatchHeader, Offset), RecordError> {
    let header = BatchHeader::decode(bytes)?;
    if header.size() > bytes.len() {
        return Err(RecordError::Length {
            says: header.size() as i64,
            have: bytes.len(),
        });
    }
    let (base, delta) = (header.base_offset.0, header.last_offset_delta);
    let next = i64::from(delta)
        .checked_add(1)
        .and_then(|records| base.checked_add(records))
        .filter(|_| base >= 0 && delta >= 0);
    let next = next.ok_or_else(|| {
        RecordError::Invalid(format!(
            "invalid offsets: the base is {base}, the last offset delta {delta}"
        ))
    })?;
    Ok((header, Offset(next)))
}

fn is_cut_off(error: &RecordError) -> bool {
    match error {
        RecordError::TooShort { .. } => true,
        RecordError::Length { says, have } => *says > *have as i64,
        _ => false,
    }
}

/// Reads the headers of the batches that were fetched from this offset on.
///
/// A truncated last batch is ignored if there is a complete one before it, since a broker may cut its response at
/// the size limit. It is an error if all batches lie below the requested offset, as the next fetch would return the
/// same.
pub(super) fn scan(records: &Bytes, from: Offset, mut aborted: AbortedTransactions) -> Scan {
    let mut skipped = VecDeque::new();
    let mut next = from;
    let (mut start, mut end) = (0, 0);
    let mut error = None;
    while end < records.len() {
        match measure(&records[end..]) {
            Ok((header, after)) => {
                end += header.size();
                if aborted.skips(&header) && (after > from || next > from) {
                    skipped.push_back(header.base_offset);
                }
                match after > next {
                    true => next = after,
                    false if next == from => start = end,
                    false => {}
                }
            }
            Err(wrong) if next > from && is_cut_off(&wrong) => break,
            Err(wrong) => {
                error = Some(wrong);
                break;
            }
        }
    }
    if next == from && error.is_none() && !records.is_empty() {
        let reason = format!("all fetched batches are below offset {from}");
        error = Some(RecordError::Invalid(reason));
    }
    Scan {
        batches: records.slice(start..end),
        skipped,
        next,
        error,
    }
}

impl Fetched {
    pub(super) fn new(from: Offset, scan: Scan, reservation: Arc<Reservation>) -> Fetched {
        Fetched {
            from,
            rest: scan.batches,
            skipped: scan.skipped,
            _reservation: reservation,
        }
    }

    /// The first batch. It stays until [`Fetched::take`].
    pub(super) fn front(&self, key: &Key, generation: u64) -> Option<RawBatch> {
        let (header, next) = measure(&self.rest).ok()?;
        Some(RawBatch {
            key: key.clone(),
            generation,
            from: self.from,
            next: next.max(self.from),
            is_skipped: self.skipped.front() == Some(&header.base_offset),
            bytes: self.rest.slice(..header.size()),
        })
    }

    pub(super) fn take(&mut self, raw: &RawBatch) {
        self.rest.advance(raw.bytes.len());
        self.from = raw.next;
        if raw.is_skipped {
            self.skipped.pop_front();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }
}

impl RawBatch {
    /// Decompresses the batch, up to `records_bytes_max`, and checks all its records. `None` if it has no records
    /// for the application.
    pub(super) fn read(
        &self,
        records_bytes_max: usize,
        markers: Markers,
    ) -> Result<Option<FetchedBatch>, RecordError> {
        // The checksum also covers the attributes, by which a batch is skipped.
        let batch = Batch::parse(self.bytes.clone())?;
        if self.is_skipped && markers == Markers::Skipped {
            return Ok(None);
        }
        let records = batch.records(records_bytes_max)?;
        let len = records.count_from(self.from)?;
        Ok((len > 0).then(|| FetchedBatch {
            topic: self.key.0.clone(),
            partition: self.key.1,
            records,
            from: self.from,
            len,
        }))
    }
}
