//! [`TrafficHistory`]: five minutes by the second and an hour by ten seconds, of the node and its busiest topics.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::ops::AddAssign;

use klamm_model::{Timestamp, TopicId, Uptime};
use klamm_protocol::describe_history::Sample;

const FINE_SECONDS: i32 = 300;
const COARSE_STEP_MS: i64 = 10_000;
const HOUR_MS: i64 = 3_600_000;
/// The topics of each sample.
const TOPICS_MAX: usize = 50;
/// The seconds whose mean is a topic's current rate.
const CURRENT_SECONDS: usize = 5;

/// What clients have written and read.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Amounts {
    /// Records appended.
    pub records_in: u64,
    /// Bytes appended.
    pub bytes_in: u64,
    /// Bytes sent to consumers.
    pub bytes_out: u64,
}

/// The node's counters at one moment.
pub struct TrafficReading {
    /// The wall clock's full second.
    pub time: Timestamp,
    /// For the length of the interval.
    pub uptime: Uptime,
    /// The CPU time of the process.
    pub cpu_seconds: f64,
    /// Of all topics.
    pub node: Amounts,
    /// May be empty if the node's amounts haven't changed.
    pub topics: Vec<(TopicId, Amounts)>,
}

/// What has happened between two readings.
#[derive(Clone, Default)]
struct Interval {
    end: Timestamp,
    ms: i64,
    cpu_seconds: f64,
    node: Amounts,
    /// Only those with traffic.
    topics: HashMap<TopicId, Amounts>,
    /// Whether topics beyond [`TOPICS_MAX`] were left out.
    is_cut: bool,
}

/// It is told the time.
#[derive(Default)]
pub struct TrafficHistory {
    /// The previous reading, with the counters of all topics.
    totals: Option<Interval>,
    /// With all topics.
    current: VecDeque<Interval>,
    fine: VecDeque<Interval>,
    coarse: VecDeque<Interval>,
    /// The sum since the last coarse interval.
    unfinished: Interval,
}

impl TrafficHistory {
    /// The node's amounts in the previous reading.
    pub fn last_reading(&self) -> Option<Amounts> {
        self.totals.as_ref().map(|it| it.node)
    }

    /// Adds the interval since the previous reading.
    pub fn add(&mut self, reading: TrafficReading) {
        let mut before = self.totals.take();
        let topics = match reading.topics.is_empty() {
            true => before
                .as_mut()
                .map(|it| std::mem::take(&mut it.topics))
                .unwrap_or_default(),
            false => (reading.topics.into_iter())
                .filter(|it| it.1 != Amounts::default())
                .collect(),
        };
        let totals = self.totals.insert(Interval {
            end: reading.time,
            ms: reading.uptime.0,
            cpu_seconds: reading.cpu_seconds,
            node: reading.node,
            topics,
            is_cut: false,
        });
        let Some(before) = before else {
            return;
        };
        let interval = totals.since(&before);
        if reading.time <= before.end {
            // The wall clock was set back.
            self.fine.retain(|it| it.end < reading.time);
            self.coarse.retain(|it| it.end < reading.time);
        }
        self.unfinished += &interval;
        if reading.time.0.div_euclid(COARSE_STEP_MS) != before.end.0.div_euclid(COARSE_STEP_MS) {
            let mut finished = std::mem::take(&mut self.unfinished).busiest();
            finished.end.0 -= finished.end.0.rem_euclid(COARSE_STEP_MS);
            push(
                &mut self.coarse,
                finished,
                (HOUR_MS / COARSE_STEP_MS) as usize,
            );
        }
        push(&mut self.fine, interval.busiest(), FINE_SECONDS as usize);
        push(&mut self.current, interval, CURRENT_SECONDS);
    }

    /// The topic's current rates.
    pub(super) fn current(&self, topic: TopicId) -> Sample {
        let mut amounts = Amounts::default();
        let of_topic = self.current.iter().filter_map(|it| it.topics.get(&topic));
        of_topic.for_each(|it| amounts += *it);
        amounts.rates(self.current.iter().map(|it| it.ms).sum())
    }

    /// Of the node, or of a topic.
    pub(super) fn samples(
        &self,
        topic: Option<TopicId>,
        seconds: i32,
        now: Timestamp,
    ) -> Vec<Sample> {
        let intervals = if seconds <= FINE_SECONDS {
            &self.fine
        } else {
            &self.coarse
        };
        let wanted = intervals
            .iter()
            .filter(|it| now - it.end <= 1000 * i64::from(seconds));
        wanted.map(|interval| interval.sample(topic)).collect()
    }
}

fn push(intervals: &mut VecDeque<Interval>, interval: Interval, len_max: usize) {
    if intervals.len() == len_max {
        intervals.pop_front();
    }
    intervals.push_back(interval);
}

impl Interval {
    /// The difference of two totals.
    fn since(&self, before: &Interval) -> Interval {
        let mut topics = HashMap::new();
        if self.node != before.node {
            let changes = self.topics.iter().map(|(id, total)| {
                (
                    *id,
                    total.since(before.topics.get(id).copied().unwrap_or_default()),
                )
            });
            topics.extend(changes.filter(|(_, it)| *it != Amounts::default()));
        }
        Interval {
            end: self.end,
            ms: self.ms - before.ms,
            cpu_seconds: self.cpu_seconds - before.cpu_seconds,
            node: self.node.since(before.node),
            topics,
            is_cut: false,
        }
    }

    fn busiest(&self) -> Interval {
        let mut topics = Vec::from_iter(self.topics.iter().map(|(id, it)| (*id, *it)));
        topics.sort_unstable_by_key(|(_, it)| Reverse(it.bytes_in + it.bytes_out));
        Interval {
            is_cut: topics.len() > TOPICS_MAX,
            topics: topics.into_iter().take(TOPICS_MAX).collect(),
            ..*self
        }
    }

    fn sample(&self, topic: Option<TopicId>) -> Sample {
        let rates = match topic.map(|id| self.topics.get(&id)) {
            None => Sample {
                cores: 1000.0 * self.cpu_seconds / self.ms.max(1) as f64,
                ..self.node.rates(self.ms)
            },
            Some(None) if self.is_cut => Sample {
                records_in: -1.0,
                bytes_in: -1.0,
                bytes_out: -1.0,
                ..Sample::default()
            },
            Some(amounts) => amounts.copied().unwrap_or_default().rates(self.ms),
        };
        Sample {
            time: self.end,
            ..rates
        }
    }
}

impl AddAssign<&Interval> for Interval {
    fn add_assign(&mut self, later: &Interval) {
        self.end = later.end;
        self.ms += later.ms;
        self.cpu_seconds += later.cpu_seconds;
        self.node += later.node;
        for (id, amounts) in &later.topics {
            *self.topics.entry(*id).or_default() += *amounts;
        }
    }
}

impl Amounts {
    /// A counter that has fallen has started again.
    fn since(self, before: Amounts) -> Amounts {
        let growth = |now: u64, before: u64| now.checked_sub(before).unwrap_or(now);
        Amounts {
            records_in: growth(self.records_in, before.records_in),
            bytes_in: growth(self.bytes_in, before.bytes_in),
            bytes_out: growth(self.bytes_out, before.bytes_out),
        }
    }

    fn rates(self, ms: i64) -> Sample {
        let rate = |amount: u64| 1000.0 * amount as f64 / ms.max(1) as f64;
        Sample {
            records_in: rate(self.records_in),
            bytes_in: rate(self.bytes_in),
            bytes_out: rate(self.bytes_out),
            ..Sample::default()
        }
    }
}

impl AddAssign for Amounts {
    fn add_assign(&mut self, other: Amounts) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn topic(number: u64) -> TopicId {
        TopicId(Uuid::from_u128(number.into()))
    }

    /// Topic `n` has got `n` records of a byte in each second.
    fn after(seconds: i64, topics: u64) -> TrafficHistory {
        let mut history = TrafficHistory::default();
        for second in 0..=seconds {
            let amounts = |rate: u64| Amounts {
                records_in: rate * second as u64,
                bytes_in: rate * second as u64,
                bytes_out: 0,
            };
            history.add(TrafficReading {
                time: Timestamp(1000 * second),
                uptime: Uptime(1000 * second),
                cpu_seconds: second as f64 / 2.0,
                node: amounts((1..=topics).sum()),
                topics: (1..=topics).map(|n| (topic(n), amounts(n))).collect(),
            });
        }
        history
    }

    #[test]
    fn it_keeps_five_minutes_by_the_second_and_an_hour_by_ten() {
        let (history, now) = (after(4000, 2), Timestamp(4_000_000));
        for (seconds, len, step) in [(300, 300, 1000), (60, 61, 1000), (9999, 360, 10_000)] {
            let samples = history.samples(None, seconds, now);
            assert_eq!(
                (samples.len(), samples[1].time - samples[0].time),
                (len, step)
            );
            assert!(
                samples
                    .iter()
                    .all(|it| it.records_in == 3.0 && it.cores == 0.5)
            );
        }
        assert_eq!(history.samples(Some(topic(2)), 3600, now)[0].bytes_in, 2.0);
        assert_eq!(history.samples(Some(topic(3)), 3600, now)[0].bytes_in, 0.0);
    }

    #[test]
    fn a_quiet_topic_among_many_has_a_current_rate_but_no_history() {
        let (history, now) = (after(9, 60), Timestamp(9000));
        assert_eq!(history.current(topic(1)).records_in, 1.0);
        assert_eq!(history.samples(Some(topic(1)), 60, now)[0].records_in, -1.0);
        assert_eq!(
            history.samples(Some(topic(60)), 60, now)[0].records_in,
            60.0
        );
    }
}
