//! The rules for committed offsets that are missing or point outside their logs, so that the lag says little.

use super::rules::{first_lines, name};
use super::{Cause, Diagnosis, Evidence};
use klamm_client::PartitionLag;
use klamm_model::{Collect, ErrorCode, Offset, plural};

impl Evidence<'_> {
    pub(super) fn deleted_topic(&self) -> Option<Diagnosis> {
        let deleted = self.partitions.iter().filter_map(|it| {
            let code = it.end.as_ref().err()?.code()?;
            (code == ErrorCode::UnknownTopicOrPartition).then_some(&it.topic)
        });
        let deleted = deleted.collect_set();
        let lines = deleted.iter().map(|it| format!("{it} has been deleted."));
        (!deleted.is_empty()).then(|| Diagnosis {
            cause: Cause::DeletedTopic,
            summary: "The group has partitions that no longer exist.".into(),
            evidence: first_lines(lines.collect()),
            remedy: Some("Create the topic again, or unsubscribe the members from it."),
        })
    }

    pub(super) fn no_commits(&self) -> Option<Diagnosis> {
        let has_none = self.partitions.iter().all(|it| it.committed.is_none());
        has_none.then(|| Diagnosis {
            cause: Cause::NoCommits,
            summary: "The group has no committed offsets, so its lag is unknown.".into(),
            evidence: Vec::new(),
            remedy: None,
        })
    }

    /// A member that is stuck at a partition's first record looks like one that has started at its end.
    pub(super) fn missing_commits(&self) -> Option<Diagnosis> {
        let uncommitted = self.partitions.iter().filter(|it| it.committed.is_none());
        let with_records = uncommitted.filter(|it| self.has_records(it) == Some(true));
        let lines = Vec::from_iter(
            with_records.map(|it| format!("{} has records, but no committed offset.", name(it))),
        );
        (!lines.is_empty()).then(|| Diagnosis {
            cause: Cause::NoCommits,
            summary: format!(
                "The lag is unknown in {}. The group is keeping up in the others.",
                plural(lines.len(), "partition")
            ),
            evidence: first_lines(lines),
            remedy: Some(
                "That is normal if its members started at the end. Otherwise check their logs.",
            ),
        })
    }

    pub(super) fn offset_out_of_range(&self) -> Option<Diagnosis> {
        let lines = Vec::from_iter(self.partitions.iter().filter_map(|it| {
            let (committed, end) = (it.committed?, *it.end.as_ref().ok()?);
            let fact = match self.start(it) {
                _ if committed > end => format!("ends at {end}"),
                Some(start) if committed < start => {
                    format!("the records before {start} have been deleted")
                }
                _ => return None,
            };
            Some(format!(
                "{} is committed at offset {committed}, but {fact}.",
                name(it)
            ))
        }));
        (!lines.is_empty()).then(|| Diagnosis {
            cause: Cause::OffsetOutOfRange,
            summary: format!(
                "The committed offset is outside the log in {}.",
                plural(lines.len(), "partition")
            ),
            evidence: first_lines(lines),
            remedy: Some(
                "Its consumers continue where auto.offset.reset says. `klamm group reset` lets \
                 you choose.",
            ),
        })
    }

    pub(super) fn has_records(&self, partition: &PartitionLag) -> Option<bool> {
        Some(self.start(partition)? < *partition.end.as_ref().ok()?)
    }

    fn start(&self, of: &PartitionLag) -> Option<Offset> {
        self.starts.get(&(of.topic.clone(), of.partition)).copied()
    }
}
