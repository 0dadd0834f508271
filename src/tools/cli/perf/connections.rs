//! `klamm perf connections`: measures a broker's CPU and memory use for idle connections.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;

use super::broker::{Broker, Usage};
use super::consume::{fetch_request, records_of};
use super::offsets::offsets;
use super::report::lines;
use super::target::Target;
use super::wire::Wire;
use crate::error::CliError;
use crate::output::{Output, Text, counted, thousands};
use klamm_model::Offset;
use klamm_protocol::{fetch, list_offsets};

/// Stack of a polling thread; the default would be a waste for thousands of them.
const STACK_BYTES: usize = 256 * 1024;
const FETCH_BYTES: i32 = 1024 * 1024;
/// Time for the broker to free the memory used to set up the connections, before it is measured.
const SETTLE: Duration = Duration::from_millis(500);

/// Measure the broker's CPU and memory use for idle connections
///
/// Opens connections and monitors the broker's process while they wait. Use a freshly started broker:
/// after a load its heap has free space, and connections that fit into it seem to need no memory.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    target: Target,
    /// Open N connections that do nothing
    #[arg(long, value_name = "N", required_unless_present = "long_poll")]
    idle: Option<usize>,
    /// Open N connections that each wait for the next record of --topic
    #[arg(long, value_name = "N", conflicts_with = "idle")]
    long_poll: Option<usize>,
    /// Timeout of a long poll, after which it is repeated
    #[arg(long, default_value_t = 5_000, value_name = "MS", value_parser = clap::value_parser!(i32).range(1..20_000))]
    max_wait_ms: i32,
    /// How long to monitor the broker
    #[arg(long, default_value_t = 10, value_name = "SECONDS")]
    seconds: u64,
    #[command(flatten)]
    output: Output,
}

/// The result of the measurement.
#[derive(Debug, Serialize)]
struct Report {
    connections: usize,
    /// Number of answered fetches over all connections.
    polls: u64,
    rss_before_kib: u64,
    rss_with_connections_kib: u64,
    kib_per_connection: f64,
    /// Use while the connections waited.
    broker: Usage,
}

pub fn run(args: Args) -> Result<(), CliError> {
    let count = args.idle.or(args.long_poll).unwrap_or(0);
    raise_file_limit(count)?;
    let mut wire = args.target.connect()?;
    let broker = Broker::find(&mut wire)?.ok_or_else(|| {
        CliError::failed(
            "can't find the broker's process: this command needs the broker's machine, \
             Linux, and a broker whose binary is named klamm",
        )
    })?;
    let end = match args.long_poll {
        Some(_) => Some(end_of_topic(&args, &mut wire)?),
        None => None,
    };
    let rss_before_kib = broker.rss_kib().ok_or_else(gone)?;
    let wires: Vec<Wire> = (0..count)
        .map(|_| args.target.connect())
        .collect::<Result<_, _>>()?;

    let (usage, polls) = match end {
        Some(end) => watch_polling(&args, &broker, wires, end)?,
        None => (watch(&args, &broker)?, 0),
    };
    let grown = usage.rss_after_kib.saturating_sub(rss_before_kib);
    let report = Report {
        connections: count,
        polls,
        rss_before_kib,
        rss_with_connections_kib: usage.rss_after_kib,
        kib_per_connection: (grown as f64 / count.max(1) as f64 * 10.0).round() / 10.0,
        broker: usage,
    };
    args.output.print(&report, || text(&report))
}

fn gone() -> CliError {
    CliError::failed("the broker's process has ended")
}

/// The broker's use of CPU and memory during `--seconds`.
fn watch(args: &Args, broker: &Broker) -> Result<Usage, CliError> {
    thread::sleep(SETTLE);
    let watch = broker.watch();
    thread::sleep(Duration::from_secs(args.seconds));
    watch.stop().ok_or_else(gone)
}

/// The broker's use of CPU and memory while each connection waits for a record, and the number of
/// fetches that timed out without one.
fn watch_polling(
    args: &Args,
    broker: &Broker,
    wires: Vec<Wire>,
    end: Offset,
) -> Result<(Usage, u64), CliError> {
    let polls = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let mut waiting = Vec::with_capacity(wires.len());
        for mut wire in wires {
            let (polls, is_over) = (&polls, &is_over);
            let thread = thread::Builder::new()
                .stack_size(STACK_BYTES)
                .spawn_scoped(scope, move || poll(args, &mut wire, end, polls, is_over));
            waiting.push(thread);
        }
        let usage = watch(args, broker);
        let polls = polls.load(Ordering::Relaxed);
        is_over.store(true, Ordering::Relaxed);
        for thread in waiting {
            let thread = thread.map_err(|error| CliError::io("can't start a thread", error))?;
            let result = thread.join();
            result.map_err(|_| CliError::failed("a polling thread panicked"))??;
        }
        Ok((usage?, polls))
    })
}

/// The end offset of the topic's first partition, at which the long polls wait.
fn end_of_topic(args: &Args, wire: &mut Wire) -> Result<Offset, CliError> {
    let topic = args.target.create()?;
    let ends = offsets(wire, &topic.name, &[0], list_offsets::LATEST_TIMESTAMP)?;
    Ok(ends[&0])
}

/// Repeats a long poll at the partition's end until `is_over`.
fn poll(
    args: &Args,
    wire: &mut Wire,
    end: Offset,
    polls: &AtomicU64,
    is_over: &AtomicBool,
) -> Result<(), CliError> {
    let request = fetch_request(&args.target.topic, 0, end, FETCH_BYTES, args.max_wait_ms);
    while !is_over.load(Ordering::Relaxed) {
        records_of(wire.call::<fetch::Api>(&request)?)?;
        polls.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}

/// Each connection is an open file, and the usual soft limit is 1024.
fn raise_file_limit(connections: usize) -> Result<(), CliError> {
    const OTHER_FILES: u64 = 64;
    let needed = connections as u64 + OTHER_FILES;
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_none_or(|current| current >= needed) {
        return Ok(());
    }
    let raised = Rlimit {
        current: Some(limit.maximum.map_or(needed, |maximum| maximum.min(needed))),
        maximum: limit.maximum,
    };
    if raised.current < Some(needed) {
        return Err(CliError::failed(format!(
            "{connections} connections need {needed} open files, but the limit is {}: raise it with \
             ulimit -n",
            raised.current.unwrap_or(0)
        )));
    }
    setrlimit(Resource::Nofile, raised)
        .map_err(|error| CliError::io("can't raise the limit of open files", error.into()))
}

fn text(report: &Report) -> Text {
    let waiting = thousands(report.connections as u64);
    let polls = counted(report.polls, "poll");
    let memory = format!(
        "{:.1} KiB each ({} KiB before, {} KiB with them)",
        report.kib_per_connection,
        thousands(report.rss_before_kib),
        thousands(report.rss_with_connections_kib)
    );
    let cpu = format!("{:.1} % of a core", report.broker.cpu_percent);
    lines(&[
        (
            "connections",
            format!("{waiting} waiting, {polls} answered"),
        ),
        ("memory", memory),
        ("broker CPU", cpu),
    ])
}
