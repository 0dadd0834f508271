//! `klamm log`: reads the files of a partition's directory without a broker.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use serde::Serialize;

use klamm_inspect::records::{JsonRecord, Record};
use klamm_model::{Collect, Marker, Outcome, PartitionId, plural};
use klamm_record::{Batch, BatchHeader, Codec, RecordView};
use klamm_storage::fs::RealFs;
use klamm_storage::journal;
use klamm_storage::log::{BadBytes, InspectedBatch, inspect};

use super::error::CliError;
use super::output::{Format, Output, Stdout, counted, print, warn};

/// Largest size of a batch's decompressed records.
const RECORDS_BYTES_MAX: usize = 1024 * 1024 * 1024;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Print every batch, up to the first corrupt one
    Dump(Dump),
    Verify(Verify),
}

#[derive(Debug, clap::Args)]
pub struct Dump {
    /// The partition's directory: <data>/logs/<topic id>-<partition>
    dir: PathBuf,
    /// Print the records too, aborted ones included; with --output json, print them instead of the batches
    /// and markers
    #[arg(long)]
    records: bool,
    /// Stop after N batches
    #[arg(long, value_name = "N")]
    max: Option<u64>,
    #[command(flatten)]
    output: Output,
}

/// Check every batch, and report the first corrupt byte
///
/// The broker may be running. Then a batch that is being appended may be reported as corrupt.
#[derive(Debug, clap::Args)]
pub struct Verify {
    /// Partition directories: <data>/logs/<topic id>-<partition>
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
}

pub fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Dump(args) => {
            warn_about_journals([&args.dir]);
            dump(&args)
        }
        Command::Verify(args) => {
            warn_about_journals(&args.dirs);
            let results: Vec<_> = args.dirs.iter().map(|dir| verify(dir)).collect();
            results.into_iter().collect()
        }
    }
}

fn warn_about_journals<'a>(dirs: impl IntoIterator<Item = &'a PathBuf>) {
    let data_dirs = dirs
        .into_iter()
        .filter_map(|dir| dir.join("../..").canonicalize().ok());
    for data_dir in data_dirs.collect_set() {
        if journal::is_in_use(&RealFs, &data_dir) {
            warn(&format!(
                "{} has a journal: after a power loss, its logs may lack their last records until the broker has started",
                data_dir.display()
            ));
        }
    }
}

fn verify(dir: &Path) -> Result<(), CliError> {
    let (mut batches, mut records, mut bytes) = (0, 0, 0);
    let mut offsets = None;
    let bad = walk(dir, |batch| {
        batches += 1;
        bytes += batch.bytes.len() as u64;
        let header = batch.header;
        let (first, _) = offsets.unwrap_or((header.base_offset, header.base_offset));
        offsets = Some((first, header.next_offset()));
        read_records(batch, |_| {
            records += 1;
            Ok(())
        })
    })?;
    let range = match offsets {
        Some((first, next)) => format!("offsets {first} to {}", next.0 - 1),
        None => "empty".to_owned(),
    };
    print(&format!(
        "{}: {}, {}, {}, {range}",
        dir.display(),
        counted(batches, "batch"),
        counted(records, "record"),
        counted(bytes, "byte")
    ))?;
    bad.map_or(Ok(()), |bad| Err(bad_bytes(&bad)))
}

fn dump(args: &Dump) -> Result<(), CliError> {
    let partition = partition_of(&args.dir);
    let mut out = Stdout::open()?;
    let mut left = args.max.unwrap_or(u64::MAX);
    let bad = walk(&args.dir, |batch| {
        if left == 0 {
            return Ok(ControlFlow::Break(()));
        }
        left -= 1;
        match args.output.output {
            Format::Table => dump_text(args, partition, batch, &mut out),
            Format::Json => dump_json(args, partition, batch, &mut out),
        }
    })?;
    out.flush()?;
    bad.map_or(Ok(()), |bad| Err(bad_bytes(&bad)))
}

/// Another directory would look like an empty log.
fn check_has_segments(dir: &Path) -> Result<(), CliError> {
    let failed = |error| CliError::io(dir.display().to_string(), error);
    for entry in fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            return Ok(());
        }
    }
    let message = "has no .log files, so it isn't a partition's directory";
    Err(CliError::failed(format!("{} {message}", dir.display())))
}

/// Calls `each` for every batch until it breaks or fails.
fn walk(
    dir: &Path,
    mut each: impl FnMut(InspectedBatch) -> Result<ControlFlow<()>, CliError>,
) -> Result<Option<BadBytes>, CliError> {
    check_has_segments(dir)?;
    let mut failed = None;
    let bad = inspect(&RealFs, dir, |batch| {
        each(batch).unwrap_or_else(|error| {
            failed = Some(error);
            ControlFlow::Break(())
        })
    })
    .map_err(|error| CliError::failed(error.to_string()))?;
    match failed {
        Some(error) => Err(error),
        None => Ok(bad),
    }
}

fn bad_bytes(bad: &BadBytes) -> CliError {
    CliError::failed(format!(
        "{} is corrupt at byte {}, where offset {} should start: {}",
        bad.file.display(),
        bad.position,
        bad.offset,
        bad.reason
    ))
}

/// Calls `each` for every record. Records can be malformed although header and checksum are valid, if
/// a client wrote them that way.
fn read_records(
    batch: InspectedBatch,
    mut each: impl FnMut(&RecordView<'_>) -> Result<(), CliError>,
) -> Result<ControlFlow<()>, CliError> {
    let bad = |error: klamm_record::RecordError| {
        CliError::failed(format!(
            "{}: invalid records in the batch at byte {}, offset {}: {error}",
            batch.file.display(),
            batch.position,
            batch.header.base_offset
        ))
    };
    let whole = Batch::parse(Bytes::from(batch.bytes)).map_err(bad)?;
    let records = whole.records(RECORDS_BYTES_MAX).map_err(bad)?;
    for record in &records {
        each(&record.map_err(bad)?)?;
    }
    Ok(ControlFlow::Continue(()))
}

fn dump_text(
    args: &Dump,
    partition: i32,
    batch: InspectedBatch,
    out: &mut Stdout,
) -> Result<ControlFlow<()>, CliError> {
    let header = batch.header;
    let producer = header.producer();
    let transaction = match marker(&batch) {
        Some(marker) => format!(
            "{} marker of {producer}, coordinator epoch {}  ",
            outcome(&marker),
            marker.coordinator_epoch
        ),
        None if header.attributes.is_control() => "control batch  ".to_owned(),
        None if header.attributes.is_transactional() => format!("transaction of {producer}  "),
        None => String::new(),
    };
    out.line(&format!(
        "offsets {} to {}  {}  {} bytes  {}  epoch {}  {}  {transaction}{}:{}",
        header.base_offset,
        header.last_offset(),
        plural(header.record_count, "record"),
        header.size(),
        codec(&header),
        header.leader_epoch,
        time(header.max_timestamp.0),
        batch.file.display(),
        batch.position
    ))?;
    if !args.records || header.attributes.is_control() {
        return Ok(ControlFlow::Continue(()));
    }
    read_records(batch, |record| {
        out.indent()?;
        out.json(&JsonRecord::new(&Record::raw("", partition, *record)))
    })
}

/// A batch as a line of JSON.
#[derive(Serialize)]
struct JsonBatch<'a> {
    file: &'a Path,
    position: u64,
    base_offset: i64,
    last_offset: i64,
    records: i32,
    bytes: usize,
    codec: &'static str,
    leader_epoch: i32,
    base_timestamp: i64,
    max_timestamp: i64,
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    transactional: bool,
    control: bool,
    /// "commit" or "abort", if the batch is a marker.
    #[serde(skip_serializing_if = "Option::is_none")]
    marker: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    coordinator_epoch: Option<i32>,
}

fn dump_json(
    args: &Dump,
    partition: i32,
    batch: InspectedBatch,
    out: &mut Stdout,
) -> Result<ControlFlow<()>, CliError> {
    if args.records && batch.header.attributes.is_control() {
        return Ok(ControlFlow::Continue(()));
    }
    if args.records {
        return read_records(batch, |record| {
            out.json(&JsonRecord::new(&Record::raw("", partition, *record)))
        });
    }
    let (header, marker) = (batch.header, marker(&batch));
    let line = JsonBatch {
        file: &batch.file,
        position: batch.position,
        base_offset: header.base_offset.0,
        last_offset: header.last_offset().0,
        records: header.record_count,
        bytes: header.size(),
        codec: codec(&header),
        leader_epoch: header.leader_epoch.0,
        base_timestamp: header.base_timestamp.0,
        max_timestamp: header.max_timestamp.0,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        transactional: header.attributes.is_transactional(),
        control: header.attributes.is_control(),
        marker: marker.as_ref().map(outcome),
        coordinator_epoch: marker.map(|marker| marker.coordinator_epoch),
    };
    out.json(&line)?;
    Ok(ControlFlow::Continue(()))
}

/// `None` for a batch of data, and for a control batch that isn't a valid marker.
fn marker(batch: &InspectedBatch) -> Option<Marker> {
    if !batch.header.attributes.is_control() {
        return None;
    }
    let whole = Batch::parse(Bytes::copy_from_slice(&batch.bytes)).ok()?;
    whole.marker().ok()?
}

fn outcome(marker: &Marker) -> &'static str {
    match marker.outcome {
        Outcome::Abort => "abort",
        Outcome::Commit => "commit",
    }
}

fn codec(header: &BatchHeader) -> &'static str {
    match header.attributes.codec() {
        Ok(Codec::None) => "uncompressed",
        Ok(Codec::Gzip) => "gzip",
        Ok(Codec::Snappy) => "snappy",
        Ok(Codec::Lz4) => "lz4",
        Ok(Codec::Zstd) => "zstd",
        Err(_) => "unknown codec",
    }
}

fn time(ms: i64) -> String {
    match jiff::Timestamp::from_millisecond(ms) {
        Ok(time) => time.to_string(),
        Err(_) => format!("{ms} ms"),
    }
}

/// The partition's number from the directory's name; -1 if the name has another form.
fn partition_of(dir: &Path) -> i32 {
    let name = dir.file_name().and_then(|name| name.to_str());
    let id: Option<PartitionId> = name.and_then(|name| name.parse().ok());
    id.map_or(-1, |id| id.partition)
}
