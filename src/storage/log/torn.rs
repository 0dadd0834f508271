//! Tells a torn write from damage, above the recovery point.
//!
//! Segments are only appended to, over nothing or over zeros. So after a power loss the file may end early, any unsynced
//! sector may still have its zeros, and the very end may be garbage. An invalid batch that lacks no sector is damage if
//! a valid one follows it, or if a single bit is wrong.
//!
//! The reverse doesn't hold: a synced block that was zeroed later looks like one that was never written.

use std::io;
use std::ops::Range;

use super::salvage::{HEADER_BYTES, Salvager};
use super::segment::OffsetPosition;
use klamm_record::BatchHeader;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: u64 = 512;
/// A sector that went to disk while it was being filled lacks at least its last cache line.
const MISSING_BYTES_MIN: u64 = 64;
/// The polynomial of CRC-32C, with the lowest term first.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// What an invalid batch above the recovery point is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Invalid {
    /// Perhaps a torn write. Nothing valid follows in this segment.
    Tail,
    /// Perhaps a torn write, but valid batches follow.
    Hole,
    /// No crash leaves this.
    Damage,
}

pub(super) fn classify(file: &mut Salvager<'_>, bad: OffsetPosition) -> io::Result<Invalid> {
    if let Some(next) = file.next_valid(bad)? {
        return Ok(match lacks_sector(file, bad, next.position)? {
            true => Invalid::Hole,
            false => Invalid::Damage,
        });
    }
    Ok(match end_with_flipped_bit(file, bad)? {
        Some(end) if !lacks_sector(file, bad, end)? => Invalid::Damage,
        _ if file.unreadable_to > bad.position => Invalid::Damage,
        _ => Invalid::Tail,
    })
}

/// Whether a sector may not have been written, between `bad` and the position `end`.
fn lacks_sector(file: &mut Salvager<'_>, bad: OffsetPosition, end: u64) -> io::Result<bool> {
    if file.end_of_data(bad.position..bad.position + HEADER_BYTES)? == bad.position {
        return Ok(true);
    }
    // These bytes of the base offset are zeros anyway.
    let first = bad.position + u64::from(bad.offset.0.leading_zeros() / 8);
    for sector in first / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES) {
        let (start, next) = (sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
        let zeros_from = next.min(end).saturating_sub(MISSING_BYTES_MIN);
        let zeros_from = zeros_from.max(start).max(bad.position);
        if file.end_of_data(zeros_from..next)? == zeros_from {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The position where the batch at `bad` ends, if it is valid but for one bit.
fn end_with_flipped_bit(file: &mut Salvager<'_>, bad: OffsetPosition) -> io::Result<Option<u64>> {
    let head = file.read(bad.position..bad.position + HEADER_BYTES)?;
    let end_of = |header: &BatchHeader| bad.position + header.size() as u64;
    if let Ok(header) = BatchHeader::decode(&head) {
        let end = end_of(&header);
        if end <= file.len && has_flipped_bit(file, bad.position..end, header.crc)? {
            return Ok(Some(end));
        }
    }
    // The fields that the checksum doesn't cover.
    for bit in 0..8 * BatchHeader::CRC_AT.min(head.len()) {
        let mut head = head.clone();
        head[bit / 8] ^= 1 << (bit % 8);
        match BatchHeader::decode(&head) {
            Ok(header) if file.is_valid(bad, &header)? => return Ok(Some(end_of(&header))),
            _ => {}
        }
    }
    Ok(None)
}

/// Whether one bit explains a wrong checksum.
fn has_flipped_bit(file: &mut Salvager<'_>, batch: Range<u64>, stored: u32) -> io::Result<bool> {
    let difference = file.checksum(batch.clone())? ^ stored;
    // In the last byte and in trailing zeros, a torn write may be wrong by a single bit too.
    let written_to = file.end_of_data(batch.clone())?.min(batch.end - 1);
    let covered = batch.start + BatchHeader::CRC_FROM as u64..batch.end;
    Ok(is_one_bit(difference, covered, written_to))
}

/// Whether the `difference` between two checksums of these positions is due to one bit, in the checksum itself or below
/// the position `limit`. A CRC is linear: each bit changes it by a value that depends only on its distance from the end.
pub(crate) fn is_one_bit(difference: u32, positions: Range<u64>, limit: u64) -> bool {
    let mut change = 1;
    for position in positions.rev() {
        for _ in 0..8 {
            change = (change >> 1) ^ ((change & 1) * POLYNOMIAL);
            if change == difference {
                return position < limit;
            }
        }
    }
    difference.is_power_of_two()
}
