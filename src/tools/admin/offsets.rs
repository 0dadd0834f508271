//! Resets the committed offsets of a consumer group, or the start offsets of a share group.

use std::collections::BTreeSet;

use klamm_client::{Admin, ClientError, GroupOffsets};
use klamm_model::{Collect, ErrorCode, Offset, Timestamp};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use serde::Serialize;

use crate::AdminError;

/// Where a reset moves each offset. The result is limited to the offsets that the partition has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// To the first record.
    Earliest,
    /// Past the last record.
    Latest,
    /// To this offset.
    Offset(Offset),
    /// To the first record at or after this time, or to the end if there is none.
    Time(Timestamp),
    /// Forward by this number of records, or back if it is negative. Without a committed offset, from the start.
    Shift(i64),
}

/// The change that a reset makes to one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OffsetChange {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The committed offset or the start offset, or [`Offset::NONE`].
    pub from: Offset,
    /// The new offset.
    pub to: Offset,
}

/// Plans to reset all partitions of these topics, or those after a colon, as in `orders:0,2`. Without topics, it resets
/// those with a committed offset.
pub async fn plan_reset(
    admin: &Admin,
    group: &str,
    topics: &[String],
    target: Target,
) -> Result<Vec<OffsetChange>, AdminError> {
    let committed = admin.group_offsets(group).await?;
    plan(admin, &committed, topics, target).await
}

/// Like [`plan_reset`], for a share group. Without topics, it resets all partitions that the group has been assigned.
pub async fn plan_queue_reset(
    admin: &Admin,
    group: &str,
    topics: &[String],
    target: Target,
) -> Result<Vec<OffsetChange>, AdminError> {
    if admin.group_members(group).await?.is_some() {
        return Err(AdminError::NotShareGroup(group.to_owned()));
    }
    let partitions = admin.queue_partitions(group).await?.into_iter();
    let starts = partitions.map(|it| ((it.topic, it.partition), it.start.unwrap_or(Offset::NONE)));
    plan(admin, &starts.collect_map(), topics, target).await
}

async fn plan(
    admin: &Admin,
    current: &GroupOffsets,
    topics: &[String],
    target: Target,
) -> Result<Vec<OffsetChange>, AdminError> {
    let mut partitions = BTreeSet::new();
    if topics.is_empty() {
        partitions.extend(current.keys().cloned());
    }
    for topic in topics {
        partitions.extend(selected_partitions(admin, topic).await?);
    }
    if partitions.is_empty() {
        return Err(AdminError::NoCommittedOffsets);
    }
    let mut changes = Vec::new();
    for key in partitions {
        let from = current.get(&key).copied().filter(|it| *it != Offset::NONE);
        changes.push(OffsetChange {
            from: from.unwrap_or(Offset::NONE),
            to: resolve(admin, &key, from, target).await?,
            topic: key.0,
            partition: key.1,
        });
    }
    Ok(changes)
}

async fn selected_partitions(
    admin: &Admin,
    selection: &str,
) -> Result<Vec<(String, i32)>, AdminError> {
    let (topic, numbers) = selection.split_once(':').unzip();
    let topic = topic.unwrap_or(selection);
    let all = 0..admin.describe_topic(topic).await?.partitions.len() as i32;
    let Some(numbers) = numbers else {
        return Ok(all.map(|number| (topic.to_owned(), number)).collect());
    };
    let partition = |text: &str| match text.trim().parse() {
        Ok(number) if all.contains(&number) => Ok((topic.to_owned(), number)),
        _ => Err(AdminError::UnknownPartition(
            topic.to_owned(),
            text.to_owned(),
        )),
    };
    numbers.split(',').map(partition).collect()
}

async fn resolve(
    admin: &Admin,
    (topic, partition): &(String, i32),
    from: Option<Offset>,
    target: Target,
) -> Result<Offset, ClientError> {
    let offset_at = |time| admin.list_offset(topic, *partition, time);
    let start = offset_at(EARLIEST_TIMESTAMP).await?;
    let end = offset_at(LATEST_TIMESTAMP).await?;
    let wanted = match target {
        Target::Earliest => start,
        Target::Latest => end,
        Target::Offset(offset) => offset,
        // Negative timestamps have special meanings in a request.
        Target::Time(time) => match offset_at(time.max(Timestamp(0))).await? {
            Offset::NONE => end,
            found => found,
        },
        Target::Shift(records) => Offset(from.unwrap_or(start).0.saturating_add(records)),
    };
    Ok(wanted.max(start).min(end))
}

/// Commits the planned offsets. Fails if the group has members.
pub async fn reset(admin: &Admin, group: &str, plan: &[OffsetChange]) -> Result<(), AdminError> {
    let known = admin.group_members(group).await?;
    if let Some(active) = known.filter(|it| it.state != "Empty") {
        return Err(AdminError::GroupNotEmpty(group.to_owned(), active.state));
    }
    Ok(admin.set_group_offsets(group, &new_offsets(plan)).await?)
}

/// Sets the planned start offsets of a share group. Fails if it has members.
pub async fn reset_queue(
    admin: &Admin,
    group: &str,
    plan: &[OffsetChange],
) -> Result<(), AdminError> {
    match admin.set_queue_offsets(group, &new_offsets(plan)).await {
        Err(error) if error.code() == Some(ErrorCode::NonEmptyGroup) => {
            Err(AdminError::GroupNotEmpty(group.to_owned(), "Stable".into()))
        }
        outcome => Ok(outcome?),
    }
}

fn new_offsets(plan: &[OffsetChange]) -> GroupOffsets {
    plan.iter()
        .map(|it| ((it.topic.clone(), it.partition), it.to))
        .collect_map()
}
