//! Decides how far the active segment's file is extended beyond its last batch.
//!
//! If a file has grown since its last sync, or has blocks that were never written, a sync must also
//! commit the file system's journal. It then costs about twice as much
//! (`docs/internals/adr/0015-preallocation.md` has the figures). So if syncs are small, an
//! append that reaches the end of the file writes zeros behind its batches, and later appends
//! overwrite them.
//!
//! If syncs are large, the journal's share is small, and writing zeros isn't worth it. Then space
//! is only reserved, which doesn't change the file's size.
//!
//! This module does no I/O: the segment does.

/// The first step of reserved space. Each step is twice the last one.
const RESERVE_BYTES_MIN: u64 = 64 << 10;
/// The largest step of reserved space.
const RESERVE_BYTES_MAX: u64 = 16 << 20;

/// How many syncs are measured together.
const SYNCS_A_SAMPLE: u32 = 8;
/// Zeros are written if the average sync covers at most this much.
pub(super) const SMALL_SYNC_BYTES_MAX: u64 = 32 << 10;

/// The fewest and the most zeros that are written at once. In between it is the segment's size, so
/// that a small log needs little more disk space than its records.
const ZEROS_BYTES_MIN: u64 = 16 << 10;
const ZEROS_BYTES_MAX: u64 = 256 << 10;
/// The file's size is a multiple of this, so that whole pages are written.
const PAGE_BYTES: u64 = 4 << 10;

/// As many zeros as one append can need.
static ZEROS: [u8; (ZEROS_BYTES_MAX + PAGE_BYTES) as usize] =
    [0; (ZEROS_BYTES_MAX + PAGE_BYTES) as usize];

/// How to extend the file for an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Growth {
    /// The file is large enough.
    None,
    /// Reserve this many bytes from this position on, before the write.
    Reserve { from: u64, bytes: u64 },
    /// Write these zeros behind the batches.
    Zeros(&'static [u8]),
}

/// How much an average sync covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SyncSize {
    #[default]
    Unknown,
    Small,
    Large,
}

/// The state of the file's extension.
#[derive(Clone, Debug)]
pub(super) struct Preallocation {
    /// The end of the written zeros, and of the file.
    zeros_to: u64,
    /// The end of the reserved space.
    reserved_to: u64,
    reservation: u64,
    syncs: SyncSize,
    /// The syncs in the current measurement, and the file's size when it began.
    sampled: u32,
    sample_from: u64,
}

impl Preallocation {
    /// For a file of `size` bytes that ends with its last batch.
    pub fn new(size: u64, syncs: SyncSize) -> Preallocation {
        Preallocation {
            zeros_to: size,
            reserved_to: size,
            reservation: RESERVE_BYTES_MIN,
            syncs,
            sampled: 0,
            sample_from: size,
        }
    }

    /// How large this log's syncs are. The next segment starts with this value.
    pub fn syncs(&self) -> SyncSize {
        self.syncs
    }

    /// Whether the space up to `end` is reserved.
    pub fn has_reserved(&self, end: u64) -> bool {
        end <= self.reserved_to
    }

    /// Records that the space up to `end` was reserved for direct writes.
    pub fn record_reservation(&mut self, end: u64) {
        self.reserved_to = self.reserved_to.max(end);
    }

    /// Decides how to extend the file for an append of `bytes` to a segment with `size`, which may
    /// grow up to `segment_bytes`.
    pub fn grow(&mut self, size: u64, bytes: u64, segment_bytes: u64) -> Growth {
        let end = size + bytes;
        if end <= self.zeros_to {
            return Growth::None;
        }
        if self.syncs == SyncSize::Small {
            let step = end.clamp(ZEROS_BYTES_MIN, ZEROS_BYTES_MAX);
            let to = (end + step).next_multiple_of(PAGE_BYTES).min(segment_bytes);
            if to > end {
                self.zeros_to = to;
                return Growth::Zeros(&ZEROS[..(to - end) as usize]);
            }
        }
        if end <= self.reserved_to {
            return Growth::None;
        }
        // Space with zeros needs no reservation.
        let from = self.reserved_to.max(self.zeros_to).max(size);
        let to = (from + self.reservation).min(segment_bytes).max(end);
        self.reserved_to = to;
        self.reservation = (self.reservation * 2).min(RESERVE_BYTES_MAX);
        Growth::Reserve {
            from,
            bytes: to - from,
        }
    }

    /// Records that a sync has ended. The segment has `size` now.
    pub fn record_sync(&mut self, size: u64) {
        self.sampled += 1;
        if self.sampled == SYNCS_A_SAMPLE {
            let bytes = size.saturating_sub(self.sample_from) / u64::from(SYNCS_A_SAMPLE);
            self.syncs = match bytes <= SMALL_SYNC_BYTES_MAX {
                true => SyncSize::Small,
                false => SyncSize::Large,
            };
            self.sampled = 0;
            self.sample_from = size;
        }
    }

    /// Records that the journal has taken the place of a sync. Zeros are of no use then.
    pub fn record_journaled(&mut self, size: u64) {
        (self.syncs, self.sampled, self.sample_from) = (SyncSize::Unknown, 0, size);
    }

    /// Records that the file was truncated to `size` after the disk refused a write. Zeros are
    /// written again after another measurement.
    pub fn record_truncation(&mut self, size: u64) {
        *self = Preallocation::new(size, SyncSize::Unknown);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const SEGMENT: u64 = 1 << 30;

    fn after_syncs_of(bytes: u64) -> (Preallocation, u64) {
        let mut preallocation = Preallocation::new(0, SyncSize::Unknown);
        let mut size = 0;
        for _ in 0..SYNCS_A_SAMPLE {
            size += bytes;
            preallocation.record_sync(size);
        }
        (preallocation, size)
    }

    fn zeros_of(growth: Growth) -> u64 {
        match growth {
            Growth::Zeros(zeros) => zeros.len() as u64,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn nothing_is_written_ahead_before_it_is_known_how_large_syncs_are() {
        let mut preallocation = Preallocation::new(0, SyncSize::Unknown);
        let first = preallocation.grow(0, 170, SEGMENT);
        let (from, bytes) = (0, RESERVE_BYTES_MIN);
        assert_eq!(first, Growth::Reserve { from, bytes });
        assert_eq!(preallocation.grow(170, 170, SEGMENT), Growth::None);
    }

    #[test]
    fn small_syncs_have_zeros_to_write_over_and_the_steps_grow_with_the_segment() {
        let (mut preallocation, mut size) = after_syncs_of(170);
        let first = zeros_of(preallocation.grow(size, 170, SEGMENT));
        assert!((ZEROS_BYTES_MIN..ZEROS_BYTES_MIN + PAGE_BYTES).contains(&first));
        assert!((size + 170 + first).is_multiple_of(PAGE_BYTES));
        size += 170;
        assert_eq!(preallocation.grow(size, first, SEGMENT), Growth::None);
        size += first;
        let second = zeros_of(preallocation.grow(size, 1, SEGMENT));
        assert!(second > first);
        let later = zeros_of(preallocation.grow(10 << 20, 100, SEGMENT));
        assert!((ZEROS_BYTES_MAX..ZEROS_BYTES_MAX + PAGE_BYTES).contains(&later));
    }

    #[test]
    fn large_syncs_have_none_and_it_changes_with_them() {
        let (mut preallocation, mut size) = after_syncs_of(SMALL_SYNC_BYTES_MAX + 1);
        let large = preallocation.grow(size, 100, SEGMENT);
        assert_matches!(large, Growth::Reserve { .. });
        for _ in 0..SYNCS_A_SAMPLE {
            size += 100;
            preallocation.record_sync(size);
        }
        zeros_of(preallocation.grow(size, 100, SEGMENT));
    }

    #[test]
    fn nothing_goes_beyond_the_segments_limit() {
        let mut preallocation = Preallocation::new(0, SyncSize::Small);
        assert_eq!(zeros_of(preallocation.grow(0, 900, 1_000)), 100);
        assert_eq!(preallocation.grow(900, 100, 1_000), Growth::None);
        let beyond = preallocation.grow(1_000, 50, 1_000);
        let (from, bytes) = (1_000, 50);
        assert_eq!(beyond, Growth::Reserve { from, bytes });
    }

    #[test]
    fn after_the_disk_refused_zeros_wait_for_another_sample() {
        let (mut preallocation, size) = after_syncs_of(170);
        zeros_of(preallocation.grow(size, 170, SEGMENT));
        preallocation.record_truncation(size);
        let next = preallocation.grow(size, 170, SEGMENT);
        assert_matches!(next, Growth::Reserve { .. });
    }
}
