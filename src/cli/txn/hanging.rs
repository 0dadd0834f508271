//! `klamm txn hanging`: finds transactions that hold a partition's last stable offset for ever.

use std::collections::BTreeSet;

use serde::Serialize;

use super::millis_since;
use crate::connect::Bootstrap;
use crate::error::CliError;
use crate::output::{age, table, Column, Output, Text};
use klamm_client::OpenTransaction;

/// A transaction hangs if it is open in a partition although no coordinator has it there. Consumers of
/// committed records can't read past it, and no timeout ends it. A transaction that is only slow, or
/// is ending just now, isn't shown: see `klamm txn list --older`.
///
/// Partitions without a leader can't be checked; then the command fails after showing the others.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only this topic; may be repeated [default: all topics]
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Hanging {
    topic: String,
    partition: i32,
    producer_id: i64,
    producer_epoch: i16,
    first_offset: i64,
    /// Of the producer's last batch, in milliseconds.
    last_timestamp: i64,
}

impl From<OpenTransaction> for Hanging {
    fn from(open: OpenTransaction) -> Hanging {
        Hanging {
            topic: open.topic.to_string(),
            partition: open.partition,
            producer_id: open.producer.id,
            producer_epoch: open.producer.epoch,
            first_offset: open.first_offset.0,
            last_timestamp: open.last_timestamp.0,
        }
    }
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.connect().await?.admin();
    let mut topics = match args.topics.is_empty() {
        true => admin.list_topics().await?,
        false => Vec::new(),
    };
    for name in &args.topics {
        topics.push(admin.describe_topic(name).await?);
    }
    let (mut led, mut leaderless) = (BTreeSet::new(), BTreeSet::new());
    for topic in &topics {
        for partition in &topic.partitions {
            match partition.leader {
                Some(_) => led.insert((topic.name.clone(), partition.index)),
                None => leaderless.insert((topic.name.clone(), partition.index)),
            };
        }
    }
    let open = admin.open_transactions(&led).await?;
    let hanging = admin.hanging_among(open).await?;
    let hanging: Vec<Hanging> = hanging.into_iter().map(Hanging::from).collect();
    args.output.print(&hanging, |hanging| text(hanging))?;
    match leaderless.first() {
        Some((topic, partition)) => Err(CliError::failed(format!(
            "can't check {} without a leader, such as {topic}-{partition}",
            crate::output::partitions(leaderless.len())
        ))),
        None => Ok(()),
    }
}

fn text(hanging: &[Hanging]) -> Text {
    let Some(first) = hanging.first() else {
        return "no hanging transactions".into();
    };
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("PARTITION"),
        Column::Right("PRODUCER"),
        Column::Right("EPOCH"),
        Column::Right("FIRST OFFSET"),
        Column::Right("LAST RECORD"),
    ];
    let rows = hanging.iter().map(|it| {
        let last = klamm_model::Timestamp(it.last_timestamp);
        vec![
            it.topic.clone(),
            it.partition.to_string(),
            it.producer_id.to_string(),
            it.producer_epoch.to_string(),
            it.first_offset.to_string(),
            format!("{} ago", age(millis_since(last))),
        ]
    });
    let mut text = table(&columns, rows);
    text.push_paragraph(format!(
        "to abort the first: klamm txn abort --topic {} --partition {} --producer {}",
        first.topic, first.partition, first.producer_id
    ));
    text
}
