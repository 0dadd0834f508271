//! Derives the sizes of a topology's internal topics, and its numbers of tasks, from its source topics. The results must
//! equal those of Kafka Streams under the classic protocol, which may have created the topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{
    Copartitioning, InternalTopic, Status, StatusCode, Subtopology, SubtopologyId, Topology,
};
use crate::metadata::MetadataImage;
use klamm_model::Collect;

/// A whole assignment is stored in one batch.
const TASKS_MAX: i64 = 20_000;
/// How many topics a status names.
const NAMED_MAX: usize = 3;

type Counts = BTreeMap<Arc<str>, i32>;

/// A topology, applied to the topics of a cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Layout {
    /// The number of partitions that each topic has or needs.
    pub partitions: Counts,
    /// The number of tasks of each subtopology.
    pub(super) tasks: BTreeMap<SubtopologyId, i32>,
    /// The internal topics to create, with their numbers of partitions.
    pub(super) missing: Vec<InternalTopic>,
}

impl Layout {
    /// Fails if source topics are missing, or topics have the wrong number of partitions.
    pub(super) fn of(topology: &Topology, image: &MetadataImage) -> Result<Layout, Status> {
        let mut partitions = source_counts(topology, image)?;
        size_repartition_topics(topology, &mut partitions);
        for part in &topology.subtopologies {
            for joined in &part.copartitionings {
                copartition(part, joined, &mut partitions)?;
            }
        }
        let mut tasks = BTreeMap::new();
        for part in &topology.subtopologies {
            let count = widest_input(part, &partitions).unwrap_or(0);
            tasks.insert(part.id, count);
            for changelog in &part.changelogs {
                let known = partitions.entry(changelog.name.clone()).or_default();
                *known = count.max(*known);
            }
        }
        if tasks.values().map(|count| i64::from(*count)).sum::<i64>() > TASKS_MAX {
            return Err(mispartitioned(format!(
                "A group can have at most {TASKS_MAX} tasks."
            )));
        }
        let missing = missing_topics(topology, &partitions, image)?;
        Ok(Layout {
            partitions,
            tasks,
            missing,
        })
    }

    /// The status while internal topics are missing.
    pub(super) fn status(&self) -> Option<Status> {
        let names = Vec::from_iter(self.missing.iter().map(|it| &*it.name));
        (!names.is_empty()).then(|| {
            StatusCode::MissingInternalTopics
                .with(format!("Internal topics are missing: {}", summary(&names)))
        })
    }
}

fn existing_count(image: &MetadataImage, topic: &str) -> Option<i32> {
    image
        .topic_by_name(topic)
        .map(|it| it.partitions.len() as i32)
}

fn source_counts(topology: &Topology, image: &MetadataImage) -> Result<Counts, Status> {
    let (mut counts, mut missing) = (Counts::new(), Vec::new());
    for name in topology
        .subtopologies
        .iter()
        .flat_map(|it| &it.sources)
        .collect_set()
    {
        match existing_count(image, name) {
            Some(count) => counts.extend([(name.clone(), count)]),
            None => missing.push(&**name),
        }
    }
    match missing.is_empty() {
        true => Ok(counts),
        false => Err(StatusCode::MissingSourceTopics
            .with(format!("Source topics {} are missing.", summary(&missing)))),
    }
}

fn widest_input(part: &Subtopology, counts: &Counts) -> Option<i32> {
    part.inputs()
        .filter_map(|name| counts.get(name))
        .max()
        .copied()
}

/// Unless its size is fixed, a repartition topic is as wide as the widest input of its writer that is known by then. Not
/// all of them need be, since a foreign-key join forms a cycle.
pub(super) fn size_repartition_topics(topology: &Topology, counts: &mut Counts) {
    let fixed = topology.internal_topics().filter(|it| it.partitions > 0);
    counts.extend(fixed.map(|it| (it.name.clone(), it.partitions)));
    let mut waiting = Vec::from_iter(&topology.subtopologies);
    // They are numbered from the sources on, but sent in alphabetical order.
    waiting.sort_by_cached_key(|part| part.id.to_string().parse::<u32>().ok());
    loop {
        let before = waiting.len();
        waiting.retain(|part| {
            let Some(count) = widest_input(part, counts) else {
                return true;
            };
            for sink in &part.repartition_sinks {
                counts.entry(sink.clone()).or_insert(count);
            }
            false
        });
        if waiting.len() == before {
            return;
        }
    }
}

/// Gives the flexible repartition topics of a join the size of its other topics, or else that of the widest.
fn copartition(
    part: &Subtopology,
    joined: &Copartitioning,
    counts: &mut Counts,
) -> Result<(), Status> {
    let sources = joined
        .sources
        .iter()
        .filter_map(|at| part.sources.get(*at as usize));
    let internal = joined
        .repartition_sources
        .iter()
        .filter_map(|at| part.repartition_sources.get(*at as usize));
    let (fixed, flexible): (Vec<_>, Vec<_>) = internal.partition(|it| it.partitions > 0);
    let fixed = sources.chain(fixed.into_iter().map(|it| &it.name));
    let fixed = fixed
        .filter_map(|name| Some((name, *counts.get(name)?)))
        .collect_map();
    if fixed.values().min() != fixed.values().max() {
        let sizes = Vec::from_iter(fixed.iter().map(|(name, count)| format!("{name}={count}")));
        let sizes = summary(&Vec::from_iter(sizes.iter().map(String::as_str)));
        return Err(mispartitioned(format!(
            "Following topics do not have the same number of partitions: [{{{sizes}}}]"
        )));
    }
    let widest = flexible.iter().filter_map(|it| counts.get(&it.name)).max();
    if let Some(count) = fixed.values().next().or(widest).copied() {
        counts.extend(flexible.iter().map(|it| (it.name.clone(), count)));
    }
    Ok(())
}

fn missing_topics(
    topology: &Topology,
    counts: &Counts,
    image: &MetadataImage,
) -> Result<Vec<InternalTopic>, Status> {
    let mut missing = Vec::new();
    for (name, topic) in topology
        .internal_topics()
        .map(|it| (&it.name, it))
        .collect_map()
    {
        let partitions = counts.get(name).copied().unwrap_or(0);
        match existing_count(image, name) {
            None => missing.push(InternalTopic {
                partitions,
                ..topic.clone()
            }),
            Some(found) if found == partitions => {}
            Some(found) => {
                return Err(mispartitioned(format!(
                    "Existing topic {name} has different number of partitions: expected {partitions}, found {found}"
                )));
            }
        }
    }
    Ok(missing)
}

fn mispartitioned(detail: String) -> Status {
    StatusCode::IncorrectlyPartitionedTopics.with(detail)
}

fn summary(names: &[&str]) -> String {
    match names.split_at_checked(NAMED_MAX) {
        Some((named, rest)) if !rest.is_empty() => {
            format!("{} and {} additional topics", named.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}
