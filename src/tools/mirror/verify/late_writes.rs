//! Finds out whether the source of a topic was written to after its cut-over.

use std::collections::BTreeMap;

use klamm_client::TopicPartition;
use klamm_model::{Collect, Offset};

use super::check_tail;
use crate::cluster::{Bound, Cluster, concurrently};
use crate::log::Log;
use crate::topics::{Standing, Survey};
use crate::{Error, Report};

#[derive(Clone, Copy)]
enum Finding {
    Unchanged,
    Written,
    /// The target has deleted or compacted the offsets at which the source ends.
    NotCompared,
}

/// Remembers each finding with the source's end, so that records are read again only when that has moved.
#[derive(Default)]
pub struct LateWrites(BTreeMap<TopicPartition, (Offset, Finding)>);

impl LateWrites {
    /// Adds the partitions that were written to, and errors, to the report. Returns a message for each topic or partition
    /// that can't be compared any more.
    pub async fn check(
        &mut self,
        [source, target]: [&Cluster; 2],
        survey: &Survey,
        report: &mut Report,
    ) -> Vec<String> {
        let (mut cleanups, mut not_compared) = (BTreeMap::new(), Vec::new());
        for (name, standing) in &survey.topics {
            match standing {
                Standing::CutOver(Some(topic)) => {
                    cleanups.extend(topic.partitions().map(|it| (it, topic.configs.cleanup())));
                }
                Standing::CutOver(None) => not_compared.push(format!(
                    "topic {name}: not compared, since the source has deleted it, or hides it"
                )),
                _ => {}
            }
        }
        let partitions = Vec::from_iter(cleanups.keys().cloned());
        let ends = &source.offsets(&partitions, Bound::End).await;
        let known = &std::mem::take(&mut self.0);
        let each = cleanups.iter().map(|(partition, cleanup)| async move {
            let found = async {
                let end = ends.of(partition)?;
                if let Some(known) = known.get(partition).filter(|it| it.0 == end) {
                    return Ok(*known);
                }
                let locate = |cluster| Log::locate(cluster, partition, *cleanup, survey.began);
                let (source, target) = (locate(source).await?, locate(target).await?);
                Ok::<_, Error>((end, examine(&source, &target, end).await?))
            };
            (partition, found.await)
        });
        for (partition, found) in concurrently(each).await.into_iter().collect_map() {
            let subject = format!("partition {}-{}", partition.0, partition.1);
            match &found {
                Ok((_, Finding::Unchanged)) => {}
                Ok((_, Finding::Written)) => {
                    let message = format!("{subject}: written to at the source after the cut-over");
                    report.late_writes.push(message.clone());
                    report.problems.push(message);
                }
                Ok((_, Finding::NotCompared)) => not_compared.push(format!(
                    "{subject}: not compared, since the target has deleted or compacted the \
                     offsets at which the source ends"
                )),
                Err(error) => report.problem(subject, error),
            }
            self.0.extend(found.ok().map(|it| (partition.clone(), it)));
        }
        not_compared
    }
}

/// Whether the source, which ends at `end`, ends with records that the target doesn't have.
async fn examine(source: &Log, target: &Log, end: Offset) -> Result<Finding, Error> {
    if end > target.offset(Bound::End).await? {
        return Ok(Finding::Written);
    }
    let source_start = source.offset(Bound::Start).await?;
    let target_start = target.offset(Bound::Start).await?;
    if source_start < end && end <= target_start {
        return Ok(Finding::NotCompared);
    }
    match check_tail(source, target, source_start.max(target_start)..end).await {
        Err(Error::Diverged(_)) => Ok(Finding::Written),
        Ok(true) => Ok(Finding::Unchanged),
        Ok(false) => Ok(Finding::NotCompared),
        Err(error) => Err(error),
    }
}
