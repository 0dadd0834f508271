//! `klamm perf consume`: measures the throughput of reading.

use std::collections::HashMap;
use std::hint::black_box;

use bytes::Bytes;
use clap::ValueEnum;
use serde::Serialize;

use super::broker::{Broker, Usage, usage_rows};
use super::offsets::offsets;
use super::report::{lines, mb_per_s, rate_row};
use super::spread::on_connections;
use super::target::Target;
use super::wire::{Wire, check};
use crate::error::CliError;
use crate::output::{Output, Text, per_second, thousands};
use klamm_model::{LeaderEpoch, Offset, TopicId};
use klamm_protocol::fetch;
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm_record::{Batch, BatchHeader, RecordError};

/// The records exist, so no fetch should wait. This limits the wait if the broker has a bug.
const MAX_WAIT_MS: i32 = 1_000;

/// Largest size of a batch's decompressed records.
const RECORDS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Measure read throughput
///
/// Reads each partition from its start to its present end, with one fetch in flight for each
/// partition. The checksum of every batch is verified; with --check records every record is parsed
/// too, as a consumer does.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    target: Target,
    /// Number of connections, each with its own thread. They divide the partitions; if they are more, some
    /// partitions are read several times
    #[arg(long, default_value_t = 1, value_name = "N")]
    consumers: usize,
    /// Maximum size of a fetch, which reads one partition
    #[arg(long, default_value_t = 1024 * 1024, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(1..))]
    fetch_bytes: i32,
    /// Number of times to read everything; in the first round the broker may have to read from disk
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// How to check each batch
    #[arg(long, value_enum, default_value_t = Check::Checksums, value_name = "WHAT")]
    check: Check,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Check {
    /// Verify the checksum
    Checksums,
    /// Verify the checksum, decompress the batch, and parse each record
    Records,
}

/// The result of the measurement.
#[derive(Debug, Serialize)]
struct Report {
    check: Check,
    records: u64,
    /// Size of the batches as they are stored.
    bytes: u64,
    seconds: f64,
    records_per_s: u64,
    mb_per_s: f64,
    broker: Option<Usage>,
    broker_cpu_us_per_record: Option<f64>,
}

#[derive(Default)]
struct Count {
    records: u64,
    bytes: u64,
}

pub fn run(args: Args) -> Result<(), CliError> {
    let mut wire = args.target.connect()?;
    let topic = args.target.find()?;
    let broker = Broker::find(&mut wire)?;
    let watch = broker.map(|broker| broker.watch());
    let (elapsed, counts) = on_connections(&topic, args.consumers, |mut wire, connection| {
        let mut count = Count::default();
        for _ in 0..args.rounds {
            read_all(&args, &mut wire, connection.partitions(), &mut count)?;
        }
        Ok(count)
    })?;
    let usage = watch.and_then(|watch| watch.stop());
    let seconds = elapsed.as_secs_f64();
    let records = counts.iter().map(|count| count.records).sum();
    let bytes = counts.iter().map(|count| count.bytes).sum();
    let report = Report {
        check: args.check,
        records,
        bytes,
        seconds,
        records_per_s: per_second(records, seconds),
        mb_per_s: mb_per_s(bytes, seconds),
        broker_cpu_us_per_record: usage.as_ref().and_then(|it| it.us_per_record(records)),
        broker: usage,
    };
    args.output.print(&report, || text(&report))
}

/// Reads these partitions over one connection.
fn read_all(
    args: &Args,
    wire: &mut Wire,
    partitions: &[i32],
    count: &mut Count,
) -> Result<(), CliError> {
    let topic = &args.target.topic;
    let starts = offsets(wire, topic, partitions, EARLIEST_TIMESTAMP)?;
    let ends = offsets(wire, topic, partitions, LATEST_TIMESTAMP)?;
    // Queues a fetch unless the partition is at its end, and returns its entry for `in_flight`.
    let fetch = |wire: &mut Wire, partition: i32, from: Offset| {
        if from >= ends[&partition] {
            return Ok::<_, CliError>(None);
        }
        let request = fetch_request(topic, partition, from, args.fetch_bytes, MAX_WAIT_MS);
        let id = wire.queue::<fetch::Api>(&request)?;
        Ok(Some((id, (partition, from))))
    };
    let mut in_flight = HashMap::new();
    for partition in partitions {
        in_flight.extend(fetch(wire, *partition, starts[partition])?);
    }
    wire.flush()?;
    let mut frames = Vec::new();
    while !in_flight.is_empty() {
        wire.receive(&mut frames)?;
        for frame in frames.drain(..) {
            let (id, response) = wire.decode::<fetch::Api>(&frame)?;
            let Some((partition, from)) = in_flight.remove(&id) else {
                continue;
            };
            let records = records_of(response)?;
            let batches = whole_batches(&records).map_err(|it| CliError::failed(it.to_string()))?;
            let next = batches.last().map_or(from, |(it, _)| it.next_offset());
            // Send the next fetch before checking these batches, to keep the broker busy.
            in_flight.extend(fetch(wire, partition, next)?);
            wire.flush()?;
            for (header, bytes) in batches {
                let checked = match args.check {
                    Check::Checksums => header.check_crc(bytes),
                    Check::Records => parse_records(records.slice_ref(bytes)),
                };
                let first = header.base_offset;
                checked.map_err(|error| CliError::failed(format!("at offset {first}: {error}")))?;
                count.records += u64::try_from(header.next_offset() - first.max(from)).unwrap_or(0);
            }
            count.bytes += records.len() as u64;
        }
    }
    Ok(())
}

/// A request for a single partition.
pub fn fetch_request(
    topic: &str,
    partition: i32,
    from: Offset,
    max_bytes: i32,
    max_wait_ms: i32,
) -> fetch::Request {
    fetch::Request {
        max_wait_ms,
        min_bytes: 1,
        max_bytes,
        topics: vec![fetch::FetchTopic {
            topic: topic.to_owned(),
            topic_id: TopicId::NONE,
            partitions: vec![fetch::FetchPartition {
                partition,
                current_leader_epoch: LeaderEpoch::NONE,
                fetch_offset: from,
                partition_max_bytes: max_bytes,
                ..Default::default()
            }],
        }],
        ..Default::default()
    }
}

/// The records in the response to a [`fetch_request`].
pub fn records_of(response: fetch::Response) -> Result<Bytes, CliError> {
    check("Fetch", response.error_code)?;
    let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
    match partitions.next() {
        Some(data) => check("Fetch", data.error_code).map(|()| data.records.0),
        None => Err(CliError::failed("Fetch: the response lacks the partition")),
    }
}

/// A batch that is cut off at the end is ignored.
fn whole_batches(mut records: &[u8]) -> Result<Vec<(BatchHeader, &[u8])>, RecordError> {
    let mut batches = Vec::new();
    while records.len() >= BatchHeader::LEN {
        let header = BatchHeader::decode(records)?;
        let Some(bytes) = records.split_off(..header.size()) else {
            break;
        };
        batches.push((header, bytes));
    }
    Ok(batches)
}

fn parse_records(bytes: Bytes) -> Result<(), RecordError> {
    let batch = Batch::parse(bytes)?;
    for record in &batch.records(RECORDS_BYTES_MAX)? {
        black_box(record?);
    }
    Ok(())
}

fn text(report: &Report) -> Text {
    let records = format!("{} in {:.3} s", thousands(report.records), report.seconds);
    let checked = match report.check {
        Check::Checksums => "the checksum is verified, no record is parsed",
        Check::Records => "the checksum is verified, every record is parsed",
    };
    let mut rows = vec![("records", records), ("each batch", checked.into())];
    rows.push(rate_row(report.records_per_s, report.mb_per_s));
    rows.extend(usage_rows(&report.broker, report.broker_cpu_us_per_record));
    lines(&rows)
}
