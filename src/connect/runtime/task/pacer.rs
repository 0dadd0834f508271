//! [`Pacer`]: keeps a busy task from slowing down other producers.
//!
//! A sync waits for everything that the disk was given before it. So while other topics of the node are being written, a
//! task writes its records in small slices at a limited rate. Alone, it writes as fast as it can.

use std::collections::{HashMap, HashSet};
use std::num::NonZeroU64;
use std::time::Duration;

use tokio::time::Instant;

use klamm_model::TopicId;

/// Syncing this much takes hardly longer than syncing one record.
const SLICE_BYTES: usize = 64 * 1024;
/// How often a busy task looks for other producers.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// A producer counts as active for this long after its last record.
const ACTIVE_TIME: Duration = Duration::from_secs(2);

/// For each topic, a number that grows when it is written.
pub type Progress = HashMap<TopicId, i64>;

pub struct Pacer {
    bytes_per_second: NonZeroU64,
    slice_bytes: usize,
    slice_began: Instant,
    own_topics: HashSet<TopicId>,
    /// As of `checked_at`.
    progress: Progress,
    checked_at: Instant,
    others_active_until: Instant,
}

impl Pacer {
    pub fn new(bytes_per_second: NonZeroU64, now: Instant, progress: Progress) -> Pacer {
        Pacer {
            bytes_per_second,
            slice_bytes: 0,
            slice_began: now,
            own_topics: HashSet::new(),
            progress,
            checked_at: now,
            others_active_until: now,
        }
    }

    pub fn add_own_topic(&mut self, topic: TopicId) {
        self.own_topics.insert(topic);
    }

    /// Returns until when the record has to wait, if at all. Only the first record of a slice reads the clock.
    pub fn add_record(
        &mut self,
        bytes: usize,
        clock: impl FnOnce() -> Instant,
        progress: impl FnOnce() -> Progress,
    ) -> Option<Instant> {
        if self.slice_bytes < SLICE_BYTES {
            self.slice_bytes += bytes;
            return None;
        }
        let seconds = self.slice_bytes as f64 / self.bytes_per_second.get() as f64;
        let (now, due) = (clock(), self.slice_began + Duration::from_secs_f64(seconds));
        let until = (now < due && self.are_others_active(now, progress)).then_some(due);
        (self.slice_began, self.slice_bytes) = (until.unwrap_or(now), bytes);
        until
    }

    fn are_others_active(&mut self, now: Instant, progress: impl FnOnce() -> Progress) -> bool {
        if now >= self.checked_at + CHECK_INTERVAL {
            let before = std::mem::replace(&mut self.progress, progress());
            let has_grown = |(topic, end): (&TopicId, &i64)| {
                !self.own_topics.contains(topic) && end > before.get(topic).unwrap_or(&0)
            };
            if self.progress.iter().any(has_grown) {
                // The records may be as old as the previous check.
                self.others_active_until = self.checked_at + ACTIVE_TIME;
            }
            self.checked_at = now;
        }
        now < self.others_active_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time of a slice at the rate of these tests.
    const SLICE_TIME: Duration = Duration::from_millis(125);

    struct Node {
        pacer: Pacer,
        now: Instant,
        own: (TopicId, i64),
        other: (TopicId, i64),
    }

    impl Node {
        fn new() -> Node {
            let (now, own, other) = (
                Instant::now(),
                (TopicId::random(), 5),
                (TopicId::random(), 5),
            );
            let rate = NonZeroU64::new(8 * SLICE_BYTES as u64).unwrap();
            let mut pacer = Pacer::new(rate, now, [own, other].into());
            pacer.add_own_topic(own.0);
            Node {
                pacer,
                now,
                own,
                other,
            }
        }

        /// Takes this long to fill a slice, and returns the wait after it.
        fn write_slice(&mut self, time: Duration) -> Duration {
            self.own.1 += 1;
            let (now, progress) = (self.now + time, || [self.own, self.other].into());
            assert_eq!(self.pacer.add_record(SLICE_BYTES, || now, progress), None);
            self.now = self.pacer.add_record(0, || now, progress).unwrap_or(now);
            self.now - now
        }
    }

    #[test]
    fn a_task_waits_only_while_another_producer_is_active() {
        let mut node = Node::new();
        assert_eq!(node.write_slice(CHECK_INTERVAL), Duration::ZERO);
        node.other.1 += 1;
        let written_at = node.now;
        while node.now < written_at + ACTIVE_TIME {
            assert_eq!(
                node.write_slice(CHECK_INTERVAL),
                SLICE_TIME - CHECK_INTERVAL
            );
        }
        assert_eq!(node.write_slice(CHECK_INTERVAL), Duration::ZERO);
    }

    #[test]
    fn a_slow_task_neither_waits_nor_saves_up_for_a_burst() {
        let mut node = Node::new();
        node.other.1 += 1;
        assert_eq!(node.write_slice(5 * SLICE_TIME), Duration::ZERO);
        assert_eq!(node.write_slice(Duration::ZERO), SLICE_TIME);
    }

    #[test]
    fn records_of_long_ago_are_no_sign_of_an_active_producer() {
        let mut node = Node::new();
        node.other.1 += 1;
        node.write_slice(10 * ACTIVE_TIME);
        assert_eq!(node.write_slice(CHECK_INTERVAL), Duration::ZERO);
    }
}
