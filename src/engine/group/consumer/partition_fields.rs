//! The encoding of assigned partitions in the records of consumer groups.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BufMut;
use uuid::Uuid;

use super::{AssignmentEpochs, Partitions};
use crate::group::records::read_tag;
use klamm_model::TopicId;
use klamm_wire::fields::Reader;
use klamm_wire::flexible::{put_array, put_tagged};

/// Tag of the field with the assignment epoch of each partition.
const ASSIGNMENT_EPOCHS_TAG: u32 = 0;

/// Writes topics with their partitions.
pub(super) fn put_partitions(out: &mut Vec<u8>, partitions: &Partitions) {
    put_array(out, partitions.by_topic(), |out, (topic, numbers)| {
        out.put_slice(topic.0.as_bytes());
        put_numbers(out, topic, numbers, None);
    });
}

/// Like `put_partitions`, but with the assignment epoch of each partition.
pub(super) fn put_partitions_since(
    out: &mut Vec<u8>,
    partitions: &Partitions,
    since: &AssignmentEpochs,
) {
    put_array(out, partitions.by_topic(), |out, (topic, numbers)| {
        out.put_slice(topic.0.as_bytes());
        put_numbers(out, topic, numbers, Some(since));
    });
}

/// Writes what follows a topic's id: its partitions, and optionally their assignment epochs.
pub(super) fn put_numbers(
    out: &mut Vec<u8>,
    topic: TopicId,
    numbers: &BTreeSet<i32>,
    since: Option<&AssignmentEpochs>,
) {
    put_array(out, numbers.iter(), |out, number| out.put_i32(*number));
    let Some(since) = since else {
        return put_tagged(out, &[]);
    };
    let mut epochs = Vec::new();
    put_array(&mut epochs, numbers.iter(), |out, number| {
        out.put_i32(since.get(&(topic, *number)).copied().unwrap_or(0));
    });
    put_tagged(out, &[(ASSIGNMENT_EPOCHS_TAG, epochs)]);
}

pub(super) fn read_partitions(input: &mut Reader<'_>, field: &str) -> Result<Partitions, String> {
    read_partitions_since(input, field, 0, &mut BTreeMap::new())
}

/// Reads partitions with their assignment epochs. Partitions written without an epoch get `epoch`.
pub(super) fn read_partitions_since(
    input: &mut Reader<'_>,
    field: &str,
    epoch: i32,
    since: &mut AssignmentEpochs,
) -> Result<Partitions, String> {
    let mut partitions = Partitions::default();
    input.array(field, |input| {
        let id = TopicId(Uuid::from_u128(input.u128(field)?));
        read_numbers(input, id, epoch, &mut partitions, since)
    })?;
    Ok(partitions)
}

/// Reads what [`put_numbers`] has written.
pub(super) fn read_numbers(
    input: &mut Reader<'_>,
    id: TopicId,
    epoch: i32,
    partitions: &mut Partitions,
    since: &mut AssignmentEpochs,
) -> Result<(), String> {
    let numbers = input.array("partitions", |input| input.i32("a partition"))?;
    let epochs = read_tag(input, ASSIGNMENT_EPOCHS_TAG, |value| {
        value.array("assignment_epochs", |value| value.i32("an epoch"))
    })?;
    let epochs = epochs.unwrap_or_default();
    for (index, number) in numbers.into_iter().enumerate() {
        partitions.insert(id, number);
        let epoch = epochs.get(index).copied().unwrap_or(epoch);
        since.insert((id, number), epoch);
    }
    Ok(())
}
