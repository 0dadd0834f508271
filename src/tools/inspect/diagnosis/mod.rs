//! Answers "why is this group lagging?". This file collects the evidence, and `rules` judges it.

mod commits;
mod offsets;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::usage::Usage;
use klamm_admin::transactions::find_unstable;
use klamm_client::{Admin, GroupMembers, PartitionLag, TopicPartition};
use klamm_model::{BrokerId, Collect, Offset};
use klamm_protocol::describe_group_history::{LagSample, LaggingPartition};
use klamm_protocol::list_offsets::EARLIEST_TIMESTAMP;

/// Long enough to show how often a group commits.
const WINDOW_SECONDS: i32 = 900;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// It isn't lagging.
    KeepingUp,
    NoCommits,
    OffsetOutOfRange,
    DeletedTopic,
    OfflinePartition,
    NoMembers,
    Rebalancing,
    OpenTransaction,
    Quota,
    UnassignedPartition,
    StalledMember,
    HotPartition,
    SlowConsumers,
    CatchingUp,
    Unknown,
}

#[derive(Debug, Serialize)]
pub struct Diagnosis {
    pub cause: Cause,
    /// The cause in a sentence.
    pub summary: String,
    /// The facts from which it follows.
    pub evidence: Vec<String>,
    /// What to do about it.
    pub remedy: Option<&'static str>,
}

/// What is known about a group. Anything that couldn't be found out is empty.
struct Evidence<'a> {
    group: &'a GroupMembers,
    partitions: &'a [PartitionLag],
    /// The first offsets of the partitions in which it lags or has no commit.
    starts: BTreeMap<TopicPartition, Offset>,
    /// The oldest first.
    samples: Vec<LagSample>,
    sampled: Vec<LaggingPartition>,
    /// The partitions with an open transaction: their last stable offsets, and its transactional id.
    unstable: BTreeMap<TopicPartition, (i64, Option<String>)>,
    throttled_clients: BTreeSet<String>,
}

/// `partitions` is the group's lag. It never fails: what the caller may not know, or a broker doesn't tell, isn't used.
pub async fn diagnose(
    admin: &Admin,
    brokers: &[BrokerId],
    group: &GroupMembers,
    partitions: &[PartitionLag],
) -> Diagnosis {
    let mut evidence = Evidence {
        group,
        partitions,
        starts: starts(admin, partitions).await,
        samples: Vec::new(),
        sampled: Vec::new(),
        unstable: BTreeMap::new(),
        throttled_clients: BTreeSet::new(),
    };
    let mut lagging = BTreeMap::<&str, BTreeMap<i32, i64>>::new();
    for partition in partitions.iter().filter(|it| it.records() > Some(0)) {
        let end = partition.end.iter().map(|end| (partition.partition, end.0));
        lagging.entry(&partition.topic).or_default().extend(end);
    }
    let Some(any_topic) = lagging.keys().next().copied() else {
        return evidence.diagnosis();
    };
    if let Ok(history) = (admin.describe_group_history(&group.group_id, WINDOW_SECONDS)).await {
        (evidence.samples, evidence.sampled) = (history.samples, history.lagging);
    }
    evidence.throttled_clients = Usage::of(admin, brokers, Some(any_topic))
        .await
        .throttled_clients;
    for (topic, ends) in &lagging {
        for (partition, open) in find_unstable(admin, topic, ends).await {
            let held = (open.last_stable_offset, open.transactional_id);
            evidence.unstable.insert(((*topic).into(), partition), held);
        }
    }
    evidence.diagnosis()
}

async fn starts(admin: &Admin, partitions: &[PartitionLag]) -> BTreeMap<TopicPartition, Offset> {
    let unfinished = partitions
        .iter()
        .filter(|it| it.end.is_ok() && it.records() != Some(0));
    let wanted = unfinished.map(|it| ((it.topic.clone(), it.partition), EARLIEST_TIMESTAMP));
    let found = admin
        .find_online_offsets(wanted.collect_map())
        .await
        .into_iter();
    found
        .filter_map(|(it, start)| Some((it, start.ok()?)))
        .collect_map()
}
