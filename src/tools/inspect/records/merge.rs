//! Merges the matches of several partitions by their timestamps, and decides which offsets to read next. It does no I/O.
//!
//! Logs can only be read forwards, so each partition is read in windows, which grow while they yield too little.

use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;

use super::Ranges;
use klamm_client::TopicPartition;
use klamm_model::{Collect, Offset, Timestamp};

/// About the size of the largest window.
const WINDOW_BYTES_MAX: usize = 4 << 20;
/// Added to the estimated size of a window, so that one read usually covers it.
const SLACK_BYTES: usize = 16 << 10;
const WINDOW_GROWTH: i64 = 4;

/// Within a partition it follows the offsets, and between partitions the timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    OldestFirst,
    NewestFirst,
}

pub struct Match<T> {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub shown: T,
}

/// Offsets to read.
#[derive(Debug, PartialEq)]
pub struct Window {
    lane: usize,
    pub partition: TopicPartition,
    pub offsets: Range<Offset>,
    /// All that is left of the partition. The window may be widened within it, to whole batches.
    pub unread: Range<Offset>,
    pub expected_bytes: usize,
    /// More matches aren't needed.
    pub matches_max: usize,
}

/// What a window had.
pub struct Scanned<T> {
    /// In the order of their offsets. They are all the matches in `offsets`.
    pub matches: VecDeque<Match<T>>,
    pub offsets: Range<Offset>,
    /// Of the record nearest to what is still unread.
    pub frontier: Option<Timestamp>,
    pub bytes: usize,
}

struct Lane<T> {
    partition: TopicPartition,
    unread: Range<Offset>,
    /// In the order of the search.
    matches: VecDeque<Match<T>>,
    /// `None` until a record has been read.
    frontier: Option<Timestamp>,
    window_len: i64,
    bytes_per_offset: usize,
}

pub struct Merge<T> {
    order: Order,
    limit: usize,
    lanes: Vec<Lane<T>>,
    /// The lanes that have matches or unread offsets, by how soon their next record comes.
    queue: BinaryHeap<(i64, usize)>,
    taken: Vec<T>,
}

impl<T> Merge<T> {
    pub fn new(ranges: Ranges, order: Order, limit: usize) -> Merge<T> {
        let share = limit.div_ceil(ranges.len().max(1)).clamp(1, 1000) as i64;
        let lanes = ranges.into_iter().map(|(partition, unread)| Lane {
            partition,
            unread,
            matches: VecDeque::new(),
            frontier: None,
            window_len: share,
            bytes_per_offset: 0,
        });
        let mut merge = Merge {
            order,
            limit,
            lanes: lanes.collect(),
            queue: BinaryHeap::new(),
            taken: Vec::new(),
        };
        (0..merge.lanes.len()).for_each(|lane| merge.enqueue(lane));
        merge
    }

    /// Takes the matches that are known to come next. `None` when there are enough, or nothing is left to read. A partition
    /// is skipped from then on unless its window is passed to [`Merge::add`].
    pub fn next_window(&mut self) -> Option<Window> {
        while self.taken.len() < self.limit {
            let (_, lane) = self.queue.pop()?;
            match self.lanes[lane].matches.pop_front() {
                Some(next) => self.taken.push(next.shown),
                None => return Some(self.window(lane)),
            }
            self.enqueue(lane);
        }
        None
    }

    fn window(&self, index: usize) -> Window {
        let lane = &self.lanes[index];
        let Range { start, end } = lane.unread;
        let len = lane.window_len.min(end - start);
        Window {
            lane: index,
            partition: lane.partition.clone(),
            offsets: match self.order {
                Order::OldestFirst => start..Offset(start.0 + len),
                Order::NewestFirst => Offset(end.0 - len)..end,
            },
            unread: lane.unread.clone(),
            expected_bytes: (len as usize).saturating_mul(lane.bytes_per_offset) + SLACK_BYTES,
            matches_max: self.limit - self.taken.len(),
        }
    }

    pub fn add(&mut self, window: &Window, scanned: Scanned<T>) {
        let lane = &mut self.lanes[window.lane];
        let Range { start, end } = scanned.offsets;
        match self.order {
            Order::OldestFirst => (lane.unread.start, lane.matches) = (end, scanned.matches),
            Order::NewestFirst => {
                lane.unread.end = start;
                lane.matches = scanned.matches.into_iter().rev().collect();
            }
        }
        lane.frontier = scanned.frontier.or(lane.frontier);
        lane.bytes_per_offset = scanned.bytes.div_ceil((end - start).max(1) as usize);
        let len_max = (WINDOW_BYTES_MAX / lane.bytes_per_offset.max(1)).max(1) as i64;
        lane.window_len = (lane.window_len.max(end - start))
            .saturating_mul(WINDOW_GROWTH)
            .min(len_max);
        self.enqueue(window.lane);
    }

    fn enqueue(&mut self, index: usize) {
        let lane = &self.lanes[index];
        let next = match lane.matches.front() {
            Some(next) => Some(next.timestamp),
            None if lane.unread.is_empty() => return,
            None => lane.frontier,
        };
        let urgency = next.map_or(i64::MAX, |time| match self.order {
            Order::OldestFirst => time.0.saturating_neg(),
            Order::NewestFirst => time.0,
        });
        self.queue.push((urgency, index));
    }

    /// The matches so far, and the offsets with which another search continues.
    pub fn finish(mut self) -> (Vec<T>, Ranges) {
        // If the search ends early, what it has found matters more than the order between partitions.
        self.queue.clear();
        let with_matches = (0..self.lanes.len()).filter(|it| !self.lanes[*it].matches.is_empty());
        for lane in Vec::from_iter(with_matches) {
            self.enqueue(lane);
        }
        while self.next_window().is_some() {}
        let rest = self.lanes.into_iter().map(|lane| {
            let Range { start, end } = lane.unread;
            let range = match (lane.matches.front(), self.order) {
                (None, _) => start..end,
                (Some(next), Order::OldestFirst) => next.offset..end,
                (Some(next), Order::NewestFirst) => start..next.offset + 1,
            };
            (lane.partition, range)
        });
        (self.taken, rest.collect_map())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// For each offset its timestamp, and whether it matches.
    type Log = Vec<(i64, bool)>;

    fn scan(log: &Log, window: &Window) -> Scanned<(i32, i64, i64)> {
        let Range { start, end } = window.offsets;
        let matching = (start.0..end.0).filter(|offset| log[*offset as usize].1);
        let matches = matching.map(|offset| Match {
            offset: Offset(offset),
            timestamp: Timestamp(log[offset as usize].0),
            shown: (window.partition.1, offset, log[offset as usize].0),
        });
        let nearest = if start == window.unread.start {
            end.0 - 1
        } else {
            start.0
        };
        Scanned {
            matches: matches.collect(),
            offsets: start..end,
            frontier: Some(Timestamp(log[nearest as usize].0)),
            bytes: 100,
        }
    }

    /// All pages, each of which reads at most this number of windows.
    fn search(logs: &[Log], order: Order, limit: usize, windows: usize) -> Vec<(i32, i64, i64)> {
        let whole = |(log, partition): (&Log, i32)| {
            (("t".into(), partition), Offset(0)..Offset(log.len() as i64))
        };
        let mut ranges: Ranges = logs.iter().zip(0..).map(whole).collect();
        let mut all = Vec::new();
        while ranges.values().any(|range| !range.is_empty()) {
            let mut merge = Merge::new(ranges, order, limit);
            for _ in 0..windows {
                let Some(window) = merge.next_window() else {
                    break;
                };
                merge.add(&window, scan(&logs[window.partition.1 as usize], &window));
            }
            let (page, rest) = merge.finish();
            assert!(page.len() <= limit);
            all.extend(page);
            ranges = rest;
        }
        all
    }

    fn logs() -> impl Strategy<Value = Vec<Log>> {
        let log = prop::collection::vec((0..1000_i64, prop::bool::weighted(0.3)), 0..40);
        prop::collection::vec(log, 1..5)
    }

    fn order() -> impl Strategy<Value = Order> {
        prop_oneof![Just(Order::OldestFirst), Just(Order::NewestFirst)]
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn pages_have_each_match_once_and_in_the_order_of_its_partition(
            logs in logs(), order in order(), limit in 1..9_usize, windows in 1..9_usize,
        ) {
            let found = search(&logs, order, limit, windows);
            for (log, partition) in logs.iter().zip(0..) {
                let mut expected = Vec::from_iter((0..log.len() as i64).filter(|it| log[*it as usize].1));
                if order == Order::NewestFirst {
                    expected.reverse();
                }
                let offsets = found.iter().filter(|it| it.0 == partition).map(|it| it.1);
                prop_assert_eq!(Vec::from_iter(offsets), expected);
            }
        }

        #[test]
        fn partitions_are_merged_by_time(mut logs in logs(), order in order(), limit in 1..9_usize) {
            logs.iter_mut().for_each(|log| log.sort_unstable());
            let mut times = Vec::from_iter(search(&logs, order, limit, usize::MAX).iter().map(|it| it.2));
            if order == Order::NewestFirst {
                times.reverse();
            }
            prop_assert!(times.is_sorted(), "{times:?}");
        }
    }
}
