//! Transactions in logs that are compacted, copied, truncated and recovered, against a model of what
//! a reader of committed records gets.

mod cases;
mod random;
mod repair;

use std::collections::{HashMap, HashSet};

use super::super::super::segment::SNAPSHOT_SUFFIX;
use super::*;
use crate::log::FirstBatch;
use klamm_model::{Marker, Outcome, ProducerIdentity, TransactionVersion};

/// What an offset has.
#[derive(Clone, Copy, Debug)]
enum Entry {
    /// With the producer if it is in a transaction.
    Record {
        key: u64,
        producer: Option<i64>,
    },
    Marker {
        producer: i64,
        outcome: Outcome,
    },
}

/// A log on its own disk.
struct Replica {
    fs: FaultyFs,
    log: Log,
}

impl Replica {
    fn new(seed: u64) -> Replica {
        let fs = FaultyFs::new(seed);
        make_parent(&fs);
        Replica::on(fs)
    }

    /// A segment has about five batches.
    fn on(fs: FaultyFs) -> Replica {
        let config = LogConfig {
            segment_bytes: 450,
            ..config()
        };
        let log = open(&fs, config).unwrap();
        Replica { fs, log }
    }

    /// Opens the log again after a loss of power. It has the high watermark that it had.
    fn crash(&mut self) {
        let high_watermark = self.log.high_watermark();
        *self = Replica::on(self.fs.crash());
        self.log.set_high_watermark(high_watermark);
    }

    fn commit(&mut self) {
        sync(&mut self.log);
        self.log.set_high_watermark(self.log.end_offset());
    }

    /// Compacts as if so many times `delete.retention.ms` had passed, and a little more.
    fn compact_after(&mut self, periods: i64) {
        let now = Timestamp(NOW.0 + periods * (RETENTION_MS + 1));
        compact_at(&mut self.log, now, MAP_BYTES).unwrap();
    }

    fn snapshots(&self) -> Vec<PathBuf> {
        let names = names(&self.fs).into_iter();
        let names = names.filter(|name| name.ends_with(SNAPSHOT_SUFFIX));
        names.map(|name| Path::new(DIR).join(name)).collect()
    }

    fn batches(&self) -> Vec<Batch> {
        let bytes = read_all_from(&self.log, self.log.start_offset());
        batches_of(bytes.unwrap().into())
    }

    fn markers(&self) -> usize {
        let batches = self.batches().into_iter();
        batches.filter(|it| it.marker().unwrap().is_some()).count()
    }

    /// Copies committed batches as a follower does, at most `bytes_max`.
    fn copy(&mut self, leader: &Log, bytes_max: usize) {
        let log = &mut self.log;
        if log.end_offset() < leader.start_offset() {
            let first = batches_of(read_all_from(leader, leader.start_offset()).unwrap().into());
            let base = first.first().map(|first| first.header().base_offset);
            crate::log::reset::begin_reset(log, base.unwrap_or(leader.end_offset())).unwrap();
        }
        let from = log.end_offset().max(leader.start_offset());
        let plan = leader.plan_read(from, leader.high_watermark(), bytes_max, FirstBatch::Always);
        let mut batches = batches_of(plan.unwrap().read().unwrap());
        if let Some(rest) = batches.first().and_then(|it| log.rest_of_empty_batch(it)) {
            batches[0] = rest;
        }
        log.append_replicated(&batches, NOW).unwrap();
        self.commit();
    }

    fn catch_up(&mut self, leader: &Log) {
        while self.log.end_offset() < leader.high_watermark() {
            self.copy(leader, 1 << 20);
        }
    }

    /// The offsets of the records that Kafka's consumer returns from `from` on.
    fn read_committed(&self, from: Offset, bytes_max: usize) -> Vec<Offset> {
        let (log, mut next, mut read) = (&self.log, from, Vec::new());
        while next < log.last_stable_offset() {
            let plan = log.plan_read(
                next,
                log.last_stable_offset(),
                bytes_max,
                FirstBatch::Always,
            );
            let bytes = plan.unwrap().read().unwrap();
            assert!(!bytes.is_empty(), "nothing to read at {next}");
            let mut aborted = log.aborted_transactions().in_batches(&bytes);
            let mut skipped = HashSet::new();
            for batch in batches_of(bytes) {
                let header = batch.header();
                let begun = aborted.partition_point(|it| it.first_offset <= header.last_offset());
                skipped.extend(aborted.drain(..begun).map(|it| it.producer_id));
                let is_skipped = skipped.contains(&header.producer_id);
                match batch.marker().unwrap().map(|marker| marker.outcome) {
                    Some(Outcome::Abort) => drop(skipped.remove(&header.producer_id)),
                    Some(Outcome::Commit) => {}
                    None if is_skipped && header.attributes.is_transactional() => {}
                    None => {
                        let records = batch.records(1 << 20).unwrap();
                        let offsets = records.iter().map(|record| record.unwrap().offset);
                        read.extend(offsets.filter(|offset| *offset >= from));
                    }
                }
                next = header.next_offset();
            }
        }
        read
    }
}

/// A leader, and what was appended to it. Producers with an even id use version 2.
struct Leader {
    replica: Replica,
    entries: Vec<Entry>,
}

impl Leader {
    fn new(seed: u64) -> Leader {
        Leader {
            replica: Replica::new(seed),
            entries: Vec::new(),
        }
    }

    /// Appends a batch with these keys, in the producer's transaction or in none.
    fn send(&mut self, producer: Option<i64>, keys: &[u64]) {
        let log = &mut self.replica.log;
        let mut builder = BatchBuilder::default();
        for &key in keys {
            builder.append(NOW, Some(&key.to_be_bytes()), Some(b"v"), &[]);
            self.entries.push(Entry::Record { key, producer });
        }
        let batch = match producer {
            Some(id) => builder.build_transactional(Codec::None, next_stamp(log, id)),
            None => builder.build(Codec::None, ProducerStamp::NONE),
        };
        let appended = log.append(&[Batch::parse(batch.unwrap()).unwrap()], EPOCH, NOW);
        appended.unwrap().remove(0).unwrap();
    }

    fn end(&mut self, id: i64, outcome: Outcome) {
        let log = &mut self.replica.log;
        let epoch = log.producer_epoch(id).unwrap_or(0);
        let (version, epoch) = match id % 2 {
            0 => (TransactionVersion::V2, epoch + 1),
            _ => (TransactionVersion::V1, epoch),
        };
        let marker = Marker {
            producer: ProducerIdentity { id, epoch },
            outcome,
            coordinator_epoch: 0,
        };
        let appended = log.append_marker(&marker, version, EPOCH, NOW);
        appended.unwrap().unwrap();
        let producer = id;
        self.entries.push(Entry::Marker { producer, outcome });
    }

    /// Starts a new segment, and commits everything.
    fn seal(&mut self) {
        self.replica.log.roll(NOW).unwrap();
        self.replica.commit();
    }

    /// Appends one record in a segment of its own, and compacts.
    fn compact_after(&mut self, periods: i64) {
        self.send(None, &[KEYS]);
        self.seal();
        self.replica.compact_after(periods);
    }

    /// The committed records with their keys, and the last stable offset, if the log ended at `end`.
    fn committed_below(&self, end: Offset) -> (BTreeMap<Offset, u64>, Offset) {
        let mut committed = BTreeMap::new();
        let mut open = HashMap::<i64, Vec<(Offset, u64)>>::new();
        for (offset, entry) in (0..end.0).map(Offset).zip(&self.entries) {
            match *entry {
                Entry::Record { key, producer } => match producer {
                    Some(id) => open.entry(id).or_default().push((offset, key)),
                    None => drop(committed.insert(offset, key)),
                },
                Entry::Marker { producer, outcome } => {
                    let records = open.remove(&producer).unwrap_or_default();
                    committed.extend(records.into_iter().filter(|_| outcome == Outcome::Commit));
                }
            }
        }
        let stable = open.values().map(|records| records[0].0).min();
        (committed, stable.unwrap_or(end))
    }

    /// A reader of this replica gets only committed records, and the last one of each key.
    fn check(&self, replica: &Replica, from: Offset, bytes_max: usize, context: &str) {
        let log = &replica.log;
        let (committed, stable) = self.committed_below(log.high_watermark());
        let found = log.last_stable_offset();
        // It may be higher if a transaction's first batches were deleted or compacted.
        let has_all = log.end_offset() >= self.replica.log.high_watermark();
        let is_exact = has_all && stable > self.replica.log.start_offset();
        let is_right = found == stable || (found > stable && !is_exact);
        assert!(is_right, "{context}: stable to {found}, not {stable}");
        let read = replica.read_committed(from, bytes_max);
        let wrong = read.iter().find(|offset| !committed.contains_key(offset));
        assert_eq!(wrong, None, "{context}: it isn't committed");
        let (all, _) = self.committed_below(self.replica.log.high_watermark());
        let last: HashMap<u64, Offset> = all.into_iter().map(|(at, key)| (key, at)).collect();
        let from = from.max(self.replica.log.start_offset());
        for offset in last.values().filter(|at| (from..found).contains(at)) {
            assert!(read.contains(offset), "{context}: {offset} is missing");
        }
    }

    fn check_all(&self, replica: &Replica) {
        self.check(replica, replica.log.start_offset(), 1 << 20, "");
    }
}

/// The stamp with which the log expects the producer's next batch.
fn next_stamp(log: &Log, id: i64) -> ProducerStamp {
    let producers = log.active_producers();
    let known = producers.iter().find(|known| known.producer.id == id);
    let last_sequence = known.and_then(|known| known.last_sequence);
    ProducerStamp {
        producer_id: id,
        producer_epoch: known.map_or(0, |known| known.producer.epoch),
        base_sequence: last_sequence.map_or(0, |last| last + 1),
    }
}
