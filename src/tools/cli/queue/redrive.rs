//! `klamm queue redrive`: returns a share group's dead letters to it.

mod choice;
mod round;

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, print, warn};
use crate::schema::{AvroJsonArg, RegistryAddress};
use crate::signals::stop_signal;
use choice::Chooser;
use klamm_client::Client;
use klamm_inspect::records::Condition;
use klamm_record::Codec;
use round::{Round, Stop};

/// How long a signal waits for the open transaction, which would hold up the topic's readers until its timeout.
const FAREWELL_MAX: Duration = Duration::from_secs(3);
/// The most letters whose problems are printed.
const PROBLEMS_SHOWN: usize = 10;

/// Write a share group's dead letters to their topics again, so that it retries them
///
/// Each letter returns once, even if the command is interrupted or runs twice at the same time. Other share groups
/// skip the new records, but ordinary consumers see them. A letter that can't return stays dead, and makes the command
/// fail after it has redriven the others.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The group's ID
    group: String,
    /// Redrive only the letters that pass this filter, as in `klamm consume`; repeat the option to require several
    #[arg(long = "filter", value_name = "FILTER", value_parser = filter)]
    filters: Vec<Condition>,
    /// Filter the bytes of keys and values, without their schemas
    #[arg(long)]
    raw: bool,
    /// Give up the letters that lack their record, or are from partitions that the group no longer reads
    #[arg(long)]
    skip_unknown: bool,
    /// Also redrive to compacted topics, where a job replaces any newer value of its key
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    avro_json: AvroJsonArg,
    #[command(flatten)]
    registry: RegistryAddress,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// An unset variable must not choose all letters.
fn filter(text: &str) -> Result<Condition, String> {
    match text.trim() {
        "" => Err("it is empty; leave it out to redrive all letters".into()),
        _ => text.parse(),
    }
}

/// What outlasts a round.
#[derive(Default)]
struct Progress {
    /// The letters in committed transactions.
    redriven: Cell<u64>,
    is_interrupted: Cell<bool>,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let (client, progress) = (args.bootstrap.connect().await?, Progress::default());
    let mut redriving = pin!(redrive(&args, &client, &progress));
    let outcome = tokio::select! {
        outcome = &mut redriving => outcome,
        signal = stop_signal() => {
            signal?;
            progress.is_interrupted.set(true);
            timeout(FAREWELL_MAX, redriving).await.unwrap_or(Err(CliError::Interrupted))
        }
    };
    if outcome.is_ok() || progress.redriven.get() > 0 {
        print(&format!(
            "redrove {}",
            counted(progress.redriven.get(), "dead letter")
        ))?;
    }
    outcome
}

async fn redrive(args: &Args, client: &Client, progress: &Progress) -> Result<(), CliError> {
    let mut chooser = Chooser::new(args, &client.admin()).await?;
    // Old consumers can't read zstd, so it is used only if a letter needs it.
    let mut codec = Codec::None;
    let problems = loop {
        match Round::run(client, &args.group, codec, &mut chooser, progress).await {
            Ok(problems) => break problems,
            Err(Stop::NeedsCompression) => codec = Codec::Zstd,
            Err(Stop::Failed(error)) => return Err(error),
        }
    };
    problems
        .iter()
        .take(PROBLEMS_SHOWN)
        .for_each(|problem| warn(problem));
    match problems.len() as u64 {
        0 => Ok(()),
        count => Err(CliError::failed(format!(
            "{} couldn't be redriven, and can be tried again",
            counted(count, "dead letter")
        ))),
    }
}
