//! The common part of the loads that write: options, warm-up, and the measured result.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::batches::{Batches, error_in};
use super::broker::{Broker, Usage, usage_rows};
use super::machine::{Disk, measure_disk};
use super::offsets::Ends;
use super::report::{Latencies, Percentiles};
use super::request_loop::{closed_loop, open_loop};
use super::spread::{Connection, on_connections};
use super::target::Target;
use super::wire::Wire;
use crate::choices::Acks;
use crate::error::CliError;
use crate::output::{Output, counted, per_second};
use klamm_protocol::{metadata, produce};
use klamm_record::Codec;

/// Keeps the end of a load within the clock's range, even at one record a second.
pub const RECORDS_MAX: u64 = 1_000_000_000_000_000_000;
/// By default the warm-up writes the number of records divided by this.
const WARM_UP_DIVISOR: u64 = 20;
/// Time between two checks whether all records are committed.
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Fails when no record was committed for this long.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Resolution of the kernel's CPU times: a measurement waits for the last tick.
const TICK: Duration = Duration::from_millis(10);

#[derive(Debug, clap::Args)]
pub struct Writing {
    #[command(flatten)]
    target: Target,
    /// Number of records to write before the measurement [default: a twentieth of --records]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=RECORDS_MAX))]
    warm_up: Option<u64>,
    /// Size of each record's value
    #[arg(long, default_value_t = 100, value_name = "BYTES")]
    pub record_size: usize,
    /// The acknowledgement to wait for
    #[arg(long, value_enum, default_value_t = Acks::All)]
    pub acks: Acks,
    /// Also measure the disk, immediately before and after; that writes 1.6 GB
    #[arg(long)]
    with_machine: bool,
    /// Directory in which --with-machine writes; choose one on the broker's disk
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    #[command(flatten)]
    pub output: Output,
}

/// What a command writes, and how.
pub struct Load<'a> {
    pub connections: usize,
    pub records: u64,
    pub batch_records: u64,
    pub codec: Codec,
    /// The most unanswered requests on a connection.
    pub in_flight: &'a (dyn Fn(&Connection) -> usize + Sync),
    /// Records per second over all connections. Without it, as many as the broker acknowledges.
    pub rate: Option<u64>,
}

/// The result of the measurement.
#[derive(Debug, Serialize)]
pub struct Written {
    pub partitions: usize,
    pub records: u64,
    pub failed_records: u64,
    /// The first error.
    pub first_failure: Option<String>,
    pub record_size: usize,
    /// Time until the last record was acknowledged, or with acks=0 read by the broker. At least what --rate allows.
    pub seconds: f64,
    pub records_per_s: u64,
    /// Time from a request to its acknowledgement; with --rate from when it was due.
    pub latency: Option<Percentiles>,
    /// Use until all records were committed, which may be after the last acknowledgement.
    pub broker: Option<Usage>,
    pub broker_cpu_us_per_record: Option<f64>,
    /// Measured before and after the load.
    pub disk: Option<[Disk; 2]>,
}

impl Writing {
    pub fn measure(&self, load: &Load<'_>) -> Result<Written, CliError> {
        let mut wire = self.target.connect()?;
        let topic = self.target.create()?;
        let broker = Broker::find(&mut wire)?;
        let mut ends = Ends::of(&topic)?;
        let mut write = |records| {
            let before = ends.sum()?;
            let (elapsed, outcomes) = on_connections(&topic, load.connections, |wire, it| {
                self.write_part(load, wire, &it, it.part_of(records))
            })?;
            let outcome = Outcome::sum(outcomes);
            settle(&mut ends, before, outcome.records)?;
            Ok::<_, CliError>((elapsed.as_secs_f64(), outcome))
        };
        let warm_up = self.warm_up.unwrap_or(load.records / WARM_UP_DIVISOR);
        if warm_up > 0 {
            write(warm_up)?;
        }
        let disk = || (self.with_machine.then(|| measure_disk(&self.dir))).transpose();
        let disk_before = disk()?;
        let watch = broker.map(|broker| broker.watch());
        let (seconds, outcome) = write(load.records)?;
        let usage = watch.and_then(|watch| watch.stop());
        let records = outcome.records;
        Ok(Written {
            partitions: topic.leaders.len(),
            records,
            failed_records: outcome.failed_records,
            first_failure: outcome.first_failure,
            record_size: self.record_size,
            seconds,
            records_per_s: per_second(records, seconds),
            latency: (self.acks != Acks::None).then(|| outcome.latencies.percentiles()),
            broker_cpu_us_per_record: usage.as_ref().and_then(|it| it.us_per_record(records)),
            broker: usage,
            disk: disk_before.zip(disk()?).map(Into::into),
        })
    }

    /// Writes one connection's records.
    fn write_part(
        &self,
        load: &Load<'_>,
        mut wire: Wire,
        connection: &Connection,
        records: u64,
    ) -> Result<Outcome, CliError> {
        let (topic, partitions) = (&self.target.topic, connection.partitions().to_vec());
        let mut batches = Batches::new(topic, partitions, self.acks, load.codec, self.record_size);
        let mut left = records;
        let next = || {
            let size = left.min(load.batch_records);
            left -= size;
            (size > 0).then(|| batches.request(size)).transpose()
        };
        let mut outcome = Outcome::default();
        // Only the last batch may have fewer records. It is assumed to be answered last; if it isn't, the
        // counts are wrong by one batch at most.
        let mut answered = 0;
        let done = |response: produce::Response, latency| {
            let size = load.batch_records.min(records - answered);
            answered += size;
            outcome.count(size, latency, error_in(&response));
        };
        let in_flight = (load.in_flight)(connection).max(1);
        let time_for =
            |records| (load.rate).map_or(Duration::ZERO, |rate| connection.time_for(records, rate));
        let (interval, end) = (
            time_for(load.batch_records),
            Instant::now() + time_for(records),
        );
        match (self.acks, load.rate) {
            (Acks::None, _) => {
                without_acks(&mut wire, interval, next)?;
                outcome.records = records;
            }
            (_, None) => closed_loop::<produce::Api>(&mut wire, in_flight, next, done)?,
            (_, Some(_)) => open_loop::<produce::Api>(&mut wire, interval, in_flight, next, done)?,
        }
        // A batch is sent at the start of its time. Without the rest of the last one's, the rate would seem higher.
        sleep_until(end);
        Ok(outcome)
    }
}

/// With acks=0 there are no responses. The response to a final Metadata request shows that the broker has read all
/// records from the connection.
fn without_acks(
    wire: &mut Wire,
    interval: Duration,
    mut next: impl FnMut() -> Result<Option<produce::Request>, CliError>,
) -> Result<metadata::Response, CliError> {
    let mut due = Instant::now();
    while let Some(request) = next()? {
        sleep_until(due);
        due += interval;
        wire.queue::<produce::Api>(&request)?;
        wire.flush()?;
    }
    wire.call::<metadata::Api>(&metadata::Request {
        topics: Some(vec![]),
        allow_auto_topic_creation: false,
        ..Default::default()
    })
}

fn sleep_until(time: Instant) {
    thread::sleep(time.saturating_duration_since(Instant::now()));
}

impl Written {
    pub fn broker_rows(&self) -> Vec<(&'static str, String)> {
        usage_rows(&self.broker, self.broker_cpu_us_per_record)
    }

    /// An error if any record failed.
    pub fn result(self) -> Result<(), CliError> {
        let records = counted(self.failed_records, "record");
        match self.first_failure {
            None => Ok(()),
            Some(reason) => Err(CliError::failed(format!("{records} failed: {reason}"))),
        }
    }
}

/// The results of written records.
#[derive(Default)]
struct Outcome {
    records: u64,
    failed_records: u64,
    /// The first error.
    first_failure: Option<String>,
    /// Latencies of successful requests.
    latencies: Latencies,
}

impl Outcome {
    /// Counts the response to a request with this number of records.
    fn count(&mut self, records: u64, latency: Duration, error: Option<String>) {
        match error {
            None => {
                self.latencies.record(latency);
                self.records += records;
            }
            Some(reason) => {
                self.failed_records += records;
                self.first_failure.get_or_insert(reason);
            }
        }
    }

    fn sum(outcomes: Vec<Outcome>) -> Outcome {
        let mut sum = Outcome::default();
        for outcome in outcomes {
            sum.latencies.add(&outcome.latencies);
            sum.records += outcome.records;
            sum.failed_records += outcome.failed_records;
            sum.first_failure = sum.first_failure.or(outcome.first_failure);
        }
        sum
    }
}

/// Waits until `records` more than `before` are committed: with acks=0 and acks=1 the broker still
/// appends and syncs when the load is over, and that CPU time has to be counted.
fn settle(ends: &mut Ends<'_>, before: u64, records: u64) -> Result<(), CliError> {
    let mut last = 0;
    let mut last_at = Instant::now();
    loop {
        let written = ends.sum()?.saturating_sub(before);
        if written >= records {
            thread::sleep(TICK);
            return Ok(());
        }
        if written > last {
            (last, last_at) = (written, Instant::now());
        } else if last_at.elapsed() > SETTLE_TIMEOUT {
            return Err(CliError::failed(format!(
                "not all records were committed: only {written} of {records}"
            )));
        }
        thread::sleep(SETTLE_POLL_INTERVAL);
    }
}
