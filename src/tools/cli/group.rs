//! `klamm group`: manages consumer groups.

mod describe;

use serde::Serialize;

use klamm_admin::offsets::{self, Target};
use klamm_inspect::{brokers, groups};
use klamm_model::{Offset, Timestamp};

use super::choices::{duration_ms, time};
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{or_dash, print, DetailedOutput, Output, Table};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List all groups, with the number of records that each has yet to read
    ///
    /// In a file or a pipe, LAG needs --details.
    #[command(visible_alias = "ls")]
    List(List),
    Describe(describe::Args),
    /// Reset the committed offsets of a group that has no members. Without --execute, only show the changes
    Reset(Reset),
    /// Delete groups that have no members, with their committed offsets
    #[command(visible_alias = "rm")]
    Delete(Delete),
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: DetailedOutput,
}

#[derive(Debug, clap::Args)]
#[group(id = "target", required = true, multiple = false, args = [
    "to_earliest", "to_latest", "to_offset", "to_datetime", "by_duration", "shift_by",
])]
pub struct Reset {
    /// The group's ID
    group: String,
    /// Only this topic; may be repeated [default: all topics with committed offsets]
    #[arg(short, long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// To the first record
    #[arg(long)]
    to_earliest: bool,
    /// To the end, past the last record
    #[arg(long)]
    to_latest: bool,
    /// To this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// To the first record at or after this time, such as 2026-01-31T08:00:00Z or 2026-01-31T09:00:00+01:00
    #[arg(long, value_name = "TIME", value_parser = time)]
    to_datetime: Option<Timestamp>,
    /// To the first record that is at most this old, such as 2h or 30min
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    by_duration: Option<i64>,
    /// Forward by a number of records, or back if it is negative
    #[arg(long, value_name = "RECORDS", allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Apply the changes
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub struct Delete {
    /// The groups to delete
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::List(args) => list(args).await,
        Command::Describe(args) => describe::run(args).await,
        Command::Reset(args) => reset(args).await,
        Command::Delete(args) => delete(args).await,
    }
}

/// A row of `klamm group list`.
#[derive(Serialize)]
struct Listed {
    group: String,
    state: String,
    protocol: String,
    protocol_type: String,
    /// Unknown without committed offsets, and while a partition has no leader.
    lag: Option<u64>,
}

async fn list(args: List) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let (mut groups, mut missing) = groups::list(&admin, &brokers::active(&admin).await?).await;
    if let Some((broker, reason)) = missing.pop_first() {
        let message = format!("can't list the groups of broker {broker}: {reason}");
        return Err(CliError::failed(message));
    }
    groups::add_lags(&admin, &mut groups).await;
    let groups = groups.into_iter().map(|group| Listed {
        group: group.listed.group_id,
        state: group.listed.group_state,
        protocol: group.listed.group_type,
        protocol_type: group.listed.protocol_type,
        lag: group.lag,
    });
    let groups = Vec::from_iter(groups);
    args.output.format.print(&groups, || {
        let mut table = Table::new(&groups)
            .left("GROUP", |it| &it.group)
            .left("STATE", |it| &it.state)
            .left("PROTOCOL", |it| &it.protocol)
            .left("TYPE", |it| &it.protocol_type);
        if args.output.has_details() {
            table = table.right("LAG", |it| or_dash(it.lag));
        }
        table.text()
    })
}

impl Reset {
    /// The parser allows exactly one of the options.
    fn target(&self) -> Target {
        let ago = |ms| Timestamp(Timestamp::now().0.saturating_sub(ms));
        let time = self.to_datetime.or(self.by_duration.map(ago));
        match (time, self.to_offset, self.shift_by) {
            (Some(time), _, _) => Target::Time(time),
            (_, Some(offset), _) => Target::Offset(Offset(offset)),
            (_, _, Some(records)) => Target::Shift(records),
            _ if self.to_earliest => Target::Earliest,
            _ => Target::Latest,
        }
    }
}

async fn reset(args: Reset) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    if let Ok(Some(_)) = admin.describe_queue(&args.group).await {
        return Err(CliError::failed(format!(
            "{} is a share group: reset it with kafka-share-groups.sh",
            args.group
        )));
    }
    let changes = offsets::plan_reset(&admin, &args.group, &args.topics, args.target()).await?;
    if args.execute {
        offsets::reset(&admin, &args.group, &changes).await?;
    }
    args.output.print(&changes, || {
        let mut text = Table::new(&changes)
            .left("TOPIC", |it| &it.topic)
            .right("PARTITION", |it| it.partition)
            .right("FROM", |it| it.from)
            .right("TO", |it| it.to)
            .text();
        if !args.execute {
            text.push_paragraph("nothing was changed: add --execute to apply these offsets");
        }
        text
    })
}

async fn delete(args: Delete) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    for group in &args.groups {
        admin.delete_group(group).await?;
        print(&format!("deleted {group}"))?;
    }
    Ok(())
}
