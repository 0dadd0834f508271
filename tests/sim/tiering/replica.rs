//! One node's real log, and the producers that write to it.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use klamm::engine::replica::{Epochs, FollowerReplica};
use klamm::engine::tier::LocalLog;
use klamm::model::{
    LeaderEpoch, Marker, Offset, Outcome, ProducerIdentity, Timestamp, TransactionVersion,
};
use klamm::record::{Batch, BatchBuilder, Codec, ProducerStamp};
use klamm::storage::fs::{FaultyFs, create_dir_durably};
use klamm::storage::lease::Lease;
use klamm::storage::log::{FirstBatch, Log, LogConfig, Shutdown};
use klamm::storage::log_marker::LogLocation;
use klamm_harness::rng::Rng;

/// The producers with lower ids use transactions. The others are only idempotent, and write so seldom that all their batches
/// leave the local log.
const TRANSACTIONAL: usize = 2;
const PRODUCERS: usize = 12;
/// The size of a marker. Each other offset takes less.
pub const OFFSET_BYTES_MAX: u64 = 78;

pub struct Replica {
    pub disk: FaultyFs,
    pub log: Log,
    pub follower: FollowerReplica,
    /// The number of the metadata image that its node has.
    pub image: usize,
    /// The epoch whose leader has seeded it.
    pub seeded_in: Option<LeaderEpoch>,
}

/// Each transaction has its own producer epoch, so a batch shows how its transaction ends.
pub fn outcome(producer_epoch: i16) -> Outcome {
    [Outcome::Abort, Outcome::Commit][producer_epoch as usize % 2]
}

impl Replica {
    /// Each node rolls its segments at other offsets.
    pub fn open(node: usize, disk: FaultyFs, image: usize, now: Timestamp) -> Replica {
        create_dir_durably(&disk, Path::new("/logs")).unwrap();
        let config = LogConfig {
            segment_bytes: [240, 320, 400][node],
            index_interval_bytes: 1,
            ..LogConfig::default()
        };
        let (fs, location) = (
            Arc::new(disk.clone()),
            LogLocation::unmarked(Path::new("/logs/orders")),
        );
        let log = Log::open(fs, &location, config, Shutdown::Unclean, now, Lease::none()).unwrap();
        Replica {
            follower: FollowerReplica::new(LeaderEpoch::NONE, log.high_watermark()),
            disk,
            log,
            image,
            seeded_in: None,
        }
    }

    /// Appends any producer's next batch, or ends its transaction.
    pub fn produce(&mut self, rng: &mut Rng, epoch: LeaderEpoch, now: Timestamp) {
        let choices = if rng.one_in(2) {
            TRANSACTIONAL
        } else {
            PRODUCERS
        };
        let id = rng.below(choices) as i64;
        let known = self
            .log
            .active_producers()
            .into_iter()
            .find(|it| it.producer.id == id);
        let known = known.as_ref();
        if let Some(open) = known.filter(|it| it.open_from.is_some() && !rng.one_in(3)) {
            return self.end_transaction(open.producer, epoch, now);
        }
        let stamp = ProducerStamp {
            producer_id: id,
            // A log that has forgotten the producer doesn't make its epoch go back.
            producer_epoch: known.map_or(now.0 as i16, |it| it.producer.epoch),
            base_sequence: known.and_then(|it| it.last_sequence).map_or(0, |it| it + 1),
        };
        let mut builder = BatchBuilder::default();
        for _ in 0..=usize::from(rng.one_in(4)) {
            builder.append(now, None, Some(b"value"), &[]);
        }
        let bytes = match id < TRANSACTIONAL as i64 {
            true => builder.build_transactional(Codec::None, stamp),
            false => builder.build(Codec::None, stamp),
        };
        self.append(Batch::parse(bytes.unwrap()).unwrap(), epoch, now);
    }

    pub fn append(&mut self, batch: Batch, epoch: LeaderEpoch, now: Timestamp) {
        self.log
            .append(&[batch], epoch, now)
            .unwrap()
            .remove(0)
            .unwrap();
        self.sync();
    }

    pub fn end_transaction(
        &mut self,
        producer: ProducerIdentity,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) {
        let marker = Marker {
            outcome: outcome(producer.epoch),
            producer: ProducerIdentity {
                epoch: producer.epoch + 1,
                ..producer
            },
            coordinator_epoch: 0,
        };
        self.log
            .append_marker(&marker, TransactionVersion::V2, epoch, now)
            .unwrap()
            .unwrap();
        self.sync();
    }

    pub fn sync(&mut self) {
        if let Some(job) = self.log.begin_sync() {
            job.run().unwrap();
            self.log.complete_sync(job.covers());
        }
    }

    pub fn reset(&mut self, offset: Offset, seed: Option<Vec<u8>>, now: Timestamp) {
        let mut job = self.log.begin_reset(offset, now).unwrap();
        if let Some(seed) = seed {
            job = job.seeded(&seed).unwrap();
        }
        self.log.complete_reset(job.run()).unwrap();
    }

    /// The first batch may begin before these offsets.
    pub fn read(&self, mut offsets: Range<Offset>) -> impl Iterator<Item = Batch> + '_ {
        let next_segment = move || {
            let from = (!offsets.is_empty()).then_some(offsets.start)?;
            let plan = self
                .log
                .plan_read(from, offsets.end, 1 << 10, FirstBatch::Always);
            let batches = Batch::parse_all(plan.unwrap().read().unwrap()).unwrap();
            offsets.start = batches.last()?.header().next_offset();
            Some(batches)
        };
        std::iter::from_fn(next_segment).flatten()
    }

    pub fn local(&self, uploaded_to: Offset) -> LocalLog {
        LocalLog {
            start: self.log.start_offset(),
            stable_end: self.log.last_stable_offset(),
            sealed_end: self.log.sealed_end(),
            end: self.log.end_offset(),
            bytes: self.log.size_bytes(),
            backlog_bytes: self.log.bytes_from(uploaded_to),
            ..LocalLog::default()
        }
    }
}

impl Epochs for Replica {
    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let is_here = (self.start_offset()..self.end_offset()).contains(&offset);
        self.log.epoch_of(offset).filter(|_| is_here)
    }

    fn end_of(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.log.end_offset_of_epoch(epoch)
    }

    fn latest(&self) -> Option<LeaderEpoch> {
        self.log.latest_epoch()
    }

    fn start_offset(&self) -> Offset {
        self.log.start_offset()
    }

    fn end_offset(&self) -> Offset {
        self.log.end_offset()
    }
}
