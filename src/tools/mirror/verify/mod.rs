//! Reads a partition from both clusters, and compares its records.

mod comparison;
mod late_writes;

use std::collections::BTreeMap;
use std::ops::Range;

use klamm_client::TopicPartition;
use klamm_model::{Collect, Offset, TopicId};
use klamm_record::Batch;

use crate::cluster::{Bound, Cluster, concurrently};
use crate::log::{Cleanup, Log};
use crate::topics::{Mirrored, Survey};
use crate::{Error, Report};
use comparison::Comparison;
pub use late_writes::LateWrites;

/// How many offsets at the end of a log are compared to find out whether the source has replaced records. The end is
/// enough, since a truncation replaces everything after some offset.
const TAIL_OFFSETS: i64 = 1000;

/// How much of each partition is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Every record.
    All,
    /// The last records. Compacted topics are still compared as a whole, since any key may have missed its tombstone.
    Quick,
}

/// The comparison of one partition, which continues as the target grows.
pub struct Verification {
    depth: Depth,
    /// Where the compared stretches end. `None` before the first one.
    next: Option<Offset>,
    /// Up to where the logs are known to agree.
    verified_to: Option<Offset>,
    comparison: Comparison,
}

impl Verification {
    pub fn new(cleanup: Cleanup, depth: Depth) -> Verification {
        Verification {
            depth,
            next: None,
            verified_to: None,
            comparison: Comparison::new(cleanup),
        }
    }

    /// Compares the logs up to `end`, which the target has reached.
    pub async fn advance(&mut self, source: &Log, target: &Log, end: Offset) -> Result<(), Error> {
        // The target follows the source, so it is asked first.
        let target_start = target.offset(Bound::Start).await?;
        let start = source.offset(Bound::Start).await?;
        if target_start > start {
            return Err(Error::Diverged(format!(
                "the target begins at offset {target_start}, but the source at {start}"
            )));
        }
        let first = match (self.depth, source.cleanup) {
            (Depth::Quick, Cleanup::Delete) => end + -TAIL_OFFSETS,
            _ => start,
        };
        let next = self.next.insert(self.next.unwrap_or(first).max(start));
        compare(&mut self.comparison, source, target, next, end).await?;

        let (mut later, mut start) = (*next, start);
        while !self.comparison.is_settled() {
            let chunk = source.read(later).await?;
            self.comparison.add_later(&chunk.batches)?;
            start = start.max(chunk.log_start);
            if chunk.next >= chunk.stable_end {
                break;
            }
            later = advanced(source, later, chunk.next)?;
        }
        self.comparison.check_last_values(start)?;
        for log in [source, target] {
            let (side, mut from) = (log.cluster.side, start);
            while from < end && self.comparison.lacks_tombstones(side) {
                let chunk = log.read(from).await?;
                self.comparison.add_again(side, &chunk.batches)?;
                from = advanced(log, from, chunk.next)?;
            }
        }
        self.comparison.check_deletions()?;
        self.verified_to = Some(end);
        Ok(())
    }
}

/// Fails if the logs differ in the last of these offsets. Returns whether the target has the source's last record, which
/// compaction may have removed.
pub async fn check_tail(source: &Log, target: &Log, offsets: Range<Offset>) -> Result<bool, Error> {
    let mut next = offsets.start.max(offsets.end + -TAIL_OFFSETS);
    let mut comparison = Comparison::new(source.cleanup);
    compare(&mut comparison, source, target, &mut next, offsets.end).await?;
    Ok(!comparison.lacks_last_record)
}

/// Compares the logs from `next` to `end`, and moves `next` along.
async fn compare(
    comparison: &mut Comparison,
    source: &Log,
    target: &Log,
    next: &mut Offset,
    end: Offset,
) -> Result<(), Error> {
    let [mut source, mut target] = [source, target].map(|log| Cursor {
        log,
        batches: Vec::new(),
        read_to: *next,
    });
    while *next < end {
        tokio::try_join!(source.read_past(*next), target.read_past(*next))?;
        let to = end.min(source.read_to).min(target.read_to);
        comparison.add(*next..to, source.before(to), target.before(to))?;
        *next = to;
    }
    Ok(())
}

/// The batches of a log that are read, but not compared to their end.
struct Cursor<'a> {
    log: &'a Log,
    batches: Vec<Batch>,
    read_to: Offset,
}

impl Cursor<'_> {
    async fn read_past(&mut self, offset: Offset) -> Result<(), Error> {
        (self.batches).retain(|batch| batch.header().next_offset() > offset);
        if self.read_to <= offset {
            let chunk = self.log.read(offset).await?;
            self.read_to = advanced(self.log, offset, chunk.next)?;
            self.batches = chunk.batches;
        }
        Ok(())
    }

    fn before(&self, offset: Offset) -> &[Batch] {
        let is_before = |batch: &Batch| batch.header().base_offset < offset;
        &self.batches[..self.batches.partition_point(is_before)]
    }
}

/// Returns `next`, unless a read from `from` has made no progress.
fn advanced(log: &Log, from: Offset, next: Offset) -> Result<Offset, Error> {
    let side = log.cluster.side;
    let stuck = || Error::Failed(format!("the {side} returns nothing from offset {from} on"));
    (next > from).then_some(next).ok_or_else(stuck)
}

/// The verifications of all mirrored partitions.
pub struct Verifier {
    depth: Depth,
    /// Each with the topic's id at the target, and the policy under which it is compared.
    partitions: BTreeMap<TopicPartition, ((TopicId, Cleanup), Verification)>,
}

impl Verifier {
    pub fn new(depth: Depth) -> Verifier {
        let partitions = BTreeMap::new();
        Verifier { depth, partitions }
    }

    /// Starts anew where a topic was replaced at the target, or has another cleanup policy.
    pub fn update<'a>(&mut self, topics: impl Iterator<Item = &'a Mirrored>) {
        let mut before = std::mem::take(&mut self.partitions);
        for topic in topics {
            let basis = (topic.target.metadata.id, topic.source.configs.cleanup());
            for partition in topic.partitions() {
                let known = before.remove(&partition).filter(|(it, _)| *it == basis);
                let new = || (basis, Verification::new(basis.1, self.depth));
                self.partitions.insert(partition, known.unwrap_or_else(new));
            }
        }
    }

    /// Compares the partitions up to the target's ends in the report. Returns those that fail, in order.
    pub async fn advance(
        &mut self,
        [source, target]: [&Cluster; 2],
        survey: &Survey,
        report: &Report,
    ) -> BTreeMap<TopicPartition, Error> {
        self.update(survey.mirrored());
        let ends = &report.target_ends();
        let each = (self.partitions.iter_mut()).filter_map(|(partition, (basis, verification))| {
            let end = *ends.get(partition)?;
            let cleanup = basis.1;
            (verification.verified_to != Some(end)).then_some(async move {
                let compared = async {
                    let source = Log::locate(source, partition, cleanup, survey.began).await?;
                    let target = Log::locate(target, partition, cleanup, survey.began).await?;
                    verification.advance(&source, &target, end).await
                };
                Some((partition.clone(), compared.await.err()?))
            })
        });
        concurrently(each).await.into_iter().flatten().collect_map()
    }

    /// Whether the partition is known to agree with its source up to this offset.
    pub fn has_reached(&self, partition: &TopicPartition, end: Offset) -> bool {
        let found = self.partitions.get(partition);
        found.is_some_and(|(_, verification)| verification.verified_to == Some(end))
    }
}

#[cfg(test)]
mod tests {
    use klamm_client::{PartitionMetadata, TopicMetadata};
    use klamm_model::{ErrorCode, LeaderEpoch};

    use super::*;
    use crate::configs::{CLEANUP_POLICY, Configs};
    use crate::topics::Topic;

    fn mirrored(policy: &str) -> Mirrored {
        let partition = PartitionMetadata {
            index: 0,
            leader: None,
            leader_epoch: LeaderEpoch::NONE,
            replicas: Vec::new(),
            in_sync: Vec::new(),
            offline: Vec::new(),
            error_code: ErrorCode::None,
        };
        let topic = Topic {
            metadata: TopicMetadata {
                name: "orders".into(),
                id: TopicId::NONE,
                is_internal: false,
                partitions: vec![partition],
            },
            configs: Configs::of(&[(CLEANUP_POLICY, policy)]),
        };
        Mirrored {
            source: topic.clone(),
            target: topic,
            mirror_source: "kafka".into(),
        }
    }

    #[test]
    fn a_topic_is_compared_anew_when_its_cleanup_policy_changes() {
        let (mut verifier, key) = (Verifier::new(Depth::All), ("orders".into(), 0));
        verifier.update([&mirrored("delete")].into_iter());
        verifier.partitions.get_mut(&key).unwrap().1.verified_to = Some(Offset(5));
        for (policy, is_kept) in [("delete", true), ("compact", false)] {
            verifier.update([&mirrored(policy)].into_iter());
            assert_eq!(verifier.has_reached(&key, Offset(5)), is_kept, "{policy}");
        }
    }
}
