//! `klamm txn hanging`: finds transactions that hold a partition's last stable offset forever.

use serde::Serialize;

use super::millis_since;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, age, partitions};
use klamm_admin::transactions::find_hanging;
use klamm_client::OpenTransaction;
use klamm_model::Timestamp;

/// Find transactions that are open in a partition, and that no coordinator will end
///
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
    /// The timestamp of the producer's last batch.
    last_timestamp: Timestamp,
}

impl From<OpenTransaction> for Hanging {
    fn from(open: OpenTransaction) -> Hanging {
        Hanging {
            topic: open.topic.to_string(),
            partition: open.partition,
            producer_id: open.producer.id,
            producer_epoch: open.producer.epoch,
            first_offset: open.first_offset.0,
            last_timestamp: open.last_timestamp,
        }
    }
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let found = find_hanging(&admin, &args.topics).await?;
    let hanging = Vec::from_iter(found.transactions.into_iter().map(Hanging::from));
    args.output.print(&hanging, || text(&hanging))?;
    match found.leaderless.first() {
        Some((topic, partition)) => Err(CliError::failed(format!(
            "can't check {} without a leader, such as {topic}-{partition}",
            partitions(found.leaderless.len())
        ))),
        None => Ok(()),
    }
}

fn text(hanging: &[Hanging]) -> Text {
    let Some(first) = hanging.first() else {
        return "no hanging transactions".into();
    };
    let ago = |time| format!("{} ago", age(millis_since(time)));
    let mut text = Table::new(hanging)
        .left("TOPIC", |it| &it.topic)
        .right("PARTITION", |it| it.partition)
        .right("PRODUCER", |it| it.producer_id)
        .right("EPOCH", |it| it.producer_epoch)
        .right("FIRST OFFSET", |it| it.first_offset)
        .right("LAST RECORD", |it| ago(it.last_timestamp))
        .text();
    text.push_paragraph(format!(
        "to abort the first: klamm txn abort --topic {} --partition {} --producer {}",
        first.topic, first.partition, first.producer_id
    ));
    text
}
