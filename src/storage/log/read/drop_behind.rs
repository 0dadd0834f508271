//! Drop-behind: the only consumer that reads a log from the disk leaves nothing in the page cache (ADR 0057).
//!
//! The kernel then reads ahead into the pages that were just freed. That is cheaper than finding others, and keeps the
//! records of other logs cached.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::ReadPlan;
use klamm_model::{lock, Offset};
use klamm_platform::{platform, HUGE_PAGE_BYTES};

/// The page cache drops only whole pages, and has none larger than this.
const STEP_BYTES: u64 = HUGE_PAGE_BYTES as u64;
/// More than a fetch or the kernel's usual read-ahead covers.
const WINDOW_BYTES: u64 = 32 << 20;
/// How long nothing is dropped after a read behind the furthest one. It covers consumers that run every hour.
const PAUSE: Duration = Duration::from_secs(2 * 3600);

/// What a log remembers of its consumers' large reads.
#[derive(Debug, Default)]
pub(super) struct DropBehind {
    /// The segment and the step in which the furthest read began.
    furthest: Option<(Offset, u64)>,
    paused_until: Option<Instant>,
    pins: Arc<()>,
}

impl DropBehind {
    /// Nothing is dropped while the result exists. Otherwise another reader could replace verified pages before they are sent.
    pub fn pin(&self) -> Arc<()> {
        self.pins.clone()
    }

    /// Records where a read begins. Returns the range before it, if nobody else seems to need that.
    fn advance(&mut self, segment: Offset, position: u64, now: Instant) -> Option<Range<u64>> {
        let step = position - position % STEP_BYTES;
        if Some((segment, step)) < self.furthest {
            self.paused_until = Some(now + PAUSE);
            return None;
        }
        let (last_segment, last_step) = self.furthest.replace((segment, step))?;
        let is_sequential =
            segment == last_segment && (1..=WINDOW_BYTES).contains(&(step - last_step));
        let is_shared =
            self.paused_until.is_some_and(|it| now < it) || Arc::strong_count(&self.pins) > 1;
        (is_sequential && !is_shared).then_some(last_step..step)
    }
}

impl ReadPlan {
    /// Evicts what a consumer has read before this, if it is alone and reads from the disk. Call it before the read.
    pub fn drop_behind(&self) {
        let position = self.start.position;
        let file = self.file.as_ref().filter(|_| self.may_drop_behind);
        let Some(file) = file.and_then(|it| it.sendable_below(position + 1)) else {
            return;
        };
        let mut state = lock(&self.hints.drop_behind);
        let Some(behind) = state.advance(self.segment, position, Instant::now()) else {
            return;
        };
        let ahead = position..self.end_position.min(position + WINDOW_BYTES);
        let half = (ahead.end - ahead.start) / 2;
        if platform()
            .cached_bytes(file, ahead)
            .is_some_and(|it| it < half)
        {
            platform().evict(file, behind);
        }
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
            [(4, 6), (6, 10), (500, 502)]
        );
        assert_eq!(state.advance(Offset(9), 0, now), None);
        assert_eq!(
            state.advance(Offset(9), STEP_BYTES, now),
            Some(0..STEP_BYTES)
        );
    }

    #[test]
    fn a_second_reader_pauses_it() {
        let (mut state, now) = (DropBehind::default(), Instant::now());
        assert_eq!(dropped(&mut state, &[0, 2, 0, 4, 6], now), [(0, 2)]);
        assert_eq!(dropped(&mut state, &[8], now + PAUSE), [(6, 8)]);
    }
}
