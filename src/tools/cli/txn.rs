//! `klamm txn`: shows and aborts transactions.

mod abort;
mod hanging;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use klamm_client::{Admin, TransactionDescription};
use klamm_model::{Timestamp, millis};

use super::choices::duration;
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{Output, Table, Text, age, joined, or_dash};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    #[command(visible_alias = "ls")]
    List(List),
    /// Show the open or last transaction of a transactional ID
    Describe(Describe),
    Hanging(hanging::Args),
    Abort(abort::Args),
}

/// List transactional IDs and the states of their transactions
///
/// OPEN FOR is measured with this machine's clock.
#[derive(Debug, clap::Args)]
pub struct List {
    /// Only transactions that have been open for longer than this, such as 30s or 1m
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    older: Option<Duration>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub struct Describe {
    /// The transactional ID
    id: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::List(args) => list(args).await,
        Command::Describe(args) => describe(args).await,
        Command::Hanging(args) => hanging::run(args).await,
        Command::Abort(args) => abort::run(args).await,
    }
}

#[derive(Serialize)]
struct Described {
    transactional_id: String,
    state: String,
    /// Whether the last abort was caused by the timeout.
    timed_out: bool,
    producer_id: i64,
    producer_epoch: i16,
    coordinator: i32,
    timeout_ms: i64,
    /// Null unless a transaction is open.
    open_for_ms: Option<i64>,
    /// The partitions of the open transaction, by topic.
    partitions: BTreeMap<String, Vec<i32>>,
}

impl From<TransactionDescription> for Described {
    fn from(transaction: TransactionDescription) -> Described {
        let mut partitions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in &transaction.partitions {
            partitions
                .entry(topic.to_string())
                .or_default()
                .push(*partition);
        }
        let started_at = transaction.started_at.filter(|_| transaction.is_open());
        Described {
            transactional_id: transaction.transactional_id,
            state: transaction.state,
            timed_out: transaction.timed_out,
            producer_id: transaction.producer.id,
            producer_epoch: transaction.producer.epoch,
            coordinator: transaction.coordinator.0,
            timeout_ms: millis(transaction.timeout),
            open_for_ms: started_at.map(millis_since),
            partitions,
        }
    }
}

impl Described {
    fn state(&self) -> String {
        match self.timed_out && self.state.ends_with("Abort") {
            true => format!("{} (timed out)", self.state),
            false => self.state.clone(),
        }
    }
}

fn millis_since(time: Timestamp) -> i64 {
    Timestamp::now().0.saturating_sub(time.0).max(0)
}

async fn list(args: List) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let listed = admin.list_transactions(args.older).await?;
    let listed: Vec<Described> = listed.into_iter().map(Described::from).collect();
    let partitions = |it: &Described| it.partitions.values().map(Vec::len).sum::<usize>();
    args.output.print(&listed, || {
        Table::new(&listed)
            .left("TRANSACTIONAL ID", |it| &it.transactional_id)
            .left("STATE", Described::state)
            .right("OPEN FOR", |it| or_dash(it.open_for_ms.map(age)))
            .right("PARTITIONS", partitions)
            .right("PRODUCER", |it| it.producer_id)
            .right("EPOCH", |it| it.producer_epoch)
            .right("COORDINATOR", |it| it.coordinator)
            .text()
    })
}

async fn find(admin: &Admin, id: &str) -> Result<TransactionDescription, CliError> {
    if id.is_empty() {
        return Err(CliError::Usage("the transactional id is empty".into()));
    }
    let found = admin.describe_transaction(id).await?;
    found.ok_or_else(|| CliError::failed(format!("there is no transactional id {id}")))
}

async fn describe(args: Describe) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let described = Described::from(find(&admin, &args.id).await?);
    args.output.print(&described, || describe_text(&described))
}

fn describe_text(it: &Described) -> Text {
    let mut heading = format!("{}: {}", it.transactional_id, it.state());
    if let Some(open_for_ms) = it.open_for_ms {
        heading += &format!(", open for {}", age(open_for_ms));
    }
    let mut text = Text::from(heading);
    text.push(format!(
        "producer {} in epoch {}, timeout {}, coordinator {}",
        it.producer_id,
        it.producer_epoch,
        age(it.timeout_ms),
        it.coordinator
    ));
    let topics = Table::new(&it.partitions)
        .left("TOPIC", |(topic, _)| topic)
        .left("PARTITIONS", |(_, partitions)| joined(partitions));
    text.push_paragraph(topics.text_unless_empty());
    text
}
