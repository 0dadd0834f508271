//! `klamm perf produce`: measures the throughput of writing.

use serde::Serialize;

use super::machine::Disk;
use super::report::{Rate, lines, mb_per_s, rate_row};
use super::writing::{Load, RECORDS_MAX, Writing, Written};
use crate::choices::Compression;
use crate::error::CliError;
use crate::output::{Text, thousands};

/// Upper limit for a record's size in a batch beyond its value.
const RECORD_OVERHEAD_BYTES: usize = 24;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Number of records to write
    #[arg(long, default_value_t = 1_000_000, value_name = "N", value_parser = clap::value_parser!(u64).range(..=RECORDS_MAX))]
    records: u64,
    /// Maximum number of records in a batch
    #[arg(long, default_value_t = 1000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    batch_records: u64,
    /// Maximum size of a batch before compression
    #[arg(long, default_value_t = 1024 * 1024, value_name = "BYTES")]
    batch_bytes: usize,
    /// Compression of batches
    #[arg(long, value_enum, default_value_t = Compression::None)]
    codec: Compression,
    /// Number of connections, each with its own thread
    #[arg(long, default_value_t = 1, value_name = "N")]
    producers: usize,
    /// Maximum number of unacknowledged batches on each connection
    #[arg(long, default_value_t = 8, value_name = "N")]
    in_flight: usize,
    /// Records per second over all connections, sent in full batches [default: as many as the broker acknowledges]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    #[command(flatten)]
    writing: Writing,
}

/// The result of the measurement.
#[derive(Debug, Serialize)]
struct Report {
    #[serde(flatten)]
    written: Written,
    batch_records: u64,
    /// Counts only the records' values.
    mb_per_s: f64,
    /// Relative to the better of the two disk measurements, before and after.
    percent_of_disk_1_mib: Option<f64>,
    percent_of_disk_4_mib: Option<f64>,
}

pub fn run(args: Args) -> Result<(), CliError> {
    let written = args.writing.measure(&Load {
        connections: args.producers,
        records: args.records,
        batch_records: args.records_per_batch(),
        codec: args.codec.codec(),
        in_flight: &|_| args.in_flight,
        rate: args.rate,
    })?;
    let report = report(&args, written);
    args.writing.output.print(&report, || text(&report))?;
    report.written.result()
}

impl Args {
    /// The number of records in a full batch.
    fn records_per_batch(&self) -> u64 {
        let fit = self.batch_bytes / (self.writing.record_size + RECORD_OVERHEAD_BYTES);
        self.batch_records.min(fit as u64).max(1)
    }
}

fn report(args: &Args, written: Written) -> Report {
    let bytes = written.records * written.record_size as u64;
    let rate = mb_per_s(bytes, written.seconds);
    let percent_of = |rate_of: fn(&Disk) -> f64| {
        let disk = written.disk.as_ref()?;
        let best = disk.iter().map(rate_of).fold(0.0, f64::max);
        (best > 0.0).then(|| (rate / best * 1000.0).round() / 10.0)
    };
    Report {
        batch_records: args.records_per_batch(),
        mb_per_s: rate,
        percent_of_disk_1_mib: percent_of(|disk| disk.synced_1_mib.median_mb_per_s),
        percent_of_disk_4_mib: percent_of(|disk| disk.synced_4_mib.median_mb_per_s),
        written,
    }
}

fn text(report: &Report) -> Text {
    let written = &report.written;
    let records = format!(
        "{} of {} B in {:.3} s, up to {} per batch; {} failed",
        thousands(written.records),
        written.record_size,
        written.seconds,
        report.batch_records,
        written.failed_records
    );
    let rate = rate_row(written.records_per_s, report.mb_per_s);
    let mut rows = vec![("records", records), rate];
    rows.extend((written.latency.as_ref()).map(|it| ("batch latency", it.line())));
    rows.extend(written.broker_rows());
    if let Some([before, after]) = &written.disk {
        let line = |before: &Rate, after, percent: Option<f64>| {
            let (rates, percent) = (before.compared_with(after), percent.unwrap_or(0.0));
            format!("{rates}: the records reach {percent:.0} %")
        };
        let (small, large) = (report.percent_of_disk_1_mib, report.percent_of_disk_4_mib);
        let small = line(&before.synced_1_mib, &after.synced_1_mib, small);
        let large = line(&before.synced_4_mib, &after.synced_4_mib, large);
        rows.push(("disk, a sync each MiB", small));
        rows.push(("disk, a sync each 4 MiB", large));
    }
    lines(&rows)
}
