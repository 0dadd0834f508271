//! `klamm queue work`: runs a command for each record.
//!
//! Each of its slots is a member of the group with a connection of its own, and runs one job at a time.

mod group;
mod job;
mod lock;
mod process;
mod program;
mod slot;

use std::cell::Cell;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;
use tokio::time::{self, sleep};
use tokio_util::sync::CancellationToken;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{inform, warn};
use crate::schema::{AvroJsonArg, RegistryAddress};
use crate::suggest;
use group::Rules;
use klamm_client::Admin;
use klamm_inspect::units::duration;
use slot::Slot;

/// How often an idle worker looks whether it should end.
const WAIT: Duration = Duration::from_millis(250);
/// How often it checks that the brokers answer and the topic exists.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// Two signals within this time count as one: `timeout` sends its signal to the worker, and again to their group.
const SIGNAL_ECHO: Duration = Duration::from_millis(100);
/// How long a worker that stops at once may take to give its jobs back.
const FAREWELL_MAX: Duration = Duration::from_secs(1);

/// Run a command for each record of a topic, and share the records with other workers
///
/// The command gets the record's value on stdin. Its environment has KLAMM_TOPIC, KLAMM_PARTITION, KLAMM_OFFSET,
/// KLAMM_TIMESTAMP (in milliseconds), KLAMM_DELIVERY_COUNT and KLAMM_RECORD_KEY, and a header such as trace-id as
/// KLAMM_HEADER_TRACE_ID. Exit code 0 accepts the record, 65 makes it a dead letter, and any other retries it.
///
/// The record's lock is renewed while the command runs. If the lock is lost or the worker dies, the command and its
/// children are killed. After SIGTERM or Ctrl-C the worker finishes its jobs, and a second signal kills them.
///
/// A new group reads committed records from the first one on, waits a second before the first retry, and writes dead
/// letters to dlq.GROUP, unless it has other configs.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic with the jobs
    topic: String,
    /// The share group [default: the topic's name]
    #[arg(short, long)]
    group: Option<String>,
    /// Run this many jobs at once, at most 256
    #[arg(short = 'P', long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    concurrency: u16,
    /// Retry a job that takes longer than this, such as 30s. It gets SIGTERM, and SIGKILL five seconds later
    #[arg(long, value_name = "DURATION", value_parser = timeout)]
    timeout: Option<Duration>,
    /// Exit after this many deliveries
    #[arg(short = 'n', long, value_name = "N")]
    max: Option<u64>,
    /// Exit when the group has finished all records of the topic, including delayed records and retries
    #[arg(long)]
    until_empty: bool,
    /// Give the command JSON for a value with a schema from the registry. A value that doesn't match its schema
    /// becomes a dead letter
    #[arg(long)]
    decode: bool,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
    #[command(flatten)]
    avro_json: AvroJsonArg,
    #[command(flatten)]
    registry: RegistryAddress,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

fn timeout(text: &str) -> Result<Duration, String> {
    let timeout = duration(text)?;
    (!timeout.is_zero())
        .then_some(timeout)
        .ok_or_else(|| "it must be above 0; leave it out for no limit".into())
}

/// What the slots share.
struct Worker {
    args: Args,
    rules: Rules,
    /// Held during a job's last retry. A job that kills the worker must not take other jobs with it to the dead letters.
    last_retry: Mutex<()>,
    /// How many more deliveries the slots may ask for.
    deliveries_left: Cell<u64>,
    /// Cancelled when no more jobs may begin.
    finishing: CancellationToken,
    /// Cancelled when the running jobs must be killed.
    aborting: CancellationToken,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    program::check(Path::new(&args.command[0]))?;
    let client = args.bootstrap.connect().await?;
    let (admin, group) = (
        client.admin(),
        args.group.clone().unwrap_or_else(|| args.topic.clone()),
    );
    suggest::topic(&admin, admin.describe_topic(&args.topic)).await?;
    let worker = Worker {
        rules: group::prepare(&admin, &group, &args.topic).await?,
        last_retry: Mutex::default(),
        deliveries_left: args.max.unwrap_or(u64::MAX).into(),
        finishing: CancellationToken::new(),
        aborting: CancellationToken::new(),
        args,
    };
    let slots =
        try_join_all((0..worker.args.concurrency).map(|_| Slot::join(&worker, &client, &group)))
            .await?;
    let work = async {
        let outcomes = join_all(slots.into_iter().map(Slot::run)).await;
        worker.finishing.cancel();
        outcomes.into_iter().collect::<Result<(), _>>()
    };
    let outcome = tokio::select! {
        biased;
        error = worker.obey_signals() => Err(error),
        () = watch_topic(&admin, &worker.args.topic) => unreachable!("it never ends"),
        (worked, watched) = join(work, worker.finish_when_empty(&admin, &group)) => worked.and(watched),
    };
    match worker.aborting.is_cancelled() {
        true => Err(CliError::Interrupted),
        false => outcome,
    }
}

impl Worker {
    /// Returns if the slots haven't ended soon after a second signal.
    async fn obey_signals(&self) -> CliError {
        // Two handlers do nothing. After Ctrl-Z, the jobs would continue without their locks. And if the worker's parent
        // ignores SIGCHLD, their exit codes would be lost.
        let handlers = [Signal::TERM, Signal::INT, Signal::TSTP, Signal::CHILD]
            .map(|kind| signal(SignalKind::from_raw(kind.as_raw())));
        let [Ok(mut terminate), Ok(mut interrupt), Ok(_), Ok(_)] = handlers else {
            return CliError::failed("can't handle signals");
        };
        let mut next_signal =
            async || tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} };
        next_signal().await;
        self.finishing.cancel();
        _ = time::timeout(SIGNAL_ECHO, next_signal()).await;
        tokio::select! {
            () = next_signal() => {}
            () = sleep(2 * WAIT) => {
                inform("waiting for the running jobs; a second signal kills them");
                next_signal().await;
            }
        }
        self.aborting.cancel();
        sleep(FAREWELL_MAX).await;
        CliError::Interrupted
    }

    /// For `--until-empty`. After an error that waiting wouldn't cure, the worker finishes too.
    async fn finish_when_empty(&self, admin: &Admin, group: &str) -> Result<(), CliError> {
        if !self.args.until_empty {
            return Ok(());
        }
        let watch = async {
            loop {
                sleep(WAIT).await;
                match group::is_empty(admin, group, &self.args.topic).await {
                    Ok(true) => return Ok(()),
                    Err(error) if !error.is_retriable() => return Err(error.into()),
                    Ok(false) | Err(_) => {}
                }
            }
        };
        let outcome = self.finishing.run_until_cancelled(watch).await;
        self.finishing.cancel();
        match outcome {
            Some(outcome) => outcome,
            None if self.args.max.is_some() && self.deliveries_left.get() == 0 => Ok(()),
            // A script must not continue as if the queue were empty.
            None => Err(CliError::Interrupted),
        }
    }
}

/// A member retries silently, so a worker without its brokers or its topic would look idle.
async fn watch_topic(admin: &Admin, topic: &str) {
    let mut was_reachable = true;
    loop {
        sleep(WATCH_INTERVAL).await;
        let problem = match time::timeout(WATCH_INTERVAL, admin.describe_topic(topic)).await {
            Ok(described) => described.err().map(|error| error.to_string()),
            Err(_) => Some("no broker answers".into()),
        };
        match (was_reachable, &problem) {
            (true, Some(problem)) => warn(&format!("waiting for {topic}: {problem}")),
            (false, None) => inform(&format!("{topic} is available again")),
            _ => {}
        }
        was_reachable = problem.is_none();
    }
}
