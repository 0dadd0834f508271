//! Asks both clusters where their partitions start and end.

use klamm_client::TopicPartition;
use klamm_model::Offset;

use crate::cluster::{Bound, Cluster};
use crate::topics::{Standing, Survey};
use crate::{Error, PartitionReport, Report, TopicReport, TopicState};

/// Adds the selected topics to the report.
pub async fn measure([source, target]: [&Cluster; 2], survey: &Survey, report: &mut Report) {
    let all = &Vec::from_iter(survey.topics.values().flat_map(source_partitions));
    let mirrored = &Vec::from_iter(survey.mirrored().flat_map(|topic| topic.partitions()));
    // In this order the target is never ahead, and a stable end is never beyond the end.
    let target_starts = target.offsets(mirrored, Bound::Start).await;
    let target_ends = target.offsets(mirrored, Bound::End).await;
    let source_starts = source.offsets(all, Bound::Start).await;
    let stable_ends = source.offsets(all, Bound::StableEnd).await;
    let source_ends = source.offsets(all, Bound::End).await;
    let offsets = |partition: &TopicPartition| -> Result<_, Error> {
        let (source_start, source_end) = (source_starts.of(partition)?, source_ends.of(partition)?);
        let is_new = !target_ends.has(partition);
        let (target_start, target_end) = match is_new {
            true => (Offset::ZERO, Offset::ZERO),
            false => (target_starts.of(partition)?, target_ends.of(partition)?),
        };
        Ok(PartitionReport {
            partition: partition.1,
            source_start,
            source_stable_end: stable_ends.of(partition)?,
            source_end,
            target_start,
            target_end,
            lag: (source_end - target_end.max(source_start)).max(0),
            is_new,
        })
    };
    for (name, standing) in &survey.topics {
        let (subject, mut partitions) = (format_args!("topic {name}"), Vec::new());
        if let Standing::Failed(reason) = standing {
            report.problem(subject, reason);
        }
        for partition in source_partitions(standing) {
            match offsets(&partition) {
                Ok(offsets) => partitions.push(offsets),
                Err(error) => report.problem(subject, error),
            }
        }
        let lag = partitions.iter().map(|it| it.lag).sum();
        report.lag += lag;
        report.topics.push(TopicReport {
            name: name.clone(),
            state: state(standing),
            lag,
            partitions,
        });
    }
    report.problems.dedup();
}

/// The partitions that are copied, or will be.
fn source_partitions(standing: &Standing) -> impl Iterator<Item = TopicPartition> + '_ {
    let source = match standing {
        Standing::Missing(source) | Standing::Unmarked(source) => Some(source),
        Standing::Mirrored(topic) => Some(&topic.source),
        Standing::CutOver(_) | Standing::Failed(_) => None,
    };
    source.into_iter().flat_map(|topic| topic.partitions())
}

fn state(standing: &Standing) -> TopicState {
    match standing {
        Standing::Mirrored(topic) if !topic.lacks_partitions() => TopicState::Mirror,
        Standing::Mirrored(_) | Standing::Missing(_) | Standing::Unmarked(_) => TopicState::New,
        Standing::CutOver(_) => TopicState::CutOver,
        Standing::Failed(_) => TopicState::Failed,
    }
}
