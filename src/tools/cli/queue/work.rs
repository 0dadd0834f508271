//! `klamm queue work`: runs a command for each record.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::pin::pin;
use std::process::{Command, ExitStatus, Stdio};
use std::slice;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::program;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{inform, warn};
use crate::signals::stop_signal;
use crate::suggest;
use klamm_client::{AcknowledgeType, Admin, ClientError, ConfigScope, QueueConsumer, QueueRecord};
use klamm_inspect::dead_letters;
use klamm_model::queue::{DEAD_LETTER_TOPIC_CONFIG, OFFSET_RESET_CONFIG};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

/// EX_DATAERR of sysexits.h.
const REJECT_CODE: i32 = 65;
/// How often an idle worker looks for a signal.
const WAIT: Duration = Duration::from_millis(250);
/// A longer key could keep the command from starting.
const KEY_BYTES_MAX: usize = 32 * 1024;

/// Run a command for each record of a topic, and share the records with other workers
///
/// The command gets the record's value on stdin, and KLAMM_TOPIC, KLAMM_PARTITION, KLAMM_OFFSET,
/// KLAMM_DELIVERY_COUNT and KLAMM_RECORD_KEY in its environment. Exit code 0 accepts the record, 65 makes it a
/// dead letter, and any other retries it. Its lock is renewed while the command runs. A key with a NUL byte or more
/// than 32 KiB is left out.
///
/// A new group reads committed records from the first one on, waits a second before the first retry, and writes dead
/// letters to dlq.GROUP, unless it has other configs. SIGTERM ends the worker after its current record.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic with the jobs
    topic: String,
    /// The share group [default: the topic's name]
    #[arg(short, long)]
    group: Option<String>,
    /// Exit after this many deliveries
    #[arg(short = 'n', long, value_name = "N")]
    max: Option<u64>,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    program::check(Path::new(&args.command[0]))?;
    let client = args.bootstrap.connect().await?;
    let (admin, group) = (client.admin(), args.group.as_ref().unwrap_or(&args.topic));
    suggest::topic(&admin, admin.describe_topic(&args.topic)).await?;
    if admin.describe_queue(group).await?.is_none() && admin.group_members(group).await?.is_none() {
        match configure(&admin, group).await {
            Err(error) if error.code().is_some_and(|it| it.is_denial()) => warn(&format!(
                "can't configure the new group, so it may skip existing records: {error}"
            )),
            configured => configured?,
        }
    }
    let mut queue = client.queue_consumer(group, &[&args.topic]).await?;
    if let Ok(None) = dead_letters::topic_of(&admin, group).await {
        warn(&format!(
            "records that keep failing will be skipped, unless you run `klamm config set --group {group} {DEAD_LETTER_TOPIC_CONFIG}=dlq.NAME`"
        ));
    }
    let outcome = work(&args, &mut queue).await;
    queue.close().await;
    outcome
}

/// With Kafka's defaults, a group would skip the jobs that are waiting, and drop those that fail.
async fn configure(admin: &Admin, group: &str) -> Result<(), ClientError> {
    let scope = ConfigScope::Group(group.into());
    let current = admin.describe_configs_of(&scope).await?;
    let is_legal = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    let defaults = [
        (OFFSET_RESET_CONFIG, "earliest".into()),
        ("share.isolation.level", "read_committed".into()),
        ("klamm.share.retry.backoff.ms", "1000".into()),
        (
            DEAD_LETTER_TOPIC_CONFIG,
            format!("dlq.{}", group.replace(|it| !is_legal(it), "-")),
        ),
    ];
    for (name, value) in defaults {
        if current
            .iter()
            .any(|it| it.name == name && it.config_source == ConfigSource::DefaultConfig as i8)
        {
            admin
                .alter_configs_of(&scope, &[(name.into(), AlterConfigOp::Set, Some(value))])
                .await?;
        }
    }
    Ok(())
}

async fn work(args: &Args, queue: &mut QueueConsumer) -> Result<(), CliError> {
    let (mut stop, mut deliveries) = (pin!(stop_signal()), 0);
    while Some(deliveries) != args.max {
        if let Some(stopped) = stop.as_mut().now_or_never() {
            return stopped;
        }
        match queue.receive(1, WAIT).await.map(|mut it| it.pop()) {
            Ok(Some(job)) => {
                process(&args.command, queue, &job).await?;
                deliveries += 1;
            }
            Ok(None) => {}
            Err(error) if error.is_retriable() => warn(&error.to_string()),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

async fn process(
    words: &[OsString],
    queue: &mut QueueConsumer,
    job: &QueueRecord,
) -> Result<(), CliError> {
    let name = format!("offset {} of {}-{}", job.offset, job.topic, job.partition);
    let mut acknowledge = async |kind| {
        if let Err(error) = queue.acknowledge(slice::from_ref(job), kind).await {
            warn(&format!("{name} may be delivered again: {error}"));
        }
    };
    let (command, input) = (command(words, job), job.value.clone().unwrap_or_default());
    let mut running = spawn_blocking(move || execute(command, &input));
    let ended = loop {
        match timeout(job.lock_duration / 3, &mut running).await {
            Ok(ended) => break ended.unwrap_or_else(|panic| Err(panic.into())),
            Err(_) => acknowledge(AcknowledgeType::Renew).await,
        }
    };
    let status =
        ended.map_err(|it| CliError::io(format!("can't run {}", words[0].display()), it))?;

    let kind = match status.code() {
        Some(0) => AcknowledgeType::Accept,
        Some(REJECT_CODE) => AcknowledgeType::Reject,
        _ => AcknowledgeType::Release,
    };
    match kind {
        AcknowledgeType::Accept => {}
        AcknowledgeType::Reject => inform(&format!("{name} is rejected")),
        _ => inform(&format!(
            "{name} failed in delivery {} ({status})",
            job.delivery_count
        )),
    }
    acknowledge(kind).await;
    Ok(())
}

fn command(words: &[OsString], job: &QueueRecord) -> Command {
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .stdin(Stdio::piped())
        .env("KLAMM_TOPIC", &*job.topic)
        .env("KLAMM_PARTITION", job.partition.to_string())
        .env("KLAMM_OFFSET", job.offset.to_string())
        .env("KLAMM_DELIVERY_COUNT", job.delivery_count.to_string());
    match job
        .key
        .as_ref()
        .filter(|it| it.len() <= KEY_BYTES_MAX && !it.contains(&0))
    {
        Some(key) => command.env("KLAMM_RECORD_KEY", OsStr::from_bytes(key)),
        None => command.env_remove("KLAMM_RECORD_KEY"),
    };
    command
}

fn execute(mut command: Command, input: &[u8]) -> io::Result<ExitStatus> {
    let mut child = command.spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A command needn't read its input.
        _ = stdin.write_all(input);
    }
    child.wait()
}
