//! What a round has found. The fields' names are those of `--output json`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use klamm_client::{GroupMember, TopicPartition};
use klamm_model::{Collect, Offset, plural};
use serde::Serialize;

use crate::groups::queues::QueueCopy;

/// The state of everything that is selected.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The sum of the topics' lags.
    pub lag: i64,
    /// The size of the batches that this process has copied.
    pub copied_bytes: u64,
    /// Sorted by name.
    pub topics: Vec<TopicReport>,
    /// The source's groups that have members or offsets in the mirror topics, sorted by name.
    pub groups: Vec<GroupReport>,
    /// What keeps something from being copied. Each prevents the cut-over.
    pub problems: Vec<String>,
    /// What was left out, and doesn't prevent the cut-over.
    pub notes: Vec<String>,
    /// The problems that name a partition whose source was written to after its cut-over.
    #[serde(skip)]
    pub late_writes: Vec<String>,
}

/// A selected topic.
#[derive(Clone, Debug, Serialize)]
pub struct TopicReport {
    /// Its name in both clusters.
    pub name: Arc<str>,
    /// How far it has got.
    pub state: TopicState,
    /// The sum of the partitions' lags.
    pub lag: i64,
    /// The source's partitions, unless it is cut over or has failed. If one is missing, a problem says why.
    pub partitions: Vec<PartitionReport>,
}

/// How far a topic has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum TopicState {
    /// The target has no mirror of it yet, or one with too few partitions.
    New,
    /// The target has a read-only copy.
    Mirror,
    /// The copy is an ordinary topic now.
    CutOver,
    /// A problem says why it can't be mirrored.
    Failed,
}

/// A partition of a selected topic.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PartitionReport {
    /// Its number.
    pub partition: i32,
    /// The source's first offset.
    pub source_start: Offset,
    /// The source's last stable offset. Below its end a transaction is open, and the mirror waits there.
    pub source_stable_end: Offset,
    /// The source's high watermark.
    pub source_end: Offset,
    /// The target's first offset.
    pub target_start: Offset,
    /// The target's high watermark.
    pub target_end: Offset,
    /// The number of the source's offsets that the target lacks.
    pub lag: i64,
    /// Whether the target has no mirror of it yet. The target's offsets are then 0.
    #[serde(skip)]
    pub(crate) is_new: bool,
}

/// A consumer group or a share group, as far as it concerns the mirror topics.
#[derive(Clone, Debug, Default, Serialize)]
pub struct GroupReport {
    /// Its id in both clusters.
    pub name: String,
    /// Whether it has members at the source that read mirror topics.
    pub is_active_at_source: bool,
    /// These members, if the source describes them.
    pub members: Vec<Member>,
    /// Whether an open transaction at the source has offsets of the group.
    pub has_pending_offsets: bool,
    /// Whether it has had members at the target. The mirror then changes none of its offsets there.
    pub has_moved: bool,
    /// The number of partitions in which the target has a lower offset than the source, or none.
    pub partitions_behind: usize,
    /// The number of partitions in which the target has a higher offset than the source, or the only one.
    pub partitions_ahead: usize,
    /// The number of partitions in which the mirror leaves an offset that differs from the source's: somebody has
    /// committed it at the target, or the group has moved.
    pub partitions_kept: usize,
    #[serde(skip)]
    pub(crate) has_offsets_to_copy: bool,
    /// `None` unless it is a share group.
    #[serde(skip)]
    pub(crate) queue: Option<QueueCopy>,
    #[serde(skip)]
    pub(crate) source_offsets: BTreeMap<TopicPartition, Offset>,
}

impl GroupReport {
    /// How the target's offsets differ from the source's, such as "behind in 2 partitions". Empty if they don't.
    pub fn difference(&self) -> String {
        if self.queue.is_some() && self.has_offsets_to_copy && self.partitions_kept == 0 {
            return "copied at the cut-over".into();
        }
        let counts = [
            ("ahead", self.partitions_ahead),
            ("behind", self.partitions_behind),
        ];
        let parts = counts.into_iter().filter(|(_, count)| *count > 0);
        let parts = parts.map(|(word, count)| format!("{word} in {}", plural(count, "partition")));
        Vec::from_iter(parts).join(" and ")
    }
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Member {
    /// Its `client.id`.
    pub client_id: String,
    /// Where it connects from.
    pub host: String,
}

impl Member {
    pub(crate) fn sorted(members: Vec<GroupMember>) -> Vec<Member> {
        let mut members = Vec::from_iter(members.into_iter().map(|member| Member {
            client_id: member.client_id,
            host: member.host.trim_start_matches('/').to_owned(),
        }));
        members.sort();
        members
    }
}

impl Report {
    /// Whether there are topics, and all of them are cut over.
    pub fn is_cut_over(&self) -> bool {
        let is_cut_over = |topic: &TopicReport| topic.state == TopicState::CutOver;
        !self.topics.is_empty() && self.topics.iter().all(is_cut_over)
    }

    pub(crate) fn has_cut_over_topics(&self) -> bool {
        self.topics.iter().any(|it| it.state == TopicState::CutOver)
    }

    pub(crate) fn problem(&mut self, subject: impl Display, reason: impl Display) {
        self.problems.push(format!("{subject}: {reason}"));
    }

    pub(crate) fn note(&mut self, subject: impl Display, text: impl Display) {
        self.notes.push(format!("{subject}: {text}"));
    }

    /// The partitions that both sides have.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &PartitionReport)> {
        self.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter().filter(|it| !it.is_new);
            partitions.map(|it| ((topic.name.clone(), it.partition), it))
        })
    }

    pub(crate) fn target_ends(&self) -> BTreeMap<TopicPartition, Offset> {
        let ends = self.partitions().map(|(key, it)| (key, it.target_end));
        ends.collect_map()
    }
}
