//! Lists, resets and deletes groups, and describes consumer groups.

use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::values::{Int64, Named, Page, containing};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_admin::offsets::{self, Target};
use klamm_client::{GroupMember, PartitionLag, StartAt};
use klamm_inspect::commands::Command;
use klamm_inspect::diagnosis::{Cause, diagnose};
use klamm_inspect::groups;
use klamm_inspect::records::{check_not_timestamp, position};
use klamm_inspect::units::{duration_ms, time};
use klamm_model::{Offset, Resource, plural};

/// A little more than the longest interval between two samples of the lags.
const SAMPLE_AGE_SECONDS_MAX: i32 = 40;
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListGroups {
    /// Only groups whose names contain this text, in any letter case.
    search: String,
    /// Only groups that have committed offsets in this topic. With more than 500 groups, as of the last sample of the lags.
    topic: Option<String>,
    /// Instead of by name: first those with an offline partition, then the largest lags.
    /// With more than 500 groups, the last sample decides which page each is on.
    by_lag: bool,
    /// The number of groups to skip.
    offset: usize,
    /// At most 1,000; by default 100.
    limit: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
pub struct GroupSummary {
    name: String,
    /// As Kafka names it, such as `Stable` or `Empty`.
    state: String,
    /// `classic`, `consumer`, `streams`, or `share` for a queue.
    protocol: String,
    coordinator: i32,
    /// Those in which it has offsets.
    topics: Vec<String>,
    /// For a share group, its unfinished offsets. Null without offsets, and while a partition has no leader.
    lag: Option<Int64>,
    /// How long its oldest unread record has waited, by the last sample of its history. Null without a lag or a sample.
    behind_seconds: Option<f64>,
}

pub async fn list(call: &Call, input: ListGroups) -> Result<Page<GroupSummary>> {
    let (mut all, mut missing) = groups::list(&call.admin, &call.active_nodes()).await;
    let is_found = containing(&input.search);
    all.retain(|group| is_found(&group.listed.group_id));
    if input.by_lag || input.topic.is_some() {
        missing.extend(groups::estimate_lags(&call.admin, &mut all).await);
    }
    if let Some(topic) = &input.topic {
        all.retain(|group| group.topics.contains(topic));
    }
    if input.by_lag {
        groups::sort_by_lag(&mut all);
    }
    let mut page = Page::of(all, input.offset, input.limit);
    missing.extend(groups::add_lags(&call.admin, &mut page.items).await);
    if input.by_lag {
        groups::sort_by_lag(&mut page.items);
    }
    let delays = page.items.iter().map(|group| behind_seconds(call, group));
    let mut delays = join_all(delays).await.into_iter();
    Ok(page.map(missing, |group| GroupSummary {
        name: group.listed.group_id,
        state: group.listed.group_state,
        protocol: group.listed.group_type,
        coordinator: group.coordinator.0,
        topics: group.topics,
        lag: group.lag.map(Int64::from),
        behind_seconds: delays.next().flatten(),
    }))
}

async fn behind_seconds(call: &Call, group: &groups::Group) -> Option<f64> {
    group.lag.filter(|lag| *lag > 0)?;
    let history = call
        .admin
        .describe_group_history(&group.listed.group_id, SAMPLE_AGE_SECONDS_MAX);
    let history = timeout(SAMPLE_TIMEOUT, history).await.ok()?.ok()?;
    Some(history.samples.last()?.behind_ms as f64 / 1000.0)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DescribeGroup {
    pub name: String,
    /// The number of partitions to skip.
    #[serde(default)]
    pub offset: usize,
    /// At most 1,000; by default 100.
    pub limit: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
pub struct GroupDetails {
    name: String,
    state: String,
    assignor: String,
    /// The sum over the partitions in which it has committed; null if that of one isn't known.
    lag: Option<Int64>,
    /// The age of the oldest unread record, by its timestamp.
    behind_seconds: Option<f64>,
    diagnosis: Diagnosis,
    members: Vec<Member>,
    topics: Vec<String>,
    partitions: Page<Progress>,
    /// The operations that the caller may apply to it.
    rights: Vec<&'static str>,
}

/// Why the group lags.
#[derive(Serialize, JsonSchema)]
struct Diagnosis {
    /// `keeping_up`, `no_commits`, `offset_out_of_range`, `deleted_topic`, `offline_partition`, `no_members`,
    /// `rebalancing`, `open_transaction`, `quota`,
    /// `unassigned_partition`, `stalled_member`, `hot_partition`, `slow_consumers`, `catching_up` or `unknown`.
    #[schemars(with = "String")]
    cause: Cause,
    summary: String,
    evidence: Vec<String>,
    remedy: Option<&'static str>,
}

#[derive(Serialize, JsonSchema)]
pub struct Member {
    id: String,
    instance_id: Option<String>,
    client_id: String,
    host: String,
    partitions: usize,
}

#[derive(Serialize, JsonSchema)]
struct Progress {
    topic: String,
    partition: i32,
    committed: Option<Int64>,
    end: Option<Int64>,
    lag: Option<Int64>,
    behind_seconds: Option<f64>,
    /// The id of the member that reads it.
    member: Option<String>,
}

pub async fn describe(call: &Call, input: DescribeGroup) -> Result<GroupDetails> {
    let group = call.admin.group_members(&input.name).await?;
    let group =
        group.ok_or_else(|| ApiError::not_found(format!("There is no group {}", input.name)))?;
    let lags = call.admin.group_lag(&group).await?;
    let diagnosis = diagnose(&call.admin, &call.active_nodes(), &group, &lags).await;
    let committed = Vec::from_iter(lags.iter().filter(|it| it.committed.is_some()));
    let lag = committed.iter().map(|it| it.records()).sum::<Option<i64>>();
    let mut topics = Vec::from_iter(lags.iter().map(|it| it.topic.to_string()));
    topics.dedup();
    Ok(GroupDetails {
        rights: call.rights(Resource::group(&group.group_id)),
        name: group.group_id,
        state: group.state,
        assignor: group.protocol,
        lag: lag.filter(|_| !committed.is_empty()).map(Int64),
        behind_seconds: lags
            .iter()
            .filter_map(|it| it.behind)
            .max()
            .as_ref()
            .map(Duration::as_secs_f64),
        diagnosis: Diagnosis {
            cause: diagnosis.cause,
            summary: diagnosis.summary,
            evidence: diagnosis.evidence,
            remedy: diagnosis.remedy,
        },
        members: group.members.into_iter().map(Member::from).collect(),
        topics,
        partitions: Page::of(lags, input.offset, input.limit)
            .map(Default::default(), Progress::from),
    })
}

impl From<GroupMember> for Member {
    fn from(member: GroupMember) -> Member {
        Member {
            id: member.member_id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            host: member.host.trim_start_matches('/').to_owned(),
            partitions: member.owns.len(),
        }
    }
}

impl From<PartitionLag> for Progress {
    fn from(lag: PartitionLag) -> Progress {
        Progress {
            topic: lag.topic.to_string(),
            partition: lag.partition,
            committed: lag.committed.map(Int64::from),
            lag: lag.records().map(Int64),
            end: lag.end.ok().map(Int64::from),
            behind_seconds: lag.behind.as_ref().map(Duration::as_secs_f64),
            member: lag.member_id,
        }
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResetGroup {
    name: String,
    /// By default all topics in which the group has committed offsets.
    topic: Option<String>,
    /// Only this partition of the topic.
    partition: Option<i32>,
    /// `beginning`, `end`, an offset, a shift such as `+10` or `-10`, an age such as `1h`, or a time such as
    /// `2026-01-31T12:00:00Z`.
    to: String,
}

#[derive(Serialize, JsonSchema)]
pub struct Reset {
    #[serde(flatten)]
    changed: Changed,
    offsets: Vec<OffsetChange>,
}

#[derive(Serialize, JsonSchema)]
struct OffsetChange {
    topic: String,
    partition: i32,
    from: Option<Int64>,
    to: Int64,
}

pub async fn reset(call: &Call, input: ResetGroup) -> Result<Reset> {
    let topic = match (input.topic, input.partition) {
        (Some(topic), Some(partition)) => Some(format!("{topic}:{partition}")),
        (None, Some(_)) => return Err(ApiError::invalid("A partition needs a topic")),
        (topic, None) => topic,
    };
    let (admin, name, topics) = (&call.admin, &input.name, topic.as_slice());
    let is_queue = matches!(admin.describe_queue(name).await, Ok(Some(_)));
    let command = Command::new(if is_queue {
        "queue reset"
    } else {
        "group reset"
    });
    let (target, command) = target(
        input.to.trim(),
        command.operand(name).options("--topic", topics),
    )?;
    let plan = match is_queue {
        true => offsets::plan_queue_reset(admin, name, topics, target).await?,
        false => offsets::plan_reset(admin, name, topics, target).await?,
    };

    if let Target::Offset(offset) = target {
        check_not_timestamp(offset, plan.iter().map(|it| it.to)).map_err(ApiError::invalid)?;
    }
    let reset = async {
        match is_queue {
            true => offsets::reset_queue(admin, name, &plan).await?,
            false => offsets::reset(admin, name, &plan).await?,
        }
        Ok(vec![format!("Reset {}.", plural(plan.len(), "offset"))])
    };
    let changed = call.change(command.flag("--execute"), reset).await?;
    let offsets = plan.into_iter().map(|change| OffsetChange {
        topic: change.topic,
        partition: change.partition,
        from: (change.from != Offset::NONE).then_some(change.from.into()),
        to: change.to.into(),
    });
    Ok(Reset {
        changed,
        offsets: offsets.collect(),
    })
}

/// Also adds its option to the command.
fn target(text: &str, command: Command) -> Result<(Target, Command)> {
    if let (true, Ok(records)) = (text.starts_with(['+', '-']), text.parse()) {
        return Ok((
            Target::Shift(records),
            command.options("--shift-by", [records]),
        ));
    }
    Ok(match position(text).map_err(ApiError::invalid)? {
        StartAt::Beginning => (Target::Earliest, command.flag("--to-earliest")),
        StartAt::End => (Target::Latest, command.flag("--to-latest")),
        StartAt::Offset(offset) => (
            Target::Offset(offset),
            command.options("--to-offset", [offset]),
        ),
        StartAt::Time(at) if time(text).is_ok() => {
            (Target::Time(at), command.options("--to-datetime", [text]))
        }
        StartAt::Time(at)
            if !text.starts_with('+') && duration_ms(text).is_ok_and(|ms| ms >= 0) =>
        {
            (Target::Time(at), command.options("--by-duration", [text]))
        }
        StartAt::Time(_) => {
            return Err(ApiError::invalid("Write an age without a sign, such as 1h"));
        }
    })
}

pub async fn delete(call: &Call, Named { name }: Named) -> Result<Changed> {
    let delete = async {
        call.admin.delete_group(&name).await?;
        Ok(vec![format!("Deleted {name}.")])
    };
    call.change(Command::new("group delete").operand(&name), delete)
        .await
}
