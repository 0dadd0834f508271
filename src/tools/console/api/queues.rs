//! Describes share groups.

use schemars::JsonSchema;
use serde::Serialize;

use super::groups::{DescribeGroup, Member};
use super::values::{Int64, Named, Page};
use crate::call::Call;
use crate::error::{ApiError, Result};
use klamm_client::QueuePartition;
use klamm_inspect::commands::Command;
use klamm_inspect::dead_letters::DeadLetters;
use klamm_inspect::groups::{total, unfinished};
use klamm_model::Resource;

#[derive(Serialize, JsonSchema)]
pub struct QueueDetails {
    name: String,
    /// The sums over the partitions that it has started; null if there are none, or if a leader doesn't answer.
    backlog: Option<QueueBacklog>,
    /// The records that members have accepted since the last reset. Null likewise, and during an upgrade to 0.5.0.
    done: Option<Int64>,
    /// The offsets that were deleted before they were finished. Null like `done`.
    lost: Option<Int64>,
    members: Vec<Member>,
    topics: Vec<String>,
    partitions: Page<QueueProgress>,
    /// The operations that the caller may apply to it.
    rights: Vec<&'static str>,
}

/// A share group's unfinished offsets.
#[derive(Serialize, JsonSchema)]
struct QueueBacklog {
    /// Those that are neither locked nor known to be delayed.
    waiting: Int64,
    /// Those that members hold.
    locked: Int64,
    /// Those that wait for their time or their key. Null if a leader doesn't know their number.
    delayed: Option<Int64>,
}

#[derive(Serialize, JsonSchema)]
struct QueueProgress {
    topic: String,
    partition: i32,
    /// All earlier records are finished. Null before the first fetch.
    start: Option<Int64>,
    backlog: Option<QueueBacklog>,
    /// The id of the member that holds the first locked record.
    oldest_holder: Option<String>,
}

pub async fn describe(call: &Call, input: DescribeGroup) -> Result<QueueDetails> {
    let queue = call.admin.describe_queue(&input.name).await?;
    let queue = queue
        .ok_or_else(|| ApiError::not_found(format!("There is no share group {}", input.name)))?;
    let mut topics = Vec::from_iter(queue.partitions.iter().map(|it| it.topic.clone()));
    topics.dedup();
    let progress = |it: QueuePartition| QueueProgress {
        backlog: backlog(std::slice::from_ref(&it)),
        topic: it.topic,
        partition: it.partition,
        start: it.start.map(Int64::from),
        oldest_holder: it.oldest_holder,
    };
    Ok(QueueDetails {
        rights: call.rights(Resource::group(&input.name)),
        name: input.name,
        backlog: backlog(&queue.partitions),
        done: total(&queue.partitions, |partition| partition.accepted).map(Int64),
        lost: total(&queue.partitions, |partition| partition.lost).map(Int64),
        members: queue.members.into_iter().map(Member::from).collect(),
        topics,
        partitions: Page::of(queue.partitions, input.offset, input.limit)
            .map(Default::default(), progress),
    })
}

fn backlog(partitions: &[QueuePartition]) -> Option<QueueBacklog> {
    let locked: i64 = partitions.iter().filter_map(|it| it.locked).sum();
    let delayed = partitions
        .iter()
        .filter(|it| it.start.is_some() && it.lag != Some(0))
        .map(|it| it.delayed)
        .sum::<Option<i64>>();
    // The leaders may not have noticed the latest acknowledgements, or a reset.
    let all = unfinished(partitions)?;
    let locked = locked.min(all);
    let delayed = delayed.map(|it| it.min(all - locked));
    Some(QueueBacklog {
        waiting: Int64(all - locked - delayed.unwrap_or(0)),
        locked: Int64(locked),
        delayed: delayed.map(Int64),
    })
}

#[derive(Serialize, JsonSchema)]
pub struct DeadLetterCount {
    /// Null if the group has no topic for dead letters, and so skips the records that keep failing.
    topic: Option<String>,
    count: Int64,
    /// Whether there may be more, since the time didn't suffice to read all.
    is_partial: bool,
    /// The command that retries them.
    command: String,
}

pub async fn dead_letters(call: &Call, Named { name }: Named) -> Result<DeadLetterCount> {
    let dead = DeadLetters::of(&call.admin, &name).await?;
    let _turn = call.console.searches.acquire().await;
    let count = match &dead {
        Some(dead) => dead.count().await?,
        None => Default::default(),
    };
    Ok(DeadLetterCount {
        topic: dead.map(|it| it.topic),
        count: count.found.into(),
        is_partial: count.is_partial,
        command: Command::new("queue redrive").operand(&name).to_string(),
    })
}
