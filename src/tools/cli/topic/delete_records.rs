//! `klamm topic delete-records`: moves the start of a topic's partitions.

use serde::Serialize;

use klamm_client::StartAt;
use klamm_inspect::records::{offsets_at, position, readable_ranges};
use klamm_model::Offset;

use crate::connection::Bootstrap;
use crate::consume::requested_partitions;
use crate::error::CliError;
use crate::output::{Output, Table};

/// Delete the oldest records of a topic. Without --execute, only show which
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic's name
    name: String,
    /// The first record to keep: an offset, a time such as 2026-01-31T12:00:00Z, an age such as 7d, or end to keep none
    #[arg(long, value_name = "WHERE", value_parser = position)]
    before: StartAt,
    /// Only this partition; repeat the option for several [default: all]
    #[arg(short, long = "partition", value_name = "N")]
    partitions: Vec<i32>,
    /// Delete the records
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

/// How a partition's first offset changes.
#[derive(Serialize)]
struct Deletion {
    partition: i32,
    from: Offset,
    to: Offset,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let partitions = requested_partitions(&admin, &args.name, &args.partitions).await?;
    let partitions = partitions
        .into_iter()
        .map(|it| (args.name.as_str().into(), it));
    let (ranges, mut unavailable) = readable_ranges(&admin, partitions).await;
    if let Some((_, error)) = unavailable.pop_first() {
        return Err(error.into());
    }
    // A timestamp, or an offset that was meant for another partition, must not empty this one.
    if let StartAt::Offset(offset) = args.before
        && let Some(((_, partition), range)) = ranges.iter().find(|(_, it)| it.end < offset)
    {
        return Err(CliError::failed(format!(
            "partition {partition} ends at offset {}, before {offset}; to delete all its records, use --before end",
            range.end
        )));
    }
    let mut deletions = Vec::new();
    for (key, mut to) in offsets_at(&admin, &ranges, args.before).await? {
        let (partition, from) = (key.1, ranges[&key].start);
        if args.execute && to > from {
            to = admin.delete_records(&args.name, partition, to).await?;
        }
        deletions.push(Deletion {
            partition,
            from,
            to,
        });
    }
    args.output.print(&deletions, || {
        let mut text = Table::new(&deletions)
            .right("PARTITION", |it| it.partition)
            .right("START", |it| it.from)
            .right("NEW START", |it| it.to)
            .right("RECORDS", |it| it.to - it.from)
            .text();
        if !args.execute {
            text.push_paragraph("nothing was deleted: add --execute to delete these records");
        }
        text
    })
}
