//! `klamm group reset` and `klamm queue reset`.

use crate::choices::{duration_ms, time};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table};
use klamm_admin::offsets::{self, OffsetChange, Target};
use klamm_model::{Offset, Timestamp};

#[derive(Debug, clap::Args)]
#[group(id = "target", required = true, multiple = false, args = [
    "to_earliest", "to_latest", "to_offset", "to_datetime", "by_duration", "shift_by",
])]
pub struct Args {
    /// The group's ID
    group: String,
    /// Only this topic, or some of its partitions as in orders:0,2; may be repeated [default: all topics in which the group has offsets]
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

impl Args {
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

pub async fn consumer_group(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    if let Ok(Some(_)) = admin.describe_queue(&args.group).await {
        return Err(CliError::failed(format!(
            "{} is a share group: reset it with `klamm queue reset`",
            args.group
        )));
    }
    let changes = offsets::plan_reset(&admin, &args.group, &args.topics, args.target()).await?;
    if args.execute {
        offsets::reset(&admin, &args.group, &changes).await?;
    }
    print(&args, &changes)
}

pub async fn share_group(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let changes =
        offsets::plan_queue_reset(&admin, &args.group, &args.topics, args.target()).await?;
    if args.execute {
        offsets::reset_queue(&admin, &args.group, &changes).await?;
    }
    print(&args, &changes)
}

fn print(args: &Args, changes: &[OffsetChange]) -> Result<(), CliError> {
    args.output.print(&changes, || {
        let mut text = Table::new(changes)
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
