//! A partition's log: record batches in the order of their offsets, stored as segments in a
//! directory.
//!
//! # Threads
//!
//! The log has one owner, the partition's actor, which appends, rolls, truncates and plans.
//! Work that waits for the disk is returned as a job to run on another thread:
//! [`SyncJob`], [`ReadPlan`], [`CheckpointJob`], [`RemovalJob`], [`TimeLookup`], [`CloseJob`],
//! [`ResetJob`], [`Compaction`]. A job holds its open files, so the log can change meanwhile. It
//! also holds a [`Lease`] on the directory, so that the log isn't opened again before the job has
//! ended.
//!
//! # Invariants
//!
//! - Offsets have no gaps: each batch starts with the offset after the previous batch's last,
//!   across segments too. Compaction removes records, but leaves empty batches in their place
//!   (`compaction`).
//! - `start_offset <= high_watermark <= end_offset`, and `synced_offset <= end_offset`. Everything
//!   below `synced_offset` is on disk, including the names of its files.
//! - Recovery never cuts anything below `synced_offset`. A wrong checksum there is reported
//!   ([`LogError::Corrupt`]), and the batch is never served.
//! - `start_offset <= last_stable_offset <= high_watermark`. The open and the aborted transactions
//!   are known exactly, also after a crash or a truncation.
//! - A failed append leaves the log unchanged. If it can't be undone, the log refuses further
//!   appends until it is opened again.
//! - Indexes, producer snapshots and leader epochs can be rebuilt from the batches. An index is
//!   only a hint.
//!
//! # After a crash
//!
//! Only data that no [`SyncJob`] covered can be lost. The log start offset and the recovery point
//! depend on the checkpoint, which is written every few seconds: see [`crate::checkpoint`].

mod append;
mod close;
mod compaction;
mod direct;
mod epochs;
mod error;
mod files;
mod index;
mod indexer;
mod inspect;
mod markers;
mod preallocation;
mod producer_snapshots;
mod producer_state;
mod read;
mod read_buffers;
mod recovery;
mod replicate;
mod reset;
mod retention;
mod roll;
mod salvage;
mod scan;
mod segment;
mod start_file;
mod summary;
mod sync;
mod tiering;
mod timestamps;
mod torn;
mod transactions;
mod truncate;

#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

pub use close::CloseJob;
pub(crate) use compaction::Throttle;
pub use compaction::{
    Cleanup, Compaction, CompactionConfig, CompactionOutcome, ReplacedSegments, Replacement,
};
pub use direct::TailCache;
pub use error::{AppendError, LogError};
pub use files::{Excerpt, Fingerprints, Gap, Known, LogFiles, Patch, Scan, Source, Survey};
pub use inspect::{BadBytes, InspectedBatch, inspect};
pub use klamm_model::TimestampedOffset;
pub use producer_state::ActiveProducer;
pub use read::{
    ChunkChecksum, Extent, FirstBatch, ReadPlan, ReadableBytes, Verification, VerifiedBatches,
};
pub use recovery::Expected;
pub use reset::{FirstSegment, ResetJob};
pub use retention::RemovalJob;
pub(crate) use salvage::{copy_readable, read_readable};
pub(crate) use start_file::record_start;
pub use sync::{SyncJob, SyncPoint};
pub use timestamps::{TimeLookup, TimestampQuery};
pub(crate) use torn::is_one_bit;
pub use transactions::{
    AbortedBatches, AbortedTransaction, AbortedTransactions, MarkerIs, OPEN_TRANSACTIONS_MAX,
    PartitionTransactions, TransactionUndo,
};

use self::compaction::{CancelOnDrop, Leftovers};
use self::epochs::LeaderEpochs;
use self::producer_state::ProducerState;
use self::read::{KeptFile, ReadHints};
pub(crate) use self::segment::LargestTimestamp;
use self::segment::{ActiveSegment, SealedSegment};
use self::sync::Unsynced;
use super::checkpoint::{CheckpointJob, CheckpointOrder, LogCheckpoint, Producers, Segments};
use super::fs::FileSystem;
use super::lease::Lease;
use super::log_marker::LogMarker;
use klamm_model::{DirectIo, LeaderEpoch, Offset, Timestamp};
use klamm_record::TimestampType;

/// The largest segment, in bytes: positions in it are u32, and i32 in Kafka.
pub const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;

/// How the last run on this data directory ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shutdown {
    /// The broker closed its logs and wrote the clean-shutdown file.
    Clean,
    /// The broker was killed, or the power failed.
    Unclean,
    /// The broker still runs: only the actor that owned this log failed.
    ActorFailed,
}

/// The settings of a topic that concern its logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// The largest segment, in bytes (`segment.bytes`).
    pub segment_bytes: u64,
    /// The age at which a segment is rolled (`segment.ms`).
    pub segment_ms: i64,
    /// `None` for no limit (`retention.bytes`).
    pub retention_bytes: Option<u64>,
    /// `None` for no limit (`retention.ms`).
    pub retention_ms: Option<i64>,
    /// The distance between two index entries, in bytes (`index.interval.bytes`).
    pub index_interval_bytes: u64,
    /// Whether producers or the broker set the records' timestamps (`message.timestamp.type`).
    pub timestamp_type: TimestampType,
    /// How long an idle producer is remembered (`producer.id.expiration.ms`).
    pub producer_expiration_ms: i64,
    /// Whether old records are deleted, compacted or both (`cleanup.policy`).
    pub cleanup: Cleanup,
    /// When the log bypasses the page cache. If it may, its owner must start a sync after each append.
    pub direct_io: DirectIo,
    /// The memory for direct writes.
    pub tail_cache: TailCache,
    /// Whether large reads may be sent from their files.
    pub sendfile: bool,
}

impl Default for LogConfig {
    /// Kafka's defaults.
    fn default() -> LogConfig {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 60 * 60 * 1000,
            retention_bytes: None,
            retention_ms: Some(7 * 24 * 60 * 60 * 1000),
            index_interval_bytes: 4096,
            timestamp_type: TimestampType::CreateTime,
            producer_expiration_ms: 24 * 60 * 60 * 1000,
            cleanup: Cleanup::Delete,
            direct_io: DirectIo::Never,
            tail_cache: TailCache::default(),
            sendfile: true,
        }
    }
}

/// The place of a batch in the log. If the producer had sent the batch before, this is the earlier
/// place (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendedBatch {
    /// The offset of the batch's first record.
    pub base_offset: Offset,
    /// The offset after the batch's last.
    pub next_offset: Offset,
    /// `NONE` if the topic keeps the producer's timestamps.
    pub log_append_time: Timestamp,
}

/// One partition's log.
#[derive(Debug)]
pub struct Log {
    fs: Arc<dyn FileSystem>,
    dir: Arc<Path>,
    marker: LogMarker,
    config: LogConfig,
    /// In the order of their offsets. `active` follows them.
    sealed: VecDeque<Arc<SealedSegment>>,
    active: ActiveSegment,
    start_offset: Offset,
    end_offset: Offset,
    synced_offset: Offset,
    /// Each transaction that starts below this offset has its marker on disk.
    decided_on_disk: Offset,
    high_watermark: Offset,
    epochs: LeaderEpochs,
    producers: ProducerState,
    unsynced: Unsynced,
    /// How often the log was truncated. A sync from before a truncation doesn't count.
    truncations: u64,
    hints: Arc<ReadHints>,
    /// The sealed segment that was read last.
    last_read: RefCell<Option<KeptFile>>,
    checkpoint_order: Arc<CheckpointOrder>,
    checkpoint_number: Cell<u64>,
    /// The log is compacted below this offset.
    clean_to: Offset,
    compaction: CancelOnDrop,
    leftovers: Leftovers,
    /// Why appends are refused, if they are.
    failure: Option<String>,
    lease: Lease,
}

impl Log {
    /// The first offset that can be read.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// The offset that the next record gets.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Everything below this offset is on disk.
    pub fn synced_offset(&self) -> Offset {
        self.synced_offset
    }

    /// The offset up to which records are committed.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Sets the high watermark, limited to the log's start and end.
    pub fn set_high_watermark(&mut self, offset: Offset) {
        self.high_watermark = offset.max(self.start_offset).min(self.end_offset);
        let transactions = self.producers.transactions_mut();
        transactions.commit_to(self.high_watermark);
    }

    /// The current configuration.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Changes the configuration, from the next append on.
    pub fn set_config(&mut self, config: LogConfig) {
        self.config = bounded(config);
    }

    /// Whether the log refuses appends until it is opened again.
    pub fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    fn check_not_failed(&self) -> Result<(), LogError> {
        let failure = self.failure.clone();
        failure.map_or(Ok(()), |reason| Err(LogError::Failed(reason)))
    }

    /// The size of all batches.
    pub fn size_bytes(&self) -> u64 {
        self.sealed.iter().map(|s| s.size).sum::<u64>() + self.active.size
    }

    /// The epoch of the leader that wrote the record at `offset`.
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.of(offset)
    }

    /// The epoch of the leader that wrote the last record.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// The largest epoch in this log that isn't above `epoch`, and the offset after its last record
    /// (KIP-101, KIP-279). `None` if `epoch` is newer than all epochs in the log.
    pub fn end_offset_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_of(epoch, self.end_offset)
    }

    /// A checkpoint of the log's current state, to be written on another thread. The owner asks for
    /// one every few seconds while the log changes, and after a roll.
    pub fn checkpoint(&self) -> CheckpointJob {
        self.checkpoint_with(self.unsynced.recovery_point(self.synced_offset))
    }

    fn checkpoint_with(&self, recovery_point: Offset) -> CheckpointJob {
        let producers = match self.producers.is_empty() {
            true => Producers::None,
            false => Producers::Some,
        };
        self.checkpoint_of(LogCheckpoint {
            start_offset: self.start_offset,
            recovery_point,
            high_watermark: self.high_watermark,
            segments: Segments::Current,
            clean_to: self.clean_to,
            producers,
            largest: self.active.largest().map(|it| (self.active.base, it)),
            epochs: self.epochs.entries().to_vec(),
        })
    }

    fn checkpoint_of(&self, checkpoint: LogCheckpoint) -> CheckpointJob {
        let number = self.checkpoint_number.get() + 1;
        self.checkpoint_number.set(number);
        CheckpointJob {
            fs: self.fs.clone(),
            dir: self.dir.to_path_buf(),
            checkpoint,
            order: self.checkpoint_order.clone(),
            number,
            first: self.unsynced.is_new_log().then(|| self.marker.clone()),
            _lease: self.lease.clone(),
        }
    }

    fn write_checkpoint(&mut self, recovery_point: Offset) -> Result<(), LogError> {
        self.run_checkpoint(self.checkpoint_with(recovery_point))
    }

    fn run_checkpoint(&mut self, job: CheckpointJob) -> Result<(), LogError> {
        job.run().map_err(LogError::storage("write", &job.path()))?;
        self.unsynced.clear_new_log();
        Ok(())
    }
}

/// Limits the configuration to what the file formats allow.
fn bounded(mut config: LogConfig) -> LogConfig {
    config.segment_bytes = config.segment_bytes.min(SEGMENT_BYTES_MAX);
    config
}
