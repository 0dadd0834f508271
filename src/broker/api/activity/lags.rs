//! [`LagHistory`]: an hour of the groups that lag most, and the last sample of all. It reads no records: the age of a lag
//! follows from when the end of the partition passed the committed offset.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use klamm_model::{Offset, Timestamp, Uptime};
use klamm_protocol::describe_group_history::{LagSample, LaggingPartition};

const GROUPS_MAX: usize = 200;
const SAMPLES_MAX: usize = 720;
/// The earlier ends that are remembered of a partition.
const ENDS_MAX: usize = 32;

/// A group at one moment.
pub struct GroupReading {
    /// Its id.
    pub group: Arc<str>,
    /// Changes whenever its members do.
    pub membership: u64,
    /// Whether it is between two stable states.
    pub is_rebalancing: bool,
    /// Those in which it has committed, topic by topic. `None` if the end of one isn't known.
    pub partitions: Option<Vec<PartitionReading>>,
}

/// A group's place in a partition.
pub struct PartitionReading {
    /// The topic's name and the partition's number.
    pub partition: (Arc<str>, i32),
    /// What it has committed.
    pub committed: Offset,
    /// The high watermark.
    pub end: Offset,
}

/// A group's lag over all its topics.
pub(super) struct GroupTotal {
    pub group: Arc<str>,
    pub topics: Box<[Arc<str>]>,
    pub lag: u64,
}

/// It is told the time.
#[derive(Default)]
pub struct LagHistory {
    tracked: HashMap<Arc<str>, Tracked>,
    totals: Arc<[GroupTotal]>,
}

#[derive(Default)]
struct Tracked {
    /// The time and the membership of the previous reading.
    previous: Option<(Uptime, u64)>,
    samples: VecDeque<LagSample>,
    partitions: BTreeMap<(Arc<str>, i32), Progress>,
}

struct Progress {
    committed: Offset,
    end: Offset,
    /// Offsets per second since the previous reading.
    produced: f64,
    /// Since when the committed offset has been the same, and behind the end.
    stalled_since: Option<Uptime>,
    /// The ends beyond the committed offset, and when each was first seen.
    ends: VecDeque<(Offset, Uptime)>,
}

impl LagHistory {
    /// `groups` are all that this node coordinates.
    pub fn add(&mut self, mut groups: Vec<GroupReading>, time: Timestamp, now: Uptime) {
        self.totals = groups.iter().filter_map(GroupReading::total).collect();
        groups.sort_by_cached_key(|it| Reverse((it.lag(), self.tracked.contains_key(&it.group))));
        groups.truncate(GROUPS_MAX);
        let mut before = std::mem::take(&mut self.tracked);
        for reading in groups {
            let (name, mut tracked) = (
                reading.group.clone(),
                before.remove(&reading.group).unwrap_or_default(),
            );
            tracked.add(reading, time, now);
            self.tracked.insert(name, tracked);
        }
    }

    /// The totals from the last sample. A group whose lag was unknown has none.
    pub(super) fn totals(&self) -> Arc<[GroupTotal]> {
        self.totals.clone()
    }

    /// The topics that its samples are about.
    pub(super) fn topics(&self, group: &str) -> impl Iterator<Item = &str> + use<'_> {
        let partitions = self
            .tracked
            .get(group)
            .into_iter()
            .flat_map(|it| it.partitions.keys());
        partitions.map(|(topic, _)| &**topic)
    }

    pub(super) fn samples(&self, group: &str, since: Timestamp) -> Vec<LagSample> {
        let samples = self
            .tracked
            .get(group)
            .into_iter()
            .flat_map(|it| &it.samples);
        samples.filter(|it| it.time >= since).cloned().collect()
    }

    pub(super) fn lagging(&self, group: &str) -> Vec<LaggingPartition> {
        let Some((tracked, (now, _))) = self
            .tracked
            .get(group)
            .and_then(|it| Some((it, it.previous?)))
        else {
            return Vec::new();
        };
        let lagging = tracked
            .partitions
            .iter()
            .filter_map(|((topic, partition), progress)| {
                Some(LaggingPartition {
                    topic: topic.to_string(),
                    partition: *partition,
                    stalled_ms: (now - progress.stalled_since?) as u64,
                    produced: progress.produced,
                })
            });
        lagging.collect()
    }
}

impl GroupReading {
    fn total(&self) -> Option<GroupTotal> {
        let partitions = self.partitions.as_ref().filter(|it| !it.is_empty())?;
        let by_topic = partitions.chunk_by(|a, b| a.partition.0 == b.partition.0);
        Some(GroupTotal {
            group: self.group.clone(),
            topics: by_topic.map(|it| it[0].partition.0.clone()).collect(),
            lag: self.lag(),
        })
    }

    fn lag(&self) -> u64 {
        let lags = self
            .partitions
            .iter()
            .flatten()
            .map(|it| distance(it.committed, it.end));
        lags.fold(0, u64::saturating_add)
    }
}

fn distance(from: Offset, to: Offset) -> u64 {
    to.0.saturating_sub(from.0).max(0) as u64
}

impl Tracked {
    fn add(&mut self, reading: GroupReading, time: Timestamp, now: Uptime) {
        let lag = reading.lag();
        let Some(partitions) = reading.partitions.filter(|it| !it.is_empty()) else {
            return;
        };
        let previous = self.previous.replace((now, reading.membership));
        let seconds = previous.map_or(f64::INFINITY, |(then, _)| {
            (now - then).max(1) as f64 / 1000.0
        });
        let mut sample = LagSample {
            time,
            lag,
            has_rebalanced: reading.is_rebalancing
                || previous.is_some_and(|it| it.1 != reading.membership),
            ..LagSample::default()
        };
        let mut before = std::mem::take(&mut self.partitions);
        for PartitionReading {
            partition,
            committed,
            end,
        } in partitions
        {
            let mut progress = before
                .remove(&partition)
                .unwrap_or_else(|| Progress::at(committed, end));
            progress.produced = distance(progress.end, end) as f64 / seconds;
            sample.produced += progress.produced;
            sample.consumed += distance(progress.committed, committed) as f64 / seconds;
            sample.behind_ms = sample.behind_ms.max(progress.advance(committed, end, now));
            self.partitions.insert(partition, progress);
        }
        // The first reading has no rates.
        if previous.is_some() {
            self.samples.retain(|it| it.time < time);
            if self.samples.len() == SAMPLES_MAX {
                self.samples.pop_front();
            }
            self.samples.push_back(sample);
        }
    }
}

impl Progress {
    fn at(committed: Offset, end: Offset) -> Progress {
        Progress {
            committed,
            end,
            produced: 0.0,
            stalled_since: None,
            ends: VecDeque::new(),
        }
    }

    /// Returns for how many milliseconds the record at the committed offset is known to have been there.
    fn advance(&mut self, committed: Offset, end: Offset, now: Uptime) -> u64 {
        let since = self.stalled_since.filter(|_| committed == self.committed);
        self.stalled_since = (committed < end).then(|| since.unwrap_or(now));
        (self.committed, self.end) = (committed, end);
        if self.ends.back().is_none_or(|(last, _)| *last < end) {
            self.ends.push_back((end, now));
        }
        self.ends
            .retain(|(seen, _)| committed < *seen && *seen <= end);
        if self.ends.len() > ENDS_MAX {
            self.ends = self.ends.iter().copied().step_by(2).collect();
        }
        self.ends
            .front()
            .map_or(0, |(_, seen)| (now - *seen) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(group: &str, committed: i64, end: i64) -> GroupReading {
        GroupReading {
            group: group.into(),
            membership: 1,
            is_rebalancing: false,
            partitions: Some(vec![PartitionReading {
                partition: ("t".into(), 0),
                committed: Offset(committed),
                end: Offset(end),
            }]),
        }
    }

    fn add(history: &mut LagHistory, second: i64, groups: Vec<GroupReading>) {
        history.add(groups, Timestamp(1000 * second), Uptime(1000 * second));
    }

    #[test]
    fn a_stalled_group_falls_behind_in_time_and_recovers() {
        let mut history = LagHistory::default();
        for second in (0..=1000).step_by(5) {
            add(
                &mut history,
                second,
                vec![reading("g", (10 * second).min(100), 10 * second)],
            );
        }
        let last = |history: &LagHistory| history.samples("g", Timestamp(0)).pop().unwrap();
        let stalled = last(&history);
        assert_eq!((stalled.lag, stalled.behind_ms), (9900, 985_000));
        assert_eq!((stalled.produced, stalled.consumed), (10.0, 0.0));
        assert_eq!(history.lagging("g")[0].stalled_ms, 985_000);
        assert!(
            history.tracked["g"]
                .partitions
                .values()
                .all(|it| it.ends.len() <= ENDS_MAX)
        );

        add(
            &mut history,
            1005,
            vec![GroupReading {
                membership: 2,
                ..reading("g", 10_050, 10_050)
            }],
        );
        let recovered = last(&history);
        assert_eq!(
            (recovered.lag, recovered.behind_ms, recovered.has_rebalanced),
            (0, 0, true)
        );
        assert_eq!(history.lagging("g"), []);
    }

    #[test]
    fn only_the_groups_that_lag_most_are_kept() {
        let mut history = LagHistory::default();
        for second in [0, 5] {
            add(
                &mut history,
                second,
                (0..300).map(|n| reading(&n.to_string(), 0, n)).collect(),
            );
        }
        let samples = |group| history.samples(group, Timestamp(0)).len();
        assert_eq!((samples("99"), samples("100"), samples("299")), (0, 1, 1));
    }
}
