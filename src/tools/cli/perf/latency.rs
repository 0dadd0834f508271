//! `klamm perf latency`: measures the time until a single record is acknowledged.

use super::report::lines;
use super::writing::{Load, RECORDS_MAX, Writing, Written};
use crate::choices::Acks;
use crate::error::CliError;
use crate::output::{Text, partitions, thousands};
use klamm_record::Codec;

/// So high that the limit never slows an open loop down: a broker this far behind has failed.
const OPEN_LOOP_IN_FLIGHT_MAX: usize = 100_000;

/// Measure the time until a single record is acknowledged
///
/// Sends each record in its own Produce request, without batching, over one connection (or several,
/// with --connections). Up to --in-flight requests are pipelined. With --rate, records are sent at
/// that rate however fast the broker answers, and a record's latency counts from the time at which
/// it was due.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Number of records to write
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = clap::value_parser!(u64).range(..=RECORDS_MAX))]
    records: u64,
    /// Maximum number of unacknowledged records over all connections
    #[arg(long, default_value_t = 1, value_name = "N", conflicts_with = "rate")]
    in_flight: usize,
    /// Records per second over all connections
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    /// Number of connections, each with its own threads
    #[arg(long, default_value_t = 1, value_name = "N")]
    connections: usize,
    #[command(flatten)]
    writing: Writing,
}

pub fn run(args: Args) -> Result<(), CliError> {
    if args.writing.acks == Acks::None {
        return Err(CliError::Usage(
            "--acks 0 can't be used here: without acknowledgements there is no latency to measure"
                .into(),
        ));
    }
    let written = args.writing.measure(&Load {
        connections: args.connections,
        records: args.records,
        batch_records: 1,
        codec: Codec::None,
        in_flight: &|connection| match args.rate {
            None => connection.part_of(args.in_flight as u64) as usize,
            Some(_) => OPEN_LOOP_IN_FLIGHT_MAX,
        },
        rate: args.rate,
    })?;
    args.writing.output.print(&written, || text(&written))?;
    written.result()
}

fn text(written: &Written) -> Text {
    let records = format!(
        "{} to {} in {:.3} s; {} failed",
        thousands(written.records),
        partitions(written.partitions),
        written.seconds,
        written.failed_records
    );
    let rate = format!("{} records/s", thousands(written.records_per_s));
    let mut rows = vec![("records", records), ("rate", rate)];
    rows.extend(written.latency.as_ref().map(|it| ("latency", it.line())));
    rows.extend(written.broker_rows());
    if let Some([before, after]) = &written.disk {
        let rates = before.synced_1_mib.compared_with(&after.synced_1_mib);
        let [before, after] = [before, after].map(|disk| disk.synced_4_kib_latency.line());
        rows.push(("disk, 4 KiB and a sync, before", before));
        rows.push(("disk, 4 KiB and a sync, after", after));
        rows.push(("disk, a sync each MiB", rates));
    }
    lines(&rows)
}
