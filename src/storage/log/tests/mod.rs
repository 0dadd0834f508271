//! The log, step by step, in memory and on a real file system.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::segment::LOG_SUFFIX;
use super::*;
use crate::fs::{FaultyFs, RealFs, create_dir_durably};
use crate::log_marker::LogLocation;
use klamm_record::{Batch, BatchBuilder, BatchHeader, Codec, ProducerStamp};

mod checkpoint_batches;
mod corruption;
mod direct;
mod directory;
mod disk_errors;
mod epochs;
mod every_file;
mod full_disk;
mod markers;
mod power_loss;
mod preallocation;
mod producers;
mod read;
mod recovery;
pub(super) mod repair;
mod retention;
mod sendfile;
mod sync;
mod timestamps;
mod torn;
mod unreadable;

pub(super) const DIR: &str = "/data/logs/t-0";
pub(super) const NOW: Timestamp = Timestamp(1_700_000_000_000);
pub(super) const EPOCH: LeaderEpoch = LeaderEpoch(0);
const MARKER: &str = "/data/witnesses/t-0";

/// Makes the directories that hold the logs and their marker files, as the data directory does.
pub(super) fn make_parent(fs: &FaultyFs) {
    for file in [DIR, MARKER] {
        create_dir_durably(fs, Path::new(file).parent().unwrap()).unwrap();
    }
}

/// A batch of `records` records whose values have `value_bytes` bytes; its timestamps ascend by
/// one from `at`.
pub(super) fn batch_at(
    at: Timestamp,
    records: usize,
    value_bytes: usize,
    stamp: ProducerStamp,
    codec: Codec,
) -> Batch {
    let mut builder = BatchBuilder::with_capacity(0);
    for n in 0..records {
        let value = vec![b'a' + (n % 26) as u8; value_bytes];
        builder.append(Timestamp(at.0 + n as i64), None, Some(&value), &[]);
    }
    Batch::parse(builder.build(codec, stamp).unwrap()).unwrap()
}

pub(super) fn batch(records: usize, value_bytes: usize) -> Batch {
    batch_at(NOW, records, value_bytes, ProducerStamp::NONE, Codec::None)
}

pub(super) fn stamp(producer_id: i64, base_sequence: i32) -> ProducerStamp {
    ProducerStamp {
        producer_id,
        producer_epoch: 0,
        base_sequence,
    }
}

pub(super) fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 16 << 10,
        index_interval_bytes: 1 << 10,
        ..LogConfig::default()
    }
}

type Found = Result<Option<TimestampedOffset>, LogError>;

impl Log {
    /// Closes the log, and waits for it.
    pub(super) fn close(&mut self) -> Result<(), LogError> {
        self.begin_close()?.run()
    }

    pub(super) fn find_timestamp(&self, at: Timestamp, upper: Offset) -> Found {
        self.plan_lookup(TimestampQuery::AtOrAfter(at), upper).run()
    }

    fn max_timestamp(&self, upper: Offset) -> Found {
        self.plan_lookup(TimestampQuery::Largest, upper).run()
    }
}

pub(super) fn location() -> LogLocation {
    LogLocation {
        dir: DIR.into(),
        marker: LogMarker::at(MARKER.into()),
    }
}

pub(super) fn open(fs: &FaultyFs, config: LogConfig) -> Result<Log, LogError> {
    make_parent(fs);
    let fs = Arc::new(fs.clone());
    Log::open(
        fs,
        &location(),
        config,
        Shutdown::Unclean,
        NOW,
        Lease::none(),
    )
}

fn open_real(dir: &Path) -> Log {
    let fs = Arc::new(RealFs);
    Log::open(
        fs,
        &LogLocation::unmarked(dir),
        config(),
        Shutdown::Clean,
        NOW,
        Lease::none(),
    )
    .unwrap()
}

pub(super) fn append(log: &mut Log, batches: &[Batch]) -> Vec<Offset> {
    let appended = log.append(batches, EPOCH, NOW).unwrap();
    appended
        .into_iter()
        .map(|a| a.unwrap().base_offset)
        .collect()
}

pub(super) fn sync(log: &mut Log) {
    if let Some(job) = log.begin_sync() {
        job.run().unwrap();
        log.complete_sync(job.covers());
    }
}

/// Everything from `from` on, read plan by plan.
pub(super) fn read_all_from(log: &Log, from: Offset) -> Result<Vec<u8>, LogError> {
    let mut all = Vec::new();
    let mut next = from;
    while next < log.end_offset() {
        let plan = log.plan_read(next, log.end_offset(), 3_000, FirstBatch::Always)?;
        let bytes = match plan.read_cached()? {
            Some(bytes) => bytes,
            None => plan.read()?,
        };
        assert!(!bytes.is_empty(), "nothing to read at {next}");
        let mut rest = bytes.clone();
        while !rest.is_empty() {
            let header = BatchHeader::decode(&rest).unwrap();
            next = header.next_offset();
            rest = rest.slice(header.size()..);
        }
        all.extend_from_slice(&bytes);
    }
    Ok(all)
}

/// The bytes that the log must serve of a batch.
pub(super) fn stamped(batch: &Batch, base_offset: Offset, epoch: LeaderEpoch) -> Vec<u8> {
    let mut bytes = batch.bytes().to_vec();
    bytes[..8].copy_from_slice(&base_offset.0.to_be_bytes());
    bytes[12..16].copy_from_slice(&epoch.0.to_be_bytes());
    bytes
}

fn segments(fs: &FaultyFs) -> Vec<String> {
    let mut names = fs.list(Path::new(DIR)).unwrap();
    names.retain(|name| name.ends_with(LOG_SUFFIX));
    names
}

pub(super) fn fill(log: &mut Log, batches: usize) -> Vec<u8> {
    let mut all = Vec::new();
    for n in 0..batches {
        let batch = batch(1 + n % 5, [10, 100, 700, 3_000][n % 4]);
        let base = append(log, std::slice::from_ref(&batch))[0];
        all.extend(stamped(&batch, base, EPOCH));
    }
    all
}

/// The place that the error names.
fn corrupt_at<T>(result: Result<T, LogError>) -> (PathBuf, u64) {
    match result {
        Err(LogError::Corrupt { file, position, .. }) => (file, position),
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("the damage wasn't noticed"),
    }
}
