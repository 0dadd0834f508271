//! The state of idempotent producers (KIP-98), so that a batch that is sent twice is stored once.
//!
//! Producers number their records. The last five batches of each producer are remembered, since a
//! client has at most five requests in flight. A batch that is one of them is a duplicate, and is
//! answered with its earlier offset. A batch that doesn't continue the last one is refused. An
//! unknown producer may start with any sequence (KIP-360), so it can continue after its topic was
//! created again, or after it was forgotten here. Retention doesn't remove a producer's state with
//! its batches.
//!
//! Unlike in Kafka, a producer's age counts from its last write, and not from the timestamps of its
//! records. Otherwise a producer that writes years-old records would lose its protection at once.

use std::collections::{HashMap, VecDeque};

use bytes::{Buf, BufMut};

use super::AppendError;
use klamm_model::{Offset, Timestamp};
use klamm_record::{checksum, sequence_after, BatchHeader, TimestampType};

/// How many batches of a producer are remembered: the most that a client may have in flight
/// (KIP-98).
const BATCHES_KEPT_MAX: usize = 5;

/// How many producers a log remembers. Above that, the tenth of them that has been idle for longest
/// is forgotten. A batch that a forgotten producer sends again is stored twice. So there is space
/// for all that write within a client's delivery timeout: 150 new producers a second for two
/// minutes.
pub(super) const PRODUCERS_MAX: usize = 20_000;

/// A remembered batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KeptBatch {
    first_sequence: i32,
    last_sequence: i32,
    base_offset: Offset,
    next_offset: Offset,
    timestamp: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Producer {
    epoch: i16,
    last_seen: Timestamp,
    /// The newest is last.
    batches: VecDeque<KeptBatch>,
}

impl Producer {
    fn last_offset(&self) -> Offset {
        self.batches.back().map_or(Offset::NONE, |b| b.next_offset)
    }
}

/// The place of a batch that is already in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Duplicate {
    pub base_offset: Offset,
    pub next_offset: Offset,
    pub timestamp: Timestamp,
}

/// A producer's state before a batch, for undoing its append.
#[derive(Debug)]
pub(super) struct Undo {
    producer_id: i64,
    before: Option<Producer>,
    /// The producers that were forgotten to make space for this one.
    forgotten: Vec<(i64, Producer)>,
}

/// The idempotent producers of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ProducerState {
    producers: HashMap<i64, Producer>,
}

/// When a batch in a file was written: the leader's timestamp, or else the file's modification
/// time. The producer's own timestamp says nothing about that.
pub(super) fn written_at(header: &BatchHeader, file_written: Timestamp) -> Timestamp {
    match header.attributes.timestamp_type() {
        TimestampType::LogAppendTime if header.max_timestamp.0 >= 0 => header.max_timestamp,
        _ => file_written,
    }
}

/// Whether the batch has a producer's sequence.
fn is_idempotent(header: &BatchHeader) -> bool {
    header.producer_id >= 0 && header.base_sequence >= 0
}

impl ProducerState {
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    pub fn knows(&self, producer_id: i64) -> bool {
        self.producers.contains_key(&producer_id)
    }

    /// The base offset of each producer's last batch.
    pub fn last_batches(&self) -> HashMap<i64, Offset> {
        let last = |(id, producer): (&i64, &Producer)| {
            let batch = producer.batches.back()?;
            Some((*id, batch.base_offset))
        };
        self.producers.iter().filter_map(last).collect()
    }

    /// Checks whether a batch may be appended. `Some` if it is a duplicate.
    pub fn check(&self, header: &BatchHeader) -> Result<Option<Duplicate>, AppendError> {
        if !is_idempotent(header) {
            return Ok(None);
        }
        let Some(producer) = self.producers.get(&header.producer_id) else {
            return Ok(None);
        };
        if header.producer_epoch < producer.epoch {
            return Err(AppendError::InvalidProducerEpoch {
                producer_id: header.producer_id,
                current: producer.epoch,
                got: header.producer_epoch,
            });
        }
        let first = header.base_sequence;
        let last = sequence_after(first, header.last_offset_delta);
        let expected = if header.producer_epoch > producer.epoch {
            0
        } else {
            let same = |b: &&KeptBatch| b.first_sequence == first && b.last_sequence == last;
            if let Some(kept) = producer.batches.iter().find(same) {
                return Ok(Some(Duplicate {
                    base_offset: kept.base_offset,
                    next_offset: kept.next_offset,
                    timestamp: kept.timestamp,
                }));
            }
            let newest = producer.batches.back();
            newest.map_or(0, |newest| sequence_after(newest.last_sequence, 1))
        };
        if first == expected {
            Ok(None)
        } else {
            Err(AppendError::OutOfOrderSequence {
                producer_id: header.producer_id,
                expected,
                got: first,
            })
        }
    }

    /// Remembers a batch that is appended at `base_offset`.
    pub fn record(
        &mut self,
        header: &BatchHeader,
        base_offset: Offset,
        now: Timestamp,
    ) -> Option<Undo> {
        if !is_idempotent(header) {
            return None;
        }
        let is_new = !self.producers.contains_key(&header.producer_id);
        let forgotten = match is_new && self.producers.len() >= PRODUCERS_MAX {
            true => self.forget_oldest(),
            false => Vec::new(),
        };
        let before = self.producers.get(&header.producer_id).cloned();
        let producer = self.producers.entry(header.producer_id);
        let producer = producer.or_insert_with(|| Producer {
            epoch: header.producer_epoch,
            last_seen: now,
            // Many producers write a single batch.
            batches: VecDeque::with_capacity(1),
        });
        if producer.epoch != header.producer_epoch {
            producer.epoch = header.producer_epoch;
            producer.batches.clear();
        }
        if producer.batches.len() == BATCHES_KEPT_MAX {
            producer.batches.pop_front();
        }
        producer.batches.push_back(KeptBatch {
            first_sequence: header.base_sequence,
            last_sequence: sequence_after(header.base_sequence, header.last_offset_delta),
            base_offset,
            next_offset: base_offset + i64::from(header.last_offset_delta) + 1,
            timestamp: header.max_timestamp,
        });
        producer.last_seen = producer.last_seen.max(now);
        Some(Undo {
            producer_id: header.producer_id,
            before,
            forgotten,
        })
    }

    /// Remembers a producer whose first batch couldn't be written. The producer will send it again,
    /// and batches that follow it may already be in flight: they must not be appended before.
    pub fn expect_first_batch(&mut self, header: &BatchHeader, now: Timestamp) {
        let is_first = is_idempotent(header) && header.base_sequence == 0;
        if is_first && self.producers.len() < PRODUCERS_MAX {
            let producer = self.producers.entry(header.producer_id);
            producer.or_insert_with(|| Producer {
                epoch: header.producer_epoch,
                last_seen: now,
                batches: VecDeque::new(),
            });
        }
    }

    /// Undoes `record`. The newest call must be undone first.
    pub fn undo(&mut self, undo: Undo) {
        match undo.before {
            Some(before) => self.producers.insert(undo.producer_id, before),
            None => self.producers.remove(&undo.producer_id),
        };
        self.producers.extend(undo.forgotten);
    }

    /// Forgets producers that have been idle for `expiration_ms`.
    pub fn expire(&mut self, now: Timestamp, expiration_ms: i64) {
        self.producers
            .retain(|_, p| now - p.last_seen < expiration_ms);
    }

    /// Forgets the tenth of the producers that has been idle for longest. Among equal times, which
    /// a replay causes, the lowest last offset decides.
    fn forget_oldest(&mut self) -> Vec<(i64, Producer)> {
        let mut by_age: Vec<(Timestamp, Offset, i64)> = self
            .producers
            .iter()
            .map(|(id, p)| (p.last_seen, p.last_offset(), *id))
            .collect();
        by_age.sort_unstable();
        by_age.truncate(by_age.len().div_ceil(10));
        if let Some((last_seen, ..)) = by_age.last() {
            log::warn!(
                "a log has forgotten {} idempotent producers, idle since {last_seen} or before: it \
                 remembers at most {PRODUCERS_MAX}",
                by_age.len()
            );
        }
        let forget = |(_, _, id): (_, _, i64)| Some((id, self.producers.remove(&id)?));
        by_age.into_iter().filter_map(forget).collect()
    }

    /// Copies the producers' last write times from `before`, since a replay only knows them
    /// roughly.
    pub fn copy_last_seen_from(&mut self, before: &ProducerState) {
        for (id, producer) in &mut self.producers {
            if let Some(seen) = before.producers.get(id) {
                producer.last_seen = seen.last_seen;
            }
        }
    }

    /// Encodes a snapshot: version, count, producers, CRC-32C of all before it.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(16 + self.producers.len() * 160);
        bytes.put_u16(SNAPSHOT_VERSION);
        bytes.put_u32(self.producers.len() as u32);
        for (id, producer) in &self.producers {
            bytes.put_i64(*id);
            bytes.put_i16(producer.epoch);
            bytes.put_i64(producer.last_seen.0);
            bytes.put_u8(producer.batches.len() as u8);
            for batch in &producer.batches {
                bytes.put_i32(batch.first_sequence);
                bytes.put_i32(batch.last_sequence);
                bytes.put_i64(batch.base_offset.0);
                bytes.put_i64(batch.next_offset.0);
                bytes.put_i64(batch.timestamp.0);
            }
        }
        let crc = checksum::crc32c(&bytes);
        bytes.put_u32(crc);
        bytes
    }

    /// Decodes a snapshot. `None` if it is invalid.
    pub fn decode(bytes: &[u8]) -> Option<ProducerState> {
        let (body, crc) = bytes.split_at_checked(bytes.len().checked_sub(4)?)?;
        if checksum::crc32c(body) != u32::from_be_bytes(crc.try_into().ok()?) {
            return None;
        }
        let mut at = body;
        if at.remaining() < 6 || at.get_u16() != SNAPSHOT_VERSION {
            return None;
        }
        let count = at.get_u32();
        let mut producers = HashMap::new();
        for _ in 0..count {
            if at.remaining() < PRODUCER_BYTES {
                return None;
            }
            let id = at.get_i64();
            let epoch = at.get_i16();
            let last_seen = Timestamp(at.get_i64());
            let kept = usize::from(at.get_u8());
            if kept > BATCHES_KEPT_MAX || at.remaining() < kept * KEPT_BATCH_BYTES {
                return None;
            }
            let batches = (0..kept)
                .map(|_| KeptBatch {
                    first_sequence: at.get_i32(),
                    last_sequence: at.get_i32(),
                    base_offset: Offset(at.get_i64()),
                    next_offset: Offset(at.get_i64()),
                    timestamp: Timestamp(at.get_i64()),
                })
                .collect();
            producers.insert(
                id,
                Producer {
                    epoch,
                    last_seen,
                    batches,
                },
            );
        }
        at.is_empty().then_some(ProducerState { producers })
    }
}

const SNAPSHOT_VERSION: u16 = 1;
const PRODUCER_BYTES: usize = 8 + 2 + 8 + 1;
const KEPT_BATCH_BYTES: usize = 4 + 4 + 8 + 8 + 8;

#[cfg(test)]
mod tests;
