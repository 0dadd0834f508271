//! CreatePartitions: increases the number of partitions of a topic. The number can't be decreased.

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::create_topics::{check_counts, check_new_partition, decide_in_turn, pin_new_partitions};
use super::placement::Placement;
use super::{MetadataCommand, MetadataImage, MetadataLimits, Refusal, Topic};
use klamm_model::{BrokerId, ErrorCode};

/// A request for more partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPartitions {
    /// The name from the client's request. There may be no such topic.
    pub topic: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The replicas of each new partition. With `None`, the controller places them.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

/// Decides each topic of a request separately, taking the topics before it into account. The results are in the order
/// of the request. If a topic occurs twice, both entries are refused.
pub fn create_partitions(
    image: &MetadataImage,
    request: &[NewPartitions],
    limits: &MetadataLimits,
) -> Vec<Decided> {
    let add = |image: &_, more: &_, added| add_partitions(image, more, limits, added);
    decide_in_turn(image, request, |more| &more.topic, add)
}

fn add_partitions(
    image: &MetadataImage,
    more: &NewPartitions,
    limits: &MetadataLimits,
    already_in_request: usize,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let Some(topic) = image.topic_by_name(&more.topic) else {
        return Err(Refusal::new(
            ErrorCode::UnknownTopicOrPartition,
            "This server does not host this topic-partition.",
        ));
    };
    let additional = additional(topic, more.count)?;
    check_counts(image, additional, already_in_request, limits)?;
    if topic.partitions.len() + additional > limits.partitions_per_topic_max {
        let message = format!(
            "A topic can have at most {} partitions.",
            limits.partitions_per_topic_max
        );
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let partitions = match &more.assignments {
        Some(assignments) => assigned(image, topic, assignments, additional)?,
        None => Placement::new(image, Some(topic)).place(additional, topic.replication_factor())?,
    };
    let first = topic.partitions.len();
    let added = MetadataCommand::AddPartitions {
        id: topic.id,
        first: first as i32,
        partitions,
    };
    let assigned = more.assignments.as_ref().map_or(0, Vec::len);
    let pins = pin_new_partitions(image, topic.id, first..first + assigned);
    Ok([added].into_iter().chain(pins).collect())
}

fn additional(topic: &Topic, count: i32) -> Result<usize, Refusal> {
    let (name, now) = (&topic.name, topic.partitions.len());
    let invalid = |message| Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    match usize::try_from(count) {
        Ok(count) if count > now => Ok(count - now),
        Ok(count) if count == now => invalid(format!("Topic already has {now} partition(s).")),
        _ => invalid(format!(
            "The topic {name} currently has {now} partition(s); {count} would not be an increase."
        )),
    }
}

fn assigned(
    image: &MetadataImage,
    topic: &Topic,
    assignments: &[Vec<BrokerId>],
    additional: usize,
) -> Result<Vec<Vec<BrokerId>>, Refusal> {
    if assignments.len() != additional {
        let message = format!(
            "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
            assignments.len()
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    for (number, replicas) in (topic.partitions.len() as i32..).zip(assignments) {
        check_new_partition(image, number, replicas, topic.replication_factor())?;
    }
    Ok(assignments.to_vec())
}
