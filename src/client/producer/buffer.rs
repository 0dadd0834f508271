//! The buffer of one partition: full batches that wait to be sent, and the one that is being filled.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::record::{DeliveryFuture, ProducerRecord, Receipt};
use crate::ProduceError;
use klamm_model::{Timestamp, lock};
use klamm_record::BatchBuilder;

/// The initial size of a batch's buffer, until the partition has needed more.
const FIRST_CAPACITY_BYTES: usize = 1024;

/// A partition, as seen by [`Producer::send`](crate::Producer::send).
#[derive(Debug)]
pub(super) struct Partition {
    pub topic: Arc<str>,
    pub index: i32,
    buffer: Mutex<Buffer>,
    /// Wakes the partition's sender when there is a batch to send, or when the buffer is closed.
    pub changed: Notify,
}

#[derive(Debug, Default)]
struct Buffer {
    filling: Option<Batch>,
    full: VecDeque<Batch>,
    /// The outcome of the newest batch, which is the last to become known.
    newest: Option<Arc<Receipt>>,
    /// Set until the buffer is empty: batches don't wait for more records.
    flushing: bool,
    /// Why no more records can be added.
    closed: Option<ProduceError>,
    /// The size of the last batch, as an estimate for the next.
    last_bytes: usize,
}

/// Records that are sent together.
#[derive(Debug)]
pub(super) struct Batch {
    pub builder: BatchBuilder,
    pub receipt: Arc<Receipt>,
    /// When the first record was added.
    pub opened_at: Instant,
    /// The space that it takes in the producer's buffer.
    pub reserved: usize,
}

/// The result of adding a record.
pub(super) struct Appended {
    /// The record's place in its batch.
    index: i32,
    timestamp: Timestamp,
    /// The record's encoded size.
    pub bytes: usize,
    pub batch: BatchState,
}

impl Appended {
    /// Whether the record is the first one of its batch.
    pub(super) fn is_first(&self) -> bool {
        self.index == 0
    }

    fn wakes_sender(&self) -> bool {
        self.is_first() || self.batch == BatchState::Full
    }
}

/// The space that a record takes in the producer's buffer.
#[inline]
pub(super) fn reserved_bytes(record: &ProducerRecord<'_>) -> usize {
    BatchBuilder::record_size_max(record.key, record.value, record.headers)
}

/// Whether a batch accepts more records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchState {
    Filling,
    Full,
}

/// The answer to a request for a batch.
pub(super) enum Take {
    Batch(Batch),
    /// A batch that waits for more records until then.
    Later(Instant),
    Empty,
    /// Empty, and closed.
    Closed,
}

impl Partition {
    pub(super) fn new(topic: Arc<str>, index: i32) -> Arc<Partition> {
        Arc::new(Partition {
            topic,
            index,
            buffer: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Another buffer for the same partition.
    pub(super) fn empty_copy(&self) -> Arc<Partition> {
        Partition::new(self.topic.clone(), self.index)
    }

    fn lock_if_open(&self) -> Result<MutexGuard<'_, Buffer>, ProduceError> {
        let buffer = lock(&self.buffer);
        match &buffer.closed {
            Some(reason) => Err(reason.clone()),
            None => Ok(buffer),
        }
    }

    /// Adds a record, for which `reserved` bytes of the producer's buffer were taken.
    pub(super) fn append(
        &self,
        record: &ProducerRecord<'_>,
        reserved: usize,
        batch_bytes: usize,
    ) -> Result<(DeliveryFuture, Appended), ProduceError> {
        let mut buffer = self.lock_if_open()?;
        let appended = buffer.append(self.index, record, reserved, batch_bytes);
        let delivery = DeliveryFuture {
            receipt: buffer.newest.clone().expect("the record is in a batch"),
            index: appended.index.into(),
            timestamp: appended.timestamp,
        };
        drop(buffer);
        if appended.wakes_sender() {
            self.changed.notify_one();
        }
        Ok((delivery, appended))
    }

    /// Adds all of these records or none. Each comes with the bytes that were reserved for it.
    pub(super) fn append_all(
        &self,
        records: &[(&ProducerRecord<'_>, usize)],
        batch_bytes: usize,
    ) -> Result<(), ProduceError> {
        let (mut buffer, mut wakes_sender) = (self.lock_if_open()?, false);
        for (record, reserved) in records {
            let appended = buffer.append(self.index, record, *reserved, batch_bytes);
            wakes_sender |= appended.wakes_sender();
        }
        drop(buffer);
        if wakes_sender {
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Takes the next batch that is full or has waited for `linger`. `None` means that batches don't wait.
    pub(super) fn take(&self, linger: Option<Duration>) -> Take {
        let mut buffer = lock(&self.buffer);
        if let Some(batch) = buffer.full.pop_front() {
            return Take::Batch(batch);
        }
        let Some(filling) = &buffer.filling else {
            buffer.flushing = false;
            return match buffer.closed {
                Some(_) => Take::Closed,
                None => Take::Empty,
            };
        };
        let send_at = linger.map(|linger| filling.opened_at + linger);
        match send_at.filter(|at| *at > Instant::now()) {
            Some(later) if !buffer.flushing && buffer.closed.is_none() => Take::Later(later),
            _ => {
                buffer.close_batch();
                match buffer.full.pop_front() {
                    Some(batch) => Take::Batch(batch),
                    None => Take::Empty,
                }
            }
        }
    }

    /// Makes the sender send everything at once. Returns the outcome of the newest batch, which is the last to
    /// become known.
    pub(super) fn flush(&self) -> Option<Arc<Receipt>> {
        let mut buffer = lock(&self.buffer);
        buffer.flushing = true;
        let newest = buffer.newest.clone();
        drop(buffer);
        self.changed.notify_one();
        newest
    }

    /// Refuses further records. Those in the buffer are still sent.
    pub(super) fn close(&self, reason: ProduceError) {
        lock(&self.buffer).closed.get_or_insert(reason);
        self.changed.notify_one();
    }
}

impl Buffer {
    #[inline]
    fn append(
        &mut self,
        partition: i32,
        record: &ProducerRecord<'_>,
        reserved: usize,
        batch_bytes: usize,
    ) -> Appended {
        let lacks_room = |batch: &Batch| batch.builder.size() + reserved > batch_bytes;
        if self.filling.as_ref().is_some_and(lacks_room) {
            self.close_batch();
        }
        let capacity = self.last_bytes.max(FIRST_CAPACITY_BYTES) + reserved;
        let batch = self.filling.get_or_insert_with(|| Batch {
            builder: BatchBuilder::with_capacity(capacity),
            receipt: self.newest.insert(Receipt::new(partition)).clone(),
            opened_at: Instant::now(),
            reserved: 0,
        });
        let timestamp = record.timestamp.unwrap_or_else(Timestamp::now);
        let before = batch.builder.size();
        let index = batch
            .builder
            .append(timestamp, record.key, record.value, record.headers);
        batch.reserved += reserved;
        let bytes = batch.builder.size() - before;
        // Another record of this size wouldn't fit, so the batch needn't wait for one.
        let batch = match lacks_room(batch) {
            true => BatchState::Full,
            false => BatchState::Filling,
        };
        if batch == BatchState::Full {
            self.close_batch();
        }
        Appended {
            index,
            timestamp,
            bytes,
            batch,
        }
    }

    fn close_batch(&mut self) {
        if let Some(batch) = self.filling.take() {
            self.last_bytes = batch.builder.size();
            self.full.push_back(batch);
        }
    }
}
