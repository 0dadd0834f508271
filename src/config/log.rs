//! `[log]`: how partitions are stored.

use serde::{Deserialize, Serialize};

use super::ConfigError;
use super::checks::key;

pub use klamm_model::{DirectIo, Evict, TimestampType};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;
/// Offsets in a segment's index have 32 bits.
const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;
/// Smaller segments cost more than they hold. It is also the least that a topic may set.
const SEGMENT_BYTES_MIN: u64 = 1024 * 1024;
/// As a topic's setting it is a signed 32-bit number.
const INDEX_INTERVAL_BYTES_MAX: u64 = i32::MAX as u64;
/// As a topic's setting it is a signed 64-bit number.
const SEGMENT_MS_MAX: u64 = i64::MAX as u64;
/// The header of a record batch has 61 bytes, so less can't hold a record.
const MESSAGE_BYTES_MIN: usize = 128;
/// As a topic's setting it is a signed 32-bit number.
const MESSAGE_BYTES_MAX: usize = i32::MAX as usize;
const TAIL_CACHE_BYTES_MIN: usize = 1024 * 1024;
const SYNC_THREADS_MAX: usize = 1024;
const JOURNAL_MIN_LOGS_MAX: usize = 256;
/// Kafka's minimum. With less, compaction has to read a log too often.
const DEDUPE_BUFFER_BYTES_MIN: usize = 1024 * 1024;

section! {
    /// `[log]`: how partitions are stored. Some keys are defaults that a topic can override.
    Log {
        /// When a record counts as stored.
        flush: FlushPolicy = FlushPolicy::Synced,
        /// Kafka's `log.segment.bytes`.
        segment_bytes: u64 = 1024 * 1024 * 1024,
        /// Kafka's `log.roll.ms`: the age at which a segment is closed even if it isn't full.
        segment_ms: u64 = 7 * DAY_MS,
        /// Kafka's `log.retention.ms`; -1 means no limit.
        retention_ms: i64 = 7 * DAY_MS as i64,
        /// Kafka's `log.retention.bytes`, for each partition; -1 means no limit.
        retention_bytes: i64 = -1,
        /// Kafka's `log.retention.check.interval.ms`.
        retention_check_interval_ms: u64 = 300_000,
        /// Kafka's `log.index.interval.bytes`: the bytes of the log between two index entries.
        index_interval_bytes: u64 = 4096,
        /// Kafka's `message.max.bytes`: the largest record batch, as compressed by the producer.
        message_max_bytes: usize = 1024 * 1024 + 12,
        /// Kafka's `log.message.timestamp.type`.
        message_timestamp_type: TimestampType = TimestampType::CreateTime,
        /// How often the synced end of each log is saved. After an unclean stop only the records
        /// beyond it are checked.
        checkpoint_interval_ms: u64 = 5_000,
        /// How many logs are synced at a time.
        sync_threads: usize = 8,
        /// The number of busy logs at which the journal is used. 0 for never.
        journal_min_logs: usize = 16,
        /// Which logs bypass the page cache.
        direct_io: DirectIo = DirectIo::Auto,
        /// The memory in which those logs keep their latest records. 0 is an eighth of the memory, up to 128 MiB.
        tail_cache_bytes: usize = 0,
        /// Whether older records go from the page cache to consumers without a copy.
        sendfile: bool = true,
        /// The predecessor of `direct_io`.
        evict: Evict = Evict::Consumed,
        /// Kafka's `log.cleaner.threads`: how many logs are compacted at a time.
        cleaner_threads: usize = 1,
        /// Kafka's `log.cleaner.dedupe.buffer.size`: the memory for keys during compaction, 24
        /// bytes each, shared by all threads. With less, a log is read several times.
        cleaner_dedupe_buffer_bytes: usize = 128 * 1024 * 1024,
        /// Kafka's `log.cleaner.backoff.ms`: how often the broker looks for logs to compact.
        cleaner_backoff_ms: u64 = 15_000,
        /// How long a log stays open without being written or read.
        sleep_after_ms: u64 = 60_000,
        /// The most logs that are open at a time. 0 is half of the limit of open files.
        open_logs_max: usize = 0,
        /// How fast all logs are read in the background, to find damage. 0 turns that off.
        scrub_bytes_per_second: u64 = 8 * 1024 * 1024,
        /// The pause after each pass over all logs.
        scrub_interval_ms: u64 = DAY_MS / 4,
    }
}

/// When a record counts as stored, for acks=all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FlushPolicy {
    /// Once it is synced to the disk, so that it survives a power failure.
    Synced,
    /// Once it is in the page cache, as in Kafka. It survives the end of the process only.
    Os,
}

pub(super) fn validate(log: &Log) -> Result<(), ConfigError> {
    key!(log.segment_bytes).between(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)?;
    key!(log.message_max_bytes).between(MESSAGE_BYTES_MIN, MESSAGE_BYTES_MAX)?;
    key!(log.segment_ms).between(1, SEGMENT_MS_MAX)?;
    key!(log.retention_ms).positive_or_unlimited()?;
    key!(log.retention_bytes).positive_or_unlimited()?;
    key!(log.retention_check_interval_ms).interval()?;
    key!(log.index_interval_bytes).between(1, INDEX_INTERVAL_BYTES_MAX)?;
    key!(log.checkpoint_interval_ms).interval()?;
    key!(log.sync_threads).between(1, SYNC_THREADS_MAX)?;
    key!(log.journal_min_logs).between(0, JOURNAL_MIN_LOGS_MAX)?;
    key!(log.tail_cache_bytes).require(
        |it| it == 0 || it >= TAIL_CACHE_BYTES_MIN,
        format!("must be 0 or at least {TAIL_CACHE_BYTES_MIN}"),
    )?;
    key!(log.cleaner_threads).between(1, SYNC_THREADS_MAX)?;
    key!(log.cleaner_dedupe_buffer_bytes).at_least(DEDUPE_BUFFER_BYTES_MIN)?;
    key!(log.scrub_interval_ms).between(1, 30 * DAY_MS)?;
    key!(log.sleep_after_ms).interval()?;
    key!(log.cleaner_backoff_ms).interval()
}
