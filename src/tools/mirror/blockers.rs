//! Decides from the reports of successive rounds what keeps the cut-over from being safe.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::ops::Range;
use std::time::Duration;

use klamm_client::TopicPartition;
use klamm_model::{Offset, SCHEMAS_TOPIC};
use serde::Serialize;
use tokio::time::Instant;

use crate::{GroupReport, PartitionReport, Report, Selection, TopicReport, TopicState};

/// How many members of a group are named.
const MEMBERS_NAMED_MAX: usize = 5;

/// A reason not to switch yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Blocker {
    /// For programs.
    pub kind: BlockerKind,
    /// For people. It names the topic or the group.
    pub message: String,
}

/// The kinds of reasons, the most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockerKind {
    /// Source and target have different records.
    Difference,
    /// Something can't be copied.
    Problem,
    /// A producer has written to the source lately.
    Writes,
    /// A transaction is open at the source.
    OpenTransaction,
    /// A group has members at the source, or has committed there lately.
    Reads,
    /// A group's offsets at the target differ from the source's, and the mirror may not change them.
    GroupOffsets,
    /// The mirror hasn't finished copying, verifying or watching. This ends by itself.
    Pending,
}

impl BlockerKind {
    pub(crate) fn with(self, message: String) -> Blocker {
        Blocker {
            kind: self,
            message,
        }
    }
}

/// A value at the source, and since when it has been the same.
struct Watched<T> {
    value: T,
    since: Instant,
    has_changed: bool,
}

/// Whether a value has been the same for the quiet time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Activity {
    Quiet,
    /// It hasn't changed, but wasn't watched for long enough.
    Unknown,
    Changed,
}

struct Values<K, T>(HashMap<K, Watched<T>>);

impl<K: Hash + Eq, T: PartialEq + Clone> Values<K, T> {
    /// `value` was read at some time during `round`. Only the time between two rounds is known to be quiet.
    fn see(&mut self, key: K, value: &T, round: &Range<Instant>, quiet: Duration) -> Activity {
        let watched = |has_changed| Watched {
            value: value.clone(),
            since: round.end,
            has_changed,
        };
        let known = self.0.entry(key).or_insert_with(|| watched(false));
        if known.value != *value {
            *known = watched(true);
        }
        match (round.start >= known.since + quiet, known.has_changed) {
            (true, _) => Activity::Quiet,
            (false, false) => Activity::Unknown,
            (false, true) => Activity::Changed,
        }
    }
}

/// Watches the source's ends and committed offsets.
pub struct Watch {
    quiet: Duration,
    kept_groups: Selection,
    ends: Values<TopicPartition, Offset>,
    commits: Values<String, BTreeMap<TopicPartition, Offset>>,
}

impl Watch {
    /// The source counts as unused when nothing has changed there for the time `quiet`. The `kept_groups` may have their
    /// own offsets at the target.
    pub fn new(quiet: Duration, kept_groups: Selection) -> Watch {
        Watch {
            quiet,
            kept_groups,
            ends: Values(HashMap::new()),
            commits: Values(HashMap::new()),
        }
    }

    /// Takes the report of the next round, which ran during this time.
    pub fn blockers(&mut self, report: &Report, round: Range<Instant>) -> Vec<Blocker> {
        let problems = report
            .problems
            .iter()
            .map(|it| match report.late_writes.contains(it) {
                true => BlockerKind::Difference.with(it.clone()),
                false => BlockerKind::Problem.with(it.clone()),
            });
        let mut blockers = Vec::from_iter(problems);
        let (quiet, mut is_unknown) = (self.quiet, false);
        for topic in &report.topics {
            let activity = topic.partitions.iter().map(|it| {
                let key = (topic.name.clone(), it.partition);
                self.ends.see(key, &it.source_end, &round, quiet)
            });
            let activity = activity.max().unwrap_or(Activity::Quiet);
            is_unknown |= activity == Activity::Unknown;
            blockers.extend(topic_blocker(topic, activity, quiet));
        }
        for group in &report.groups {
            let activity =
                (self.commits).see(group.name.clone(), &group.source_offsets, &round, quiet);
            is_unknown |= activity == Activity::Unknown;
            blockers.extend(group_blocker(group, &self.kept_groups, activity, quiet));
        }
        if is_unknown {
            blockers.push(BlockerKind::Pending.with("watching whether the source is used".into()));
        }
        blockers
    }
}

fn topic_blocker(topic: &TopicReport, activity: Activity, quiet: Duration) -> Option<Blocker> {
    let name = &topic.name;
    let open = (topic.partitions.iter()).find(|it| it.source_stable_end < it.source_end);
    let is_behind = |it: &PartitionReport| {
        it.target_end != it.source_end
            || it.target_start < it.source_start && &**name != SCHEMAS_TOPIC
    };
    Some(if activity == Activity::Changed {
        BlockerKind::Writes.with(format!(
            "topic {name}: written to at the source within the last {quiet:?}"
        ))
    } else if let Some(open) = open {
        BlockerKind::OpenTransaction.with(format!(
            "topic {name}: a transaction is open at the source, from offset {} of partition {}",
            open.source_stable_end, open.partition
        ))
    } else if topic.state == TopicState::New || topic.partitions.iter().any(is_behind) {
        BlockerKind::Pending.with(format!("topic {name}: still being copied"))
    } else {
        return None;
    })
}

fn group_blocker(
    group: &GroupReport,
    kept_groups: &Selection,
    activity: Activity,
    quiet: Duration,
) -> Option<Blocker> {
    let (kind, text) = if group.is_active_at_source {
        let named = group.members.iter().take(MEMBERS_NAMED_MAX);
        let named = named.map(|it| format!(", {} at {}", it.client_id, it.host));
        let more = group.members.len().checked_sub(MEMBERS_NAMED_MAX + 1);
        let more = more.map(|count| format!(" and {} more", count + 1));
        let members = String::from_iter(named.chain(more)).replacen(',', ":", 1);
        (BlockerKind::Reads, format!("reads at the source{members}"))
    } else if group.has_pending_offsets {
        let text = "an open transaction at the source has offsets of it";
        (BlockerKind::OpenTransaction, text.to_owned())
    } else if activity == Activity::Changed {
        (
            BlockerKind::Reads,
            format!("has committed at the source within the last {quiet:?}"),
        )
    } else if group.partitions_kept > 0 && !kept_groups.has(&group.name) {
        let text = format!(
            "has its own offsets at the target, and is {}. \
             Delete it there to get the source's offsets, or name it in --keep-offsets",
            group.difference()
        );
        (BlockerKind::GroupOffsets, text)
    } else if group.queue.as_ref().is_some_and(|it| it.unstarted > 0)
        && !kept_groups.has(&group.name)
    {
        let text = "could skip records, since some of its partitions have no start offset. \
                    Reset it at the source, set its share.auto.offset.reset to earliest, or name it in --keep-offsets";
        (BlockerKind::GroupOffsets, text.to_owned())
    } else if group.has_offsets_to_copy && group.has_moved {
        let text = "lacks offsets at the target, which can't be copied while it has members there";
        (BlockerKind::GroupOffsets, text.to_owned())
    } else if group.has_offsets_to_copy && group.queue.is_none() {
        (BlockerKind::Pending, "still being copied".to_owned())
    } else {
        return None;
    };
    Some(kind.with(format!("group {}: {text}", group.name)))
}

#[cfg(test)]
mod tests {
    use super::BlockerKind::*;
    use super::*;

    fn report(
        source_end: i64,
        change: impl FnOnce(&mut PartitionReport, &mut GroupReport),
    ) -> Report {
        let mut group = GroupReport::default();
        let mut partition = PartitionReport {
            source_stable_end: Offset(source_end),
            source_end: Offset(source_end),
            target_end: Offset(source_end),
            ..PartitionReport::default()
        };
        change(&mut partition, &mut group);
        let topic = TopicReport {
            name: "orders".into(),
            state: TopicState::Mirror,
            lag: 0,
            partitions: vec![partition],
        };
        Report {
            topics: vec![topic],
            groups: vec![group],
            ..Report::default()
        }
    }

    fn committed(offset: i64) -> BTreeMap<TopicPartition, Offset> {
        [(("orders".into(), 0), Offset(offset))].into()
    }

    /// A watch with a quiet time of 10 s. It takes the first and the last second of a round.
    fn watch() -> impl FnMut(u64, u64, Report) -> Vec<BlockerKind> {
        let kept = Selection::new(&[], &[]).unwrap();
        let (mut watch, zero) = (Watch::new(Duration::from_secs(10), kept), Instant::now());
        move |from, to, report| {
            let round = zero + Duration::from_secs(from)..zero + Duration::from_secs(to);
            let blockers = watch.blockers(&report, round).into_iter();
            blockers.map(|it| it.kind).collect()
        }
    }

    #[test]
    fn the_source_must_be_seen_unchanged_for_the_quiet_time() {
        let mut round = watch();
        assert_eq!(round(0, 5, report(1, |_, _| {})), [Pending]);
        assert_eq!(round(14, 30, report(1, |_, _| {})), [Pending]);
        assert_eq!(round(30, 31, report(1, |_, _| {})), []);
        assert_eq!(round(50, 51, report(2, |_, _| {})), [Writes]);
        assert_eq!(round(60, 62, report(2, |_, _| {})), [Writes]);
        assert_eq!(round(62, 63, report(2, |_, _| {})), []);
    }

    #[test]
    fn each_use_of_the_source_and_each_difference_blocks() {
        type Change = fn(&mut PartitionReport, &mut GroupReport);
        let cases: [(Change, &[BlockerKind]); 9] = [
            (|it, _| it.source_stable_end = Offset(3), &[OpenTransaction]),
            (|it, _| it.target_end = Offset(3), &[Pending]),
            (|it, _| it.source_start = Offset(3), &[Pending]),
            (|_, it| it.is_active_at_source = true, &[Reads]),
            (|_, it| it.source_offsets = committed(3), &[Reads]),
            (|_, it| it.has_pending_offsets = true, &[OpenTransaction]),
            (|_, it| it.partitions_kept = 1, &[GroupOffsets]),
            (|_, it| it.has_offsets_to_copy = true, &[Pending]),
            (
                |_, it| (it.has_moved, it.has_offsets_to_copy) = (true, true),
                &[GroupOffsets],
            ),
        ];
        for (index, (change, expected)) in cases.into_iter().enumerate() {
            let mut round = watch();
            round(0, 0, report(5, |_, _| {}));
            assert_eq!(round(20, 20, report(5, change)), expected, "case {index}");
        }
    }
}
