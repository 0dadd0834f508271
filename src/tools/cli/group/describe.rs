//! `klamm group describe`: shows a group's members, committed offsets and lag.

use std::time::Duration;

use serde::Serialize;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{DetailedOutput, Table, Text, or_dash};
use klamm_client::{Admin, PartitionLag};
use klamm_inspect::brokers;
use klamm_inspect::diagnosis::{Diagnosis, diagnose};
use klamm_inspect::names::closest;

/// Shorter times are shown with tenths of a second.
const SHORT: Duration = Duration::from_secs(100);

/// Show a group's members, committed offsets and lag
///
/// LAG is the number of records after the committed offset. BEHIND is the age of the first of them,
/// by its timestamp and this machine's clock. If the group lags, the last lines say why. In a file or
/// a pipe, they need --details.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The group's ID
    group: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: DetailedOutput,
}

#[derive(Serialize)]
struct Described {
    group: String,
    state: String,
    /// The assignor. In a classic group it is empty unless the group is stable.
    protocol: String,
    members: Vec<Member>,
    partitions: Vec<Progress>,
    diagnosis: Diagnosis,
}

#[derive(Serialize)]
struct Member {
    member_id: String,
    instance_id: Option<String>,
    client_id: String,
    host: String,
    /// The member's epoch in the consumer protocol; null in a classic group.
    epoch: Option<i32>,
}

/// A partition's progress. Values that are unknown or don't exist are null.
#[derive(Serialize)]
struct Progress {
    topic: String,
    partition: i32,
    committed: Option<i64>,
    end: Option<i64>,
    /// Number of records after the committed offset.
    lag: Option<i64>,
    /// Age of the first of them.
    lag_seconds: Option<f64>,
    member_id: Option<String>,
    /// Why the end is unknown.
    error: Option<String>,
}

impl From<PartitionLag> for Progress {
    fn from(lag: PartitionLag) -> Progress {
        Progress {
            topic: lag.topic.to_string(),
            partition: lag.partition,
            committed: lag.committed.map(|offset| offset.0),
            end: lag.end.as_ref().ok().map(|offset| offset.0),
            lag: lag.records(),
            lag_seconds: lag.behind.map(|behind| behind.as_secs_f64()),
            member_id: lag.member_id,
            error: lag.end.err().map(|error| error.to_string()),
        }
    }
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let Some(group) = admin.group_members(&args.group).await? else {
        return Err(no_such_group(&admin, &args.group).await);
    };
    let lags = admin.group_lag(&group).await?;
    let diagnosis = diagnose(&admin, &brokers::active(&admin).await?, &group, &lags).await;
    let members = group.members.into_iter();
    let described = Described {
        group: group.group_id,
        state: group.state,
        protocol: group.protocol,
        members: members
            .map(|member| Member {
                member_id: member.member_id,
                instance_id: member.instance_id,
                client_id: member.client_id,
                host: member.host,
                epoch: member.epoch,
            })
            .collect(),
        partitions: lags.into_iter().map(Progress::from).collect(),
        diagnosis,
    };
    args.output.format.print(&described, || {
        let mut text = text(&described);
        if args.output.has_details() {
            text.push_paragraph(explanation(&described.diagnosis));
        }
        text
    })
}

async fn no_such_group(admin: &Admin, typed: &str) -> CliError {
    let groups = admin.list_groups().await.unwrap_or_default();
    if groups
        .iter()
        .any(|it| it.group_id == typed && it.group_type == "share")
    {
        return CliError::failed(format!(
            "{typed} is a share group: see `klamm queue describe`"
        ));
    }
    CliError::failed(
        match closest(typed, groups.iter().map(|it| &*it.group_id)) {
            Some(meant) => format!("there is no group {typed}; did you mean {meant}?"),
            None => format!("there is no group {typed}"),
        },
    )
}

fn text(group: &Described) -> Text {
    let mut heading = format!("{}: {}", group.group, group.state);
    if !group.protocol.is_empty() {
        heading += &format!(", {}", group.protocol);
    }
    let mut text = Text::from(heading);
    text.push_paragraph(members(group));
    text.push_paragraph(partitions(group));
    let errors = group.partitions.iter().filter_map(|it| it.error.clone());
    text.push(Text::from_iter(errors));
    text
}

fn explanation(diagnosis: &Diagnosis) -> Text {
    if diagnosis.evidence.is_empty() {
        return Text::default();
    }
    let mut text = Text::from(&*diagnosis.summary);
    text.push(Text::from_iter(
        diagnosis.evidence.iter().map(|it| format!("  {it}")),
    ));
    text.push(Text::from_iter(diagnosis.remedy.map(str::to_owned)));
    text
}

fn members(group: &Described) -> Text {
    Table::new(&group.members)
        .left("MEMBER", |it| &it.member_id)
        .left("INSTANCE", |it| it.instance_id.as_deref().unwrap_or(""))
        .left("CLIENT", |it| &it.client_id)
        .left("HOST", |it| &it.host)
        .right("EPOCH", |it| or_dash(it.epoch))
        .text_unless_empty()
}

fn partitions(group: &Described) -> Text {
    Table::new(&group.partitions)
        .left("TOPIC", |it| &it.topic)
        .right("PARTITION", |it| it.partition)
        .right("COMMITTED", |it| or_dash(it.committed))
        .right("END", |it| or_dash(it.end))
        .right("LAG", |it| or_dash(it.lag))
        .right("BEHIND", |it| or_dash(it.lag_seconds.map(seconds)))
        .left("MEMBER", |it| or_dash(it.member_id.as_ref()))
        .text_unless_empty()
}

fn seconds(seconds: f64) -> String {
    match seconds < SHORT.as_secs_f64() {
        true => format!("{seconds:.1} s"),
        false => format!("{seconds:.0} s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_values_are_dashes() {
        assert_eq!(or_dash(None::<i64>), "-");
        assert_eq!(or_dash(Some(seconds(0.04))), "0.0 s");
        assert_eq!(or_dash(Some(seconds(99.96))), "100.0 s");
        assert_eq!(or_dash(Some(seconds(3661.4))), "3661 s");
    }
}
