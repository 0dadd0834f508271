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
//!
//! A producer with an open transaction is never forgotten.

mod encoding;

use std::collections::{HashMap, VecDeque};

pub(super) use encoding::Snapshot;

use super::AppendError;
use super::transactions::{
    MarkerIs, PartitionTransactions, TransactionUndo, TransactionalProducer,
};
use klamm_model::{Marker, Offset, ProducerIdentity, Timestamp, TransactionVersion, plural};
use klamm_record::{BatchHeader, TimestampType, sequence_after};

/// How many batches of a producer are remembered: the most that a client may have in flight
/// (KIP-98).
const BATCHES_KEPT_MAX: usize = 5;

/// A log that remembers so many producers doesn't wait for their expiration. It forgets the tenth
/// that has been idle for longest, as far as they have been idle for [`IDLE_MS_MIN`].
const PRODUCERS_CROWDED: usize = 90_000;
/// Three times the longest delivery timeout among the defaults of Java's client and librdkafka.
const IDLE_MS_MIN: i64 = 15 * 60 * 1000;
/// A crowded log looks for idle producers after so many new ones.
const CROWDED_CHECK_INTERVAL: usize = 1_000;
/// A leader that remembers so many producers refuses new ones. It can't forget others earlier,
/// since a batch that they send again would be stored twice.
pub(super) const PRODUCERS_ADMITTED_MAX: usize = 100_000;
/// A replay or a follower can refuse nothing. At this number it forgets the tenth of the producers
/// that has been idle for longest, which leaves more than its leader had.
pub(super) const PRODUCERS_MAX: usize = 120_000;

/// A remembered batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeptBatch {
    first_sequence: i32,
    last_sequence: i32,
    pub base_offset: Offset,
    pub next_offset: Offset,
    pub timestamp: Timestamp,
}

/// The sequence with which a producer continues while none of its batches is remembered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FirstSequence {
    /// It hasn't written here in this epoch.
    Zero,
    /// It is known only from a marker or from a batch without a sequence. It may have written in
    /// this epoch before it was forgotten.
    Any,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Producer {
    epoch: i16,
    last_seen: Timestamp,
    first_sequence: FirstSequence,
    /// The newest is last.
    batches: VecDeque<KeptBatch>,
}

impl Producer {
    fn last_offset(&self) -> Offset {
        self.batches.back().map_or(Offset::NONE, |b| b.next_offset)
    }
}

/// A producer that a log remembers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// With the epoch of its last batch or marker.
    pub producer: ProducerIdentity,
    /// The sequence of its last record in this epoch.
    pub last_sequence: Option<i32>,
    /// When its last batch or marker was written.
    pub last_timestamp: Timestamp,
    /// The coordinator's epoch in its last marker.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of its open transaction.
    pub open_from: Option<Offset>,
}

/// A producer's state before a batch, for undoing its append.
#[derive(Debug)]
pub(super) struct Undo {
    producer_id: i64,
    before: Option<Producer>,
    transaction: Option<TransactionUndo>,
    /// The producers that were forgotten to make space for this one.
    forgotten: Vec<(i64, Producer, Option<TransactionalProducer>)>,
}

/// The idempotent producers of one log, and their transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ProducerState {
    producers: HashMap<i64, Producer>,
    /// Each of its producers is also in `producers`.
    transactions: PartitionTransactions,
}

/// When a batch in a file was written: the leader's timestamp, or else the file's modification
/// time. The producer's own timestamp says nothing about that.
pub(super) fn written_at(header: &BatchHeader, file_written: Timestamp) -> Timestamp {
    match header.attributes.timestamp_type() {
        TimestampType::LogAppendTime if header.max_timestamp.0 >= 0 => header.max_timestamp,
        _ => file_written,
    }
}

fn idle_since(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(IDLE_MS_MIN))
}

/// When a batch that a follower gets counts as written. An old one counts as idle, or a copy of a
/// long log would be full of recent producers. It counts as no older than that, since its timestamp
/// is the producer's.
pub(super) fn copied_at(header: &BatchHeader, now: Timestamp) -> Timestamp {
    let idle_since = idle_since(now);
    match (Timestamp(0)..idle_since).contains(&header.max_timestamp) {
        true => idle_since,
        false => now,
    }
}

/// Whether the batch has a producer's sequence.
fn is_idempotent(header: &BatchHeader) -> bool {
    header.producer_id >= 0 && header.base_sequence >= 0
}

/// Whether the batch has records of a transaction. Those of a group coordinator have no sequence.
pub(super) fn is_in_transaction(header: &BatchHeader) -> bool {
    let attributes = header.attributes;
    attributes.is_transactional() && !attributes.is_control() && header.producer_id >= 0
}

impl ProducerState {
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.transactions.is_empty()
    }

    /// Whether the producer's next sequence is known.
    pub fn knows(&self, producer_id: i64) -> bool {
        let producer = self.producers.get(&producer_id);
        producer.is_some_and(|producer| producer.first_sequence == FirstSequence::Zero)
    }

    pub fn epoch_of(&self, producer_id: i64) -> Option<i16> {
        Some(self.producers.get(&producer_id)?.epoch)
    }

    pub fn transactions(&self) -> &PartitionTransactions {
        &self.transactions
    }

    pub fn transactions_mut(&mut self) -> &mut PartitionTransactions {
        &mut self.transactions
    }

    /// All producers, in the order of their ids.
    pub fn describe(&self) -> Vec<ActiveProducer> {
        let describe = |(&id, producer): (&i64, &Producer)| ActiveProducer {
            producer: ProducerIdentity {
                id,
                epoch: producer.epoch,
            },
            last_sequence: producer.batches.back().map(|batch| batch.last_sequence),
            last_timestamp: producer.last_seen,
            coordinator_epoch: self.transactions.coordinator_epoch(id),
            open_from: self.transactions.open_from(id),
        };
        let mut all: Vec<_> = self.producers.iter().map(describe).collect();
        all.sort_unstable_by_key(|active| active.producer);
        all
    }

    /// The part of the state that the batches from this offset on don't restore.
    pub fn below(&self, offset: Offset) -> ProducerState {
        let transactions = self.transactions.below(offset);
        let mut producers = self.producers.clone();
        producers.retain(|id, producer| {
            producer.batches.retain(|it| it.next_offset <= offset);
            !producer.batches.is_empty() || transactions.knows(*id)
        });
        ProducerState {
            producers,
            transactions,
        }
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
    pub fn check(&self, header: &BatchHeader) -> Result<Option<KeptBatch>, AppendError> {
        if !is_idempotent(header) && !is_in_transaction(header) {
            return Ok(None);
        }
        if let Some(duplicate) = self.check_sequence(header)? {
            return Ok(Some(duplicate));
        }
        match is_in_transaction(header) {
            true => self.transactions.check_batch(header.producer())?,
            false => self.transactions.check_plain_batch(header.producer_id)?,
        }
        Ok(None)
    }

    /// Checks whether a marker may be appended.
    pub fn check_marker(
        &self,
        marker: &Marker,
        version: TransactionVersion,
    ) -> Result<MarkerIs, AppendError> {
        match self.epoch_of(marker.producer.id) {
            Some(current) if marker.producer.epoch < current => {
                Err(AppendError::stale_epoch(marker.producer, current))
            }
            _ => self.transactions.check_marker(marker, version),
        }
    }

    fn check_sequence(&self, header: &BatchHeader) -> Result<Option<KeptBatch>, AppendError> {
        let Some(producer) = self.producers.get(&header.producer_id) else {
            return match self.producers.len() < PRODUCERS_ADMITTED_MAX {
                true => Ok(None),
                false => Err(AppendError::TooManyProducers),
            };
        };
        if header.producer_epoch < producer.epoch {
            return Err(AppendError::stale_epoch(header.producer(), producer.epoch));
        }
        if !is_idempotent(header) {
            return Ok(None);
        }
        let first = header.base_sequence;
        let last = sequence_after(first, header.last_offset_delta);
        let expected = if header.producer_epoch > producer.epoch {
            0
        } else if producer.first_sequence == FirstSequence::Any {
            first
        } else {
            let same = |b: &&KeptBatch| b.first_sequence == first && b.last_sequence == last;
            if let Some(kept) = producer.batches.iter().find(same) {
                return Ok(Some(*kept));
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
        if !is_idempotent(header) && !is_in_transaction(header) {
            return None;
        }
        let (producer, mut undo) = self.touch(header.producer(), now);
        if is_idempotent(header) {
            if producer.batches.len() == BATCHES_KEPT_MAX {
                producer.batches.pop_front();
            }
            producer.first_sequence = FirstSequence::Zero;
            producer.batches.push_back(KeptBatch {
                first_sequence: header.base_sequence,
                last_sequence: sequence_after(header.base_sequence, header.last_offset_delta),
                base_offset,
                next_offset: base_offset + i64::from(header.last_offset_delta) + 1,
                timestamp: header.max_timestamp,
            });
        }
        if is_in_transaction(header) {
            let transactions = &mut self.transactions;
            undo.transaction = Some(transactions.record_batch(header.producer(), base_offset));
        }
        Some(undo)
    }

    /// Remembers a marker that is appended at `offset`.
    pub fn record_marker(&mut self, marker: &Marker, offset: Offset, now: Timestamp) -> Undo {
        let (_, mut undo) = self.touch(marker.producer, now);
        undo.transaction = Some(self.transactions.record_marker(marker, offset));
        undo
    }

    /// Records that a producer writes in this epoch. Makes space for it if it is new.
    fn touch(&mut self, identity: ProducerIdentity, now: Timestamp) -> (&mut Producer, Undo) {
        let before = self.producers.get(&identity.id).cloned();
        let forgotten = match self.producers.len() {
            _ if before.is_some() => Vec::new(),
            PRODUCERS_MAX.. => self.forget_oldest(Timestamp(i64::MAX)),
            len @ PRODUCERS_CROWDED.. if len.is_multiple_of(CROWDED_CHECK_INTERVAL) => {
                self.forget_oldest(idle_since(now))
            }
            _ => Vec::new(),
        };
        let producer = self.producers.entry(identity.id);
        let producer = producer.or_insert_with(|| Producer {
            epoch: identity.epoch,
            last_seen: now,
            first_sequence: FirstSequence::Any,
            // Many producers write a single batch.
            batches: VecDeque::with_capacity(1),
        });
        if producer.epoch != identity.epoch {
            producer.epoch = identity.epoch;
            producer.first_sequence = FirstSequence::Zero;
            producer.batches.clear();
        }
        producer.last_seen = producer.last_seen.max(now);
        let undo = Undo {
            producer_id: identity.id,
            before,
            transaction: None,
            forgotten,
        };
        (producer, undo)
    }

    /// Remembers a producer whose first batch couldn't be written. The producer will send it again,
    /// and batches that follow it may already be in flight: they must not be appended before.
    pub fn expect_first_batch(&mut self, header: &BatchHeader, now: Timestamp) {
        if !is_idempotent(header) || header.base_sequence != 0 {
            return;
        }
        if self.producers.len() < PRODUCERS_ADMITTED_MAX {
            let producer = self.producers.entry(header.producer_id);
            producer.or_insert_with(|| Producer {
                epoch: header.producer_epoch,
                last_seen: now,
                first_sequence: FirstSequence::Zero,
                batches: VecDeque::new(),
            });
        }
        self.expect_sequence_zero(header.producer());
    }

    /// Records that a producer without remembered batches hasn't written in this epoch.
    pub fn expect_sequence_zero(&mut self, identity: ProducerIdentity) {
        let producer = self.producers.get_mut(&identity.id);
        if let Some(producer) = producer.filter(|producer| producer.epoch == identity.epoch) {
            producer.first_sequence = FirstSequence::Zero;
        }
    }

    /// Undoes `record` or `record_marker`. The newest call must be undone first.
    pub fn undo(&mut self, undo: Undo) {
        match undo.before {
            Some(before) => self.producers.insert(undo.producer_id, before),
            None => self.producers.remove(&undo.producer_id),
        };
        if let Some(transaction) = undo.transaction {
            self.transactions.undo(transaction);
        }
        for (id, producer, transactional) in undo.forgotten {
            self.producers.insert(id, producer);
            if let Some(transactional) = transactional {
                self.transactions.remember(id, transactional);
            }
        }
    }

    /// Forgets producers that have been idle for `expiration_ms`, or earlier if there are many.
    pub fn expire(&mut self, now: Timestamp, expiration_ms: i64) {
        let transactions = &mut self.transactions;
        self.producers.retain(|id, p| {
            let stays = now - p.last_seen < expiration_ms || transactions.open_from(*id).is_some();
            if !stays {
                transactions.forget(*id);
            }
            stays
        });
        self.make_room(now);
    }

    /// Forgets idle producers until the log isn't crowded.
    pub fn make_room(&mut self, now: Timestamp) {
        while self.producers.len() >= PRODUCERS_CROWDED {
            if self.forget_oldest(idle_since(now)).is_empty() {
                return;
            }
        }
    }

    /// Forgets the tenth of the producers that has been idle for longest, but none that has written
    /// after `latest`. Among equal times, which a replay causes, the lowest last offset decides.
    fn forget_oldest(
        &mut self,
        latest: Timestamp,
    ) -> Vec<(i64, Producer, Option<TransactionalProducer>)> {
        let mut by_age: Vec<(Timestamp, Offset, i64)> = self
            .producers
            .iter()
            .filter(|(id, p)| p.last_seen <= latest && self.transactions.open_from(**id).is_none())
            .map(|(id, p)| (p.last_seen, p.last_offset(), *id))
            .collect();
        by_age.sort_unstable();
        by_age.truncate(self.producers.len() / 10);
        if let Some((last_seen, ..)) = by_age.last() {
            log::warn!(
                "a log tracks more than {PRODUCERS_CROWDED} producers: evicted {}, idle since {last_seen} or earlier",
                plural(by_age.len(), "idempotent producer")
            );
        }
        let forget = |(_, _, id): (_, _, i64)| {
            Some((
                id,
                self.producers.remove(&id)?,
                self.transactions.forget(id),
            ))
        };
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
}

#[cfg(test)]
mod tests;
