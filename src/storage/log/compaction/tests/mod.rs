//! Compaction against a model of what was appended.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::super::tests::{DIR, NOW, location, make_parent, read_all_from, stamp, sync};
use super::*;
use crate::fs::{FaultyFs, Random};
use crate::log::{LogConfig, Shutdown};
use klamm_model::LeaderEpoch;
use klamm_record::{Batch, BatchBuilder, BatchHeader, Codec, Header, ProducerStamp, checksum};

mod cleaning;
mod failures;
mod log_changes;
mod random;
mod repair;
mod retention;
mod tombstones;
mod transactions;

const EPOCH: LeaderEpoch = LeaderEpoch(0);
const MAP_BYTES: usize = 1 << 20;
const KEYS: u64 = 12;
const RETENTION_MS: i64 = 1_000;

fn compaction() -> CompactionConfig {
    CompactionConfig {
        dirty_millionths_min: 0,
        delete_retention_ms: RETENTION_MS,
        ..CompactionConfig::default()
    }
}

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 4 << 10,
        index_interval_bytes: 256,
        cleanup: Cleanup::Compact(compaction()),
        ..LogConfig::default()
    }
}

fn open(fs: &FaultyFs, config: LogConfig) -> Result<Log, LogError> {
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

/// A record: its key, and its value unless it deletes the key.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    key: u64,
    value: Option<Vec<u8>>,
}

fn record(random: &mut Random) -> Record {
    Record {
        key: random.below(KEYS),
        value: (!random.one_in(5)).then(|| {
            let len = [1, 20, 150, 400][random.below(4) as usize];
            (0..len).map(|_| random.draw() as u8).collect()
        }),
    }
}

fn batch_of(records: &[Record], stamp: ProducerStamp, codec: Codec) -> Batch {
    let mut builder = BatchBuilder::with_capacity(0);
    for record in records {
        let key = record.key.to_be_bytes();
        builder.append(NOW, Some(&key), record.value.as_deref(), &[]);
    }
    Batch::parse(builder.build(codec, stamp).unwrap()).unwrap()
}

/// Changes the bytes of a batch, and its checksum.
fn changed(batch: &Batch, change: impl FnOnce(&mut [u8])) -> Batch {
    let mut bytes = batch.bytes().to_vec();
    change(&mut bytes);
    let crc = checksum::crc32c(&bytes[BatchHeader::CRC_FROM..]);
    bytes[BatchHeader::CRC_AT..BatchHeader::CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    Batch::parse(bytes.into()).unwrap()
}

/// Records with a header whose name isn't UTF-8.
fn oddly_named(records: &[Record]) -> Batch {
    const NAME: &str = "odd name";
    let mut builder = BatchBuilder::with_capacity(0);
    for record in records {
        let headers = [Header {
            key: NAME,
            value: None,
        }];
        let key = record.key.to_be_bytes();
        builder.append(NOW, Some(&key), record.value.as_deref(), &headers);
    }
    let batch = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
    changed(&Batch::parse(batch).unwrap(), |bytes| {
        for at in 0..bytes.len() - NAME.len() {
            if bytes[at..].starts_with(NAME.as_bytes()) {
                bytes[at] = 0xff;
            }
        }
    })
}

/// Records that a cleaner doesn't read: transactional ones without a producer.
fn unread(records: &[Record]) -> Batch {
    const ATTRIBUTES_AT: usize = 22;
    const TRANSACTIONAL: u8 = 1 << 4;
    let batch = batch_of(records, ProducerStamp::NONE, Codec::None);
    changed(&batch, |bytes| bytes[ATTRIBUTES_AT] |= TRANSACTIONAL)
}

/// The appended records, by offset.
type Model = BTreeMap<Offset, Record>;

/// A log with what was appended to it.
struct Written {
    fs: FaultyFs,
    random: Random,
    model: Model,
    /// Below it everything was synced.
    durable: Offset,
    /// The next sequence of a producer that writes all the time.
    sequence: i32,
}

impl Written {
    fn new(seed: u64) -> Written {
        let fs = FaultyFs::new(seed);
        make_parent(&fs);
        Written {
            fs,
            random: Random::new(seed),
            model: Model::new(),
            durable: Offset::ZERO,
            sequence: 0,
        }
    }

    fn append(&mut self, log: &mut Log) -> Result<(), LogError> {
        let count = 1 + self.random.below(4);
        let records: Vec<Record> = (0..count).map(|_| record(&mut self.random)).collect();
        let codec = [Codec::None, Codec::Lz4, Codec::Zstd][self.random.below(3) as usize];
        let idempotent = self.random.one_in(3);
        let stamp = match idempotent {
            true => stamp(7, self.sequence),
            false => ProducerStamp::NONE,
        };
        let mut next = log.end_offset();
        for record in &records {
            self.model.insert(next, record.clone());
            next = next + 1;
        }
        let batch = batch_of(&records, stamp, codec);
        let appended = log.append(&[batch], EPOCH, NOW)?;
        appended[0].as_ref().unwrap();
        if idempotent {
            self.sequence += records.len() as i32;
        }
        Ok(())
    }

    fn append_odd(
        &mut self,
        log: &mut Log,
        batch_of: fn(&[Record]) -> Batch,
    ) -> Result<(), LogError> {
        let count = 1 + self.random.below(8);
        let records: Vec<Record> = (0..count).map(|_| record(&mut self.random)).collect();
        let end = log.end_offset().0;
        self.model
            .extend((end..).map(Offset).zip(records.iter().cloned()));
        let appended = log.append(&[batch_of(&records)], EPOCH, NOW)?;
        appended[0].as_ref().unwrap();
        Ok(())
    }

    fn sync(&mut self, log: &mut Log) -> Result<(), LogError> {
        if let Some(job) = log.begin_sync() {
            job.run()
                .map_err(LogError::storage("sync", Path::new(DIR)))?;
            log.complete_sync(job.covers());
        }
        log.set_high_watermark(log.synced_offset());
        self.durable = log.synced_offset();
        Ok(())
    }

    /// Some segments, all of it committed.
    fn fill(&mut self, log: &mut Log, batches: usize) {
        for _ in 0..batches {
            self.append(log).unwrap();
        }
        self.sync(log).unwrap();
    }

    /// The last record of each key is there, none that was deleted has come back, and nothing is
    /// where it wasn't.
    fn check(&self, log: &Log, context: &str) {
        let (start, end) = (log.start_offset(), log.end_offset());
        assert!(end >= self.durable, "{context}: it ends at {end}");
        let there = records_of(log, context);
        for (offset, record) in &there {
            assert_eq!(self.model.get(offset), Some(record), "{context}: {offset}");
        }
        let mut last = BTreeMap::new();
        for (offset, record) in self.model.range(..end) {
            last.insert(record.key, (*offset, record));
        }
        for (key, (offset, record)) in last {
            if offset < start {
                continue;
            }
            let kept = there.iter().rfind(|(_, kept)| kept.key == key);
            match &record.value {
                Some(_) => assert_eq!(kept, Some((&offset, record)), "{context}: key {key}"),
                None => assert!(
                    kept.is_none_or(|(kept, _)| *kept == offset),
                    "{context}: key {key} was deleted at {offset}, and is at {kept:?}"
                ),
            }
        }
    }
}

fn records_of(log: &Log, context: &str) -> Model {
    let start = log.start_offset();
    let bytes = read_all_from(log, start).unwrap_or_else(|e| panic!("{context}: {e}"));
    let mut records = Model::new();
    for batch in batches_of(bytes.into()) {
        for view in &batch.records(1 << 20).unwrap() {
            let view = view.unwrap();
            if view.offset >= start {
                let record = Record {
                    key: u64::from_be_bytes(view.key.unwrap().try_into().unwrap()),
                    value: view.value.map(<[u8]>::to_vec),
                };
                assert_eq!(view.timestamp, NOW);
                records.insert(view.offset, record);
            }
        }
    }
    records
}

fn batches_of(mut bytes: Bytes) -> Vec<Batch> {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let size = BatchHeader::decode(&bytes).unwrap().size();
        batches.push(Batch::parse(bytes.split_to(size)).unwrap());
    }
    batches
}

fn compact_at(log: &mut Log, now: Timestamp, map_bytes: usize) -> Result<bool, LogError> {
    let Some(compaction) = log.plan_compaction(now, map_bytes)? else {
        return Ok(false);
    };
    let compacted = compaction.run(|replacement| log.replace(replacement))?;
    log.complete_compaction(&compacted);
    log.checkpoint()
        .run()
        .map_err(LogError::storage("write", Path::new(DIR)))?;
    Ok(true)
}

fn compact(log: &mut Log) -> bool {
    compact_at(log, NOW, MAP_BYTES).unwrap()
}

fn names(fs: &FaultyFs) -> Vec<String> {
    let mut names = fs.list(Path::new(DIR)).unwrap();
    names.sort();
    names
}
