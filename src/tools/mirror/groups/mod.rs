//! Copies the committed offsets of consumer groups.
//!
//! A copy is committed with the leader epoch `MIRRORED`, and the target's coordinator lets it replace only another copy.
//! So any mirror can tell which offsets are the target's own, and none can overwrite them.

mod observe;
pub mod queues;
mod requests;

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_client::TopicPartition;
use klamm_model::{ErrorCode, Offset, plural};
use tokio::time::Instant;

use crate::cluster::{Cluster, concurrently};
use crate::{Error, GroupReport, Report};
pub use observe::observe;

/// Unchanged copies are committed again this often, since the target deletes an offset some time after its last commit.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// A committed offset. Its leader epoch is left out, since the target has other epochs.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Committed {
    offset: Offset,
    metadata: String,
    /// Whether a mirror has committed it.
    is_copy: bool,
}

/// Committing this deletes a copy.
static DELETION: Committed = Committed {
    offset: Offset::NONE,
    metadata: String::new(),
    is_copy: true,
};

type Offsets = BTreeMap<TopicPartition, Committed>;
/// Where each mirrored partition ends: at the target, unless the source is named.
type Ends = BTreeMap<TopicPartition, Offset>;

/// Which copies are committed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Changed,
    All,
}

/// A group in both clusters. Its offsets are those in the mirror topics.
pub struct Group {
    report: GroupReport,
    is_at_source: bool,
    /// Copies of the source's offsets, but none beyond the target's end.
    wanted: Offsets,
    at_target: Offsets,
}

impl Group {
    /// The target's offsets that the mirror leaves as they are.
    fn kept(&self) -> impl Iterator<Item = (&TopicPartition, &Committed)> {
        // Consumers that assign their partitions themselves move without membership, and still need the other copies.
        let is_used = self.at_target.values().any(|it| !it.is_copy);
        self.at_target.iter().filter(move |(partition, there)| {
            let is_deleted_at_source = !self.wanted.contains_key(*partition);
            self.report.has_moved || !there.is_copy || is_used && is_deleted_at_source
        })
    }

    /// What to commit at the target.
    fn changes(&self, scope: Scope) -> Offsets {
        let mut changes = self.wanted.clone();
        for (partition, there) in &self.at_target {
            let change = changes.entry(partition.clone()).or_insert(DELETION.clone());
            if change == there && scope == Scope::Changed {
                changes.remove(partition);
            }
        }
        for (partition, _) in self.kept() {
            changes.remove(partition);
        }
        changes
    }

    async fn sync(&mut self, target: &Cluster, scope: Scope) -> Result<(), Error> {
        let changes = self.changes(scope);
        match requests::commit(target, &self.report.name, &changes).await {
            Ok(()) => {
                self.at_target.extend(changes);
                self.at_target.retain(|_, it| *it != DELETION);
            }
            Err(error) => match error.code() {
                // It has members there.
                Some(ErrorCode::UnknownMemberId) => self.report.has_moved = true,
                // Somebody else has just committed. The next round shows what.
                Some(ErrorCode::UnexpectedOffset) => {}
                _ => return Err(error),
            },
        }
        Ok(())
    }

    /// Counts the partitions in which the two sides differ.
    fn compare(&self) -> GroupReport {
        let (mut report, at_source) = (self.report.clone(), &self.report.source_offsets);
        for (partition, offset) in at_source {
            let there = self.at_target.get(partition).map(|it| it.offset);
            report.partitions_behind += usize::from(there < Some(*offset));
            report.partitions_ahead += usize::from(there > Some(*offset));
        }
        for (partition, there) in self.kept() {
            let offset = at_source.get(partition);
            report.partitions_ahead += usize::from(offset.is_none());
            report.partitions_kept += usize::from(offset != Some(&there.offset));
        }
        report.has_offsets_to_copy = !self.changes(Scope::Changed).is_empty();
        report
    }
}

/// Adds the groups that the source has to the report.
pub fn report(groups: &[Group], report: &mut Report) {
    for group in groups {
        if !group.is_at_source && group.wanted.is_empty() {
            continue;
        }
        let found = group.compare();
        if found.partitions_kept > 0 {
            let partitions = plural(found.partitions_kept, "partition");
            let text = format_args!("the mirror leaves its offsets at the target in {partitions}");
            report.note(format_args!("group {}", found.name), text);
        }
        for text in found.queue.iter().flat_map(queues::QueueCopy::notes) {
            report.note(format_args!("group {}", found.name), text);
        }
        report.groups.push(found);
    }
}

/// Commits the copies, and remembers when it last committed all of them.
#[derive(Default)]
pub struct OffsetSync {
    renewed: Option<Instant>,
}

impl OffsetSync {
    pub async fn run(&mut self, target: &Cluster, groups: &mut [Group], report: &mut Report) {
        let scope = self.scope();
        let consumers = groups.iter_mut().filter(|it| it.report.queue.is_none());
        let each = consumers.map(|group| async move {
            let error = group.sync(target, scope).await.err()?;
            Some((&group.report.name, error))
        });
        for (name, error) in concurrently(each).await.into_iter().flatten() {
            report.problem(format_args!("group {name}"), error);
        }
        if scope == Scope::All && report.problems.is_empty() {
            self.renewed = Some(Instant::now());
        }
    }

    fn scope(&self) -> Scope {
        match self.renewed {
            Some(at) if at.elapsed() < RENEWAL_INTERVAL => Scope::Changed,
            _ => Scope::All,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A word for each partition: `5` is a copy, `5!` was committed at the target, and `_` is no offset.
    fn offsets(text: &str) -> Offsets {
        let words = (0..).zip(text.split_whitespace());
        let offsets = words.filter_map(|(partition, word)| {
            let committed = Committed {
                offset: Offset(word.trim_end_matches('!').parse().ok()?),
                metadata: String::new(),
                is_copy: !word.ends_with('!'),
            };
            Some((("orders".into(), partition), committed))
        });
        offsets.collect()
    }

    fn group(at_source: &str, at_target: &str, has_moved: bool) -> Group {
        let source_offsets = offsets(at_source).into_iter();
        Group {
            report: GroupReport {
                has_moved,
                source_offsets: source_offsets.map(|(key, it)| (key, it.offset)).collect(),
                ..GroupReport::default()
            },
            is_at_source: true,
            wanted: offsets(at_source),
            at_target: offsets(at_target),
        }
    }

    #[test]
    fn only_copies_are_changed_and_the_rest_is_counted() {
        for (at_source, at_target, has_moved, changes, kept) in [
            ("9 9 9 9", "_ 5 9 12", false, "9 9 _ 9", 0),
            ("9 9 9 9", "5 5! 9! 12!", false, "9", 2),
            ("9 9 9 9", "_ 5 9 12", true, "9", 2),
            ("9", "9 5", false, "_ -1", 0),
            ("9", "9! 5", false, "", 1),
            ("9", "9 5", true, "", 1),
        ] {
            let group = group(at_source, at_target, has_moved);
            let found = (
                group.changes(Scope::Changed),
                group.compare().partitions_kept,
            );
            assert_eq!(found, (offsets(changes), kept), "{at_source} / {at_target}");
        }
    }

    #[test]
    fn a_new_mirror_commits_unchanged_copies_again() {
        let scope = OffsetSync::default().scope();
        assert_eq!(group("9 9", "9 9!", false).changes(scope), offsets("9"));
    }
}
