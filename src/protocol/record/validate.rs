//! The leader's check of a producer's batch. Afterwards every reader can rely on the header.
//!
//! The checksum only proves that the bytes are those that were sent. So the leader also checks the
//! lengths, offsets and timestamps of the records, but not their content. This takes a few nanoseconds
//! a record in an uncompressed batch. A compressed one is decompressed in chunks, which aren't kept.
//!
//! A small batch can decompress to a very large one. A caller that must not block passes a budget to
//! [`validate_within`], and checks the remaining batches on another thread.

use bytes::Bytes;

use super::compression::{Chunks, has_linked_blocks, with_reader};
use super::refused::{RecordFault, RefusedRecords};
use super::rewrite::{reencode, with_header};
use super::walk::{InPlace, Offsets, RecordInfo, Source, Streamed, Summary, walk, walk_in_place};
use super::{Batch, BatchHeader, Codec, RecordError, TimestampType};
use klamm_model::Timestamp;

/// A topic's limits for batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum size of a batch as sent: `max.message.bytes`.
    pub batch_bytes_max: usize,
    /// The maximum size of the decompressed records. They are never in memory all at once.
    pub records_bytes_max: usize,
    /// The same for a batch that must be rewritten, which takes all its records in memory.
    pub held_bytes_max: usize,
    /// The allowed timestamps.
    pub timestamps: TimestampRule,
    /// Whether records need a key.
    pub keys: KeyRule,
}

/// Whether a topic accepts records without a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyRule {
    /// The topic isn't compacted.
    Optional,
    /// The topic is compacted, and a record without key could never be superseded.
    Required,
}

/// The timestamps that a topic accepts from producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampRule {
    /// All, since the topic has the timestamp type `LogAppendTime`, which replaces them.
    Any,
    /// Those between two points in time.
    Within {
        /// The present time minus `message.timestamp.before.max.ms`.
        earliest: Timestamp,
        /// The present time plus `message.timestamp.after.max.ms`.
        latest: Timestamp,
    },
}

impl TimestampRule {
    /// The rule of a topic with the timestamp type `CreateTime` at the time `now`.
    pub fn around(now: Timestamp, before_ms_max: i64, after_ms_max: i64) -> TimestampRule {
        TimestampRule::Within {
            earliest: Timestamp(now.0.saturating_sub(before_ms_max)),
            latest: Timestamp(now.0.saturating_add(after_ms_max)),
        }
    }

    /// The fault of a record's timestamp; `None` for the argument means that it overflows. A record without
    /// a timestamp (-1) is always allowed, as in Kafka.
    fn fault_of(self, timestamp: Option<Timestamp>) -> Option<RecordFault> {
        let TimestampRule::Within { earliest, latest } = self else {
            return None;
        };
        let timestamp_or_max = timestamp.unwrap_or(Timestamp(i64::MAX));
        let is_within = (earliest..=latest).contains(&timestamp_or_max);
        let is_allowed = timestamp_or_max == Timestamp::NONE || is_within;
        (timestamp.is_none() || !is_allowed).then_some(RecordFault::Timestamp {
            timestamp: timestamp_or_max,
            earliest,
            latest,
        })
    }

    /// Whether all timestamps from `min` to `max` are allowed. `false` if that isn't certain.
    fn allows_all(self, min: Option<Timestamp>, max: Option<Timestamp>) -> bool {
        let are_allowed = self.fault_of(min).is_none() && self.fault_of(max).is_none();
        // -1 is always allowed, so as the minimum it proves nothing about larger timestamps.
        are_allowed && (min != Some(Timestamp::NONE) || max == min || self == TimestampRule::Any)
    }
}

/// Checks that `bytes` is exactly one batch that a client may append.
///
/// Ignores the base offset and the leader epoch, since the leader assigns them. The producer's sequence is
/// checked later, against the partition's producer state.
pub fn validate(bytes: Bytes, limits: &Limits) -> Result<Batch, RecordError> {
    Unread::new(bytes, limits)?.check()
}

/// The result of [`validate_within`].
#[derive(Clone, Debug)]
pub enum Checked {
    /// The batch can be appended.
    Valid(Batch),
    /// The header is valid. The records exceed the budget, are invalid, or must be rewritten.
    Unread(Unread),
}

/// Like [`validate`], but decompresses at most `budget` bytes, and subtracts them from the budget. The first batch
/// that can't be finished sets it to 0.
///
/// Errors in compressed records are only reported by [`Unread::check`].
pub fn validate_within(
    bytes: Bytes,
    limits: &Limits,
    budget: &mut usize,
) -> Result<Checked, RecordError> {
    let unread = Unread::new(bytes, limits)?;
    if unread.codec()? == Codec::None {
        return unread.check().map(Checked::Valid);
    }
    if unread.payload().len() > *budget {
        *budget = 0;
        return Ok(Checked::Unread(unread));
    }
    let bytes_max = limits.records_bytes_max.min(*budget);
    match unread.walk_compressed(bytes_max, |_| {}) {
        Ok((summary, taken)) if !unread.must_be_reencoded(&summary) => {
            *budget -= taken;
            unread.finish(summary).map(Checked::Valid)
        }
        // The batch exceeds the budget, is invalid, or must be rewritten.
        _ => {
            *budget = 0;
            Ok(Checked::Unread(unread))
        }
    }
}

/// A batch with a valid header, whose records aren't checked yet.
#[derive(Clone, Debug)]
pub struct Unread {
    batch: Batch,
    limits: Limits,
}

impl Unread {
    fn new(bytes: Bytes, limits: &Limits) -> Result<Unread, RecordError> {
        if bytes.len() > limits.batch_bytes_max {
            return Err(RecordError::TooLarge {
                size: bytes.len(),
                size_max: limits.batch_bytes_max,
            });
        }
        let batch = Batch::parse(bytes)?;
        check_header(batch.header())?;
        Ok(Unread {
            batch,
            limits: *limits,
        })
    }

    /// Checks the records. This may take long if they are compressed.
    pub fn check(self) -> Result<Batch, RecordError> {
        let summary = match self.codec()? {
            Codec::None => self.walk_uncompressed()?,
            _ => {
                let bytes_max = self.limits.records_bytes_max;
                self.walk_compressed(bytes_max, |_| {})?.0
            }
        };
        self.finish(summary)
    }

    fn codec(&self) -> Result<Codec, RecordError> {
        self.batch.header().attributes.codec()
    }

    fn payload(&self) -> &[u8] {
        &self.batch.bytes()[BatchHeader::LEN..]
    }

    fn walk_uncompressed(&self) -> Result<Summary, RecordError> {
        let count = self.batch.header().record_count;
        match walk_in_place(self.payload(), count) {
            Some(summary) => Ok(summary),
            // Repeats the check for the error message.
            None => {
                let rest = self.payload();
                walk(&mut InPlace { rest }, count, |_| {})
            }
        }
    }

    /// Returns also the size of the decompressed records.
    fn walk_compressed(
        &self,
        bytes_max: usize,
        each: impl FnMut(RecordInfo),
    ) -> Result<(Summary, usize), RecordError> {
        let count = self.batch.header().record_count;
        with_reader(self.codec()?, self.payload(), bytes_max, |reader| {
            let chunks = Chunks::new(reader, bytes_max);
            let mut records = Streamed { chunks };
            let summary = walk(&mut records, count, each)?;
            Ok((summary, records.position()))
        })
    }

    /// Whether some consumers can't read the batch, or would read wrong offsets. As in Kafka, the leader rewrites it.
    fn must_be_reencoded(&self, summary: &Summary) -> bool {
        summary.offsets == Offsets::Other
            || self.codec() == Ok(Codec::Lz4) && has_linked_blocks(self.payload())
    }

    fn finish(self, summary: Summary) -> Result<Batch, RecordError> {
        self.check_records(&summary)?;
        let header = self.batch.header();
        let largest = header
            .base_timestamp
            .0
            .saturating_add(summary.timestamps.max);
        // Readers rely on the largest timestamp, but some clients don't set it: older versions of sarama, and kafkajs
        // if only some records have a timestamp. As in Kafka, the leader corrects the header.
        let corrected = BatchHeader {
            max_timestamp: Timestamp(largest),
            attributes: (header.attributes).with_timestamp_type(TimestampType::CreateTime),
            ..*header
        };
        if self.must_be_reencoded(&summary) {
            return reencode(&self.batch, corrected, &self.limits);
        }
        match corrected == *header {
            true => Ok(self.batch),
            false => with_header(&self.batch, corrected),
        }
    }

    /// Fails if the topic refuses one of the records.
    fn check_records(&self, summary: &Summary) -> Result<(), RecordError> {
        let Limits {
            timestamps, keys, ..
        } = self.limits;
        let header = self.batch.header();
        let at = |delta| header.base_timestamp.0.checked_add(delta).map(Timestamp);
        let span = summary.timestamps;
        // In a topic with the type `CreateTime` Kafka accepts such a batch, and corrects the type.
        let claims_append_time = timestamps == TimestampRule::Any
            && header.attributes.timestamp_type() == TimestampType::LogAppendTime;
        let has_all_keys = summary.all_have_keys || keys == KeyRule::Optional;
        let has_right_times = timestamps.allows_all(at(span.min), at(span.max));
        if has_all_keys && has_right_times && !claims_append_time {
            return Ok(());
        }
        let mut refused = RefusedRecords::default();
        let each = |record: RecordInfo| {
            let fault = match record.has_key || keys == KeyRule::Optional {
                false => Some(RecordFault::NoKey),
                true if claims_append_time => Some(RecordFault::AppendTime),
                true => timestamps.fault_of(at(record.timestamp_delta)),
            };
            if let Some(fault) = fault {
                refused.add(record.index, fault);
            }
        };
        match self.codec()? {
            Codec::None => {
                let rest = self.payload();
                walk(&mut InPlace { rest }, header.record_count, each)?;
            }
            _ => {
                self.walk_compressed(self.limits.records_bytes_max, each)?;
            }
        }
        match refused.is_empty() {
            true => Ok(()),
            false => Err(RecordError::Refused(refused)),
        }
    }
}

fn invalid<T>(what: String) -> Result<T, RecordError> {
    Err(RecordError::Invalid(what))
}

/// Checks everything that the header alone shows.
fn check_header(header: &BatchHeader) -> Result<(), RecordError> {
    let attributes = header.attributes;
    if attributes.is_control() {
        return invalid("clients may not send control batches".into());
    }
    if attributes.is_transactional() && header.producer_id < 0 {
        return invalid("the batch is transactional, but has no producer id".into());
    }
    if attributes.has_delete_horizon() {
        return invalid("only the broker may set a delete horizon".into());
    }
    if header.record_count < 1 {
        return invalid(format!(
            "the batch's record count is {}",
            header.record_count
        ));
    }
    if header.last_offset_delta != header.record_count - 1 {
        return invalid(format!(
            "the batch's record count is {}, but its last offset delta is {}",
            header.record_count, header.last_offset_delta
        ));
    }
    // Without a producer id the other fields have no meaning. kafkajs, aiokafka and sarama send sequence 0.
    let is_idempotent = header.producer_id >= 0;
    if is_idempotent && (header.producer_epoch < 0 || header.base_sequence < 0) {
        return invalid(format!(
            "the batch has producer id {}, but epoch {} and sequence {}",
            header.producer_id, header.producer_epoch, header.base_sequence
        ));
    }
    Ok(())
}
