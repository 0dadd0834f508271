//! `klamm txn abort`: ends a transaction through its coordinator, or in one partition.

use super::find;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::print;
use klamm_client::Admin;

/// Abort the transaction of a transactional ID, or a hanging one in a partition
///
/// With a transactional ID, the coordinator aborts the open transaction in all its partitions and
/// fences the producer, whose application usually has to be restarted. A commit that begins just
/// before that is completed.
///
/// With --topic, --partition and --producer, an abort marker is written into this one partition. That
/// is for the transactions that `klamm txn hanging` shows.
#[derive(Debug, clap::Args)]
#[group(id = "which", required = true, multiple = false, args = ["id", "topic"])]
pub struct Args {
    /// The transactional ID
    #[arg(conflicts_with_all = ["partition", "producer", "force"])]
    id: Option<String>,
    /// The topic of a hanging transaction
    #[arg(long, value_name = "TOPIC", requires_all = ["partition", "producer"])]
    topic: Option<String>,
    /// Its partition
    #[arg(long, value_name = "N", requires = "topic")]
    partition: Option<i32>,
    /// Its producer ID
    #[arg(long, value_name = "N", requires = "topic")]
    producer: Option<i64>,
    /// Write the marker without asking the coordinators. If one knows the transaction, it may commit it
    /// in the other partitions
    #[arg(long, requires = "topic")]
    force: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    match (&args.topic, args.partition, args.producer) {
        (Some(topic), Some(partition), Some(producer)) => {
            in_partition(&admin, &args, (topic, partition), producer).await
        }
        _ => by_id(&admin, args.id.as_deref().unwrap_or_default()).await,
    }
}

async fn by_id(admin: &Admin, id: &str) -> Result<(), CliError> {
    let transaction = find(admin, id).await?;
    match &*transaction.state {
        "Ongoing" => {
            admin.fence_producer(&transaction).await?;
            print(&format!(
                "fenced the producer of {id}; its transaction is aborted unless its commit had begun"
            ))
        }
        "PrepareAbort" => print(&format!("the transaction of {id} is already being aborted")),
        "PrepareCommit" => Err(CliError::failed(format!(
            "the transaction of {id} is being committed, and can no longer be aborted"
        ))),
        state => Err(CliError::failed(format!(
            "{id} has no open transaction: its state is {state}"
        ))),
    }
}

async fn in_partition(
    admin: &Admin,
    args: &Args,
    (topic, partition): (&str, i32),
    producer: i64,
) -> Result<(), CliError> {
    let place = format!("partition {topic}-{partition}");
    let partitions = [(topic.into(), partition)].into();
    let mut open = admin.open_transactions(&partitions).await?;
    open.retain(|it| it.producer.id == producer);
    if open.is_empty() {
        let message = format!("producer {producer} has no open transaction in {place}");
        return Err(CliError::failed(message));
    }
    if !args.force {
        open = admin.hanging_among(open).await?;
    }
    let Some(open) = open.first() else {
        let known = admin.transactions_of(&[producer].into()).await?;
        let advice = match known.iter().find(|it| it.is_open()) {
            Some(known) => format!(
                "its coordinator knows it; abort it in all its partitions with `klamm txn abort {}`, or only here with --force",
                known.transactional_id
            ),
            None => "it has just ended".to_owned(),
        };
        return Err(CliError::failed(format!(
            "the transaction of producer {producer} in {place} isn't hanging: {advice}"
        )));
    };
    admin.abort_in_partition(open).await?;
    print(&format!(
        "aborted the transaction of producer {producer} in {place}, which began at offset {}",
        open.first_offset
    ))
}
