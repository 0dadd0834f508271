//! Drop-behind: the only consumer that reads a log from the disk leaves nothing in the page cache (ADR 0057).
//!
//! The kernel then reads ahead into the pages that were just freed. That is cheaper than finding others, and keeps the
//! records of other logs cached.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::ReadPlan;
use klamm_model::{Offset, lock};
use klamm_platform::{HUGE_PAGE_BYTES, platform};

/// The page cache drops only whole pages, and has none larger than this.
const STEP_BYTES: u64 = HUGE_PAGE_BYTES as u64;
/// A socket may still hold the latest pages. Dropping those would fail, and interrupt all cores.
const DISTANCE_BYTES: u64 = 2 * STEP_BYTES;
/// More than a fetch or the kernel's usual read-ahead covers.
const WINDOW_BYTES: u64 = 32 << 20;
/// How long a consumer is remembered. It covers those that run every hour.
const MEMORY: Duration = Duration::from_secs(2 * 3600);

/// What a log remembers of its consumers' large reads.
#[derive(Debug, Default)]
pub(super) struct DropBehind {
    /// The segment and the step in which the furthest read began.
    furthest: Option<(Offset, u64)>,
    advanced_at: Option<Instant>,
    /// When a read last began before that.
    followed_at: Option<Instant>,
    /// These count the unsent verifications and the unfinished evictions, which must not overlap. Otherwise another reader
    /// could replace verified pages before they are sent.
    pins: Arc<()>,
    evictions: Arc<()>,
}

impl DropBehind {
    /// No eviction begins while the result exists. `None` if one may be dropping this position.
    pub fn pin(&self, segment: Offset, position: u64) -> Option<Arc<()>> {
        let is_safe =
            Arc::strong_count(&self.evictions) == 1 || Some((segment, position)) >= self.furthest;
        is_safe.then(|| self.pins.clone())
    }

    /// Records where a read begins. Returns a range before it, if nobody else seems to need that.
    fn advance(&mut self, segment: Offset, position: u64, now: Instant) -> Option<Range<u64>> {
        let is_recent = |time: Option<Instant>| time.is_some_and(|it| now < it + MEMORY);
        let step = position - position % STEP_BYTES;
        if Some((segment, step)) < self.furthest && is_recent(self.advanced_at) {
            self.followed_at = Some(now);
            return None;
        }
        self.advanced_at = Some(now);
        let (last_segment, last_step) = self.furthest.replace((segment, step))?;
        let is_sequential = segment == last_segment && step <= last_step + WINDOW_BYTES;
        let is_shared = is_recent(self.followed_at) || Arc::strong_count(&self.pins) > 1;
        let behind = last_step.saturating_sub(DISTANCE_BYTES)..step.saturating_sub(DISTANCE_BYTES);
        (is_sequential && !is_shared && !behind.is_empty()).then_some(behind)
    }
}

impl ReadPlan {
    /// Call it before a consumer's read. If that is alone and reads from the disk, it returns a job that evicts its earlier
    /// records, for a thread that may block.
    pub fn drop_behind(&self) -> Option<impl FnOnce() + Send + use<>> {
        let read = self.0.as_ref().filter(|read| read.shortcuts.drop_behind)?;
        let (position, file) = (read.start.batch.position, read.segment.file.clone());
        let sendable = file.sendable_below(position + 1)?;
        let mut state = lock(&read.hints.drop_behind);
        let behind = state.advance(read.segment.base, position, Instant::now())?;
        let ahead = WINDOW_BYTES.min(read.bytes_left());
        let is_cold = platform().cached_bytes(sendable, position..position + ahead)? < ahead / 2;
        let unfinished = is_cold.then(|| state.evictions.clone())?;
        lock(&read.hints.verifications).forget_all();
        Some(move || {
            file.evict(behind);
            drop(unfinished);
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranges that reads at these positions drop, all in MiB.
    fn dropped(state: &mut DropBehind, reads: &[u64], now: Instant) -> Vec<(u64, u64)> {
        let ranges = reads
            .iter()
            .filter_map(|mib| state.advance(Offset(0), mib << 20, now));
        ranges.map(|it| (it.start >> 20, it.end >> 20)).collect()
    }

    #[test]
    fn a_reader_drops_what_it_has_read_but_not_what_it_has_skipped() {
        let (mut state, now) = (DropBehind::default(), Instant::now());
        assert_eq!(
            dropped(&mut state, &[4, 5, 6, 6, 11, 500, 502], now),
            [(0, 2), (2, 6), (496, 498)]
        );
        assert_eq!(state.advance(Offset(9), 0, now), None);
        assert_eq!(
            state.advance(Offset(9), 3 * STEP_BYTES, now),
            Some(0..STEP_BYTES)
        );
    }

    #[test]
    fn a_second_reader_pauses_it() {
        let (mut state, now) = (DropBehind::default(), Instant::now());
        assert_eq!(dropped(&mut state, &[4, 6, 0, 8, 10], now), [(0, 2)]);
        assert_eq!(dropped(&mut state, &[4, 6], now + MEMORY), [(0, 2)]);
    }

    #[test]
    fn nothing_behind_the_reader_is_verified_during_an_eviction() {
        let mut state = DropBehind::default();
        dropped(&mut state, &[4, 6], Instant::now());
        let unfinished = state.evictions.clone();
        assert!(state.pin(Offset(0), 0).is_none() && state.pin(Offset(0), 6 << 20).is_some());
        drop(unfinished);
        assert!(state.pin(Offset(0), 0).is_some());
    }
}
