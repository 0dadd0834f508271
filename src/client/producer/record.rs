//! The producer's input and output: records, and the outcomes of their delivery.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::ProduceError;
use klamm_model::{Offset, Timestamp, lock};
use klamm_record::Header;

/// A record to be sent. [`Producer::send`](super::Producer::send) copies the borrowed data.
#[derive(Clone, Copy, Debug)]
pub struct ProducerRecord<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// `None` chooses the partition by the key's hash, or without a key another one for each batch.
    pub partition: Option<i32>,
    /// Records with the same key go to the same partition.
    pub key: Option<&'a [u8]>,
    /// `None` is a tombstone, which deletes the key from a compacted topic.
    pub value: Option<&'a [u8]>,
    /// Names and values, in this order.
    pub headers: &'a [Header<'a>],
    /// `None` is the current time.
    pub timestamp: Option<Timestamp>,
}

impl<'a> ProducerRecord<'a> {
    /// A record without key and value.
    pub fn to(topic: &'a str) -> Self {
        ProducerRecord {
            topic,
            partition: None,
            key: None,
            value: None,
            headers: &[],
            timestamp: None,
        }
    }

    /// Sets the partition.
    pub fn partition(self, partition: i32) -> Self {
        ProducerRecord {
            partition: Some(partition),
            ..self
        }
    }

    /// Sets the key.
    pub fn key(self, key: &'a [u8]) -> Self {
        ProducerRecord {
            key: Some(key),
            ..self
        }
    }

    /// Sets the value.
    pub fn value(self, value: &'a [u8]) -> Self {
        ProducerRecord {
            value: Some(value),
            ..self
        }
    }

    /// Sets the headers.
    pub fn headers(self, headers: &'a [Header<'a>]) -> Self {
        ProducerRecord { headers, ..self }
    }

    /// Sets the timestamp.
    pub fn timestamp(self, timestamp: Timestamp) -> Self {
        ProducerRecord {
            timestamp: Some(timestamp),
            ..self
        }
    }
}

/// Where a record was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The record's partition.
    pub partition: i32,
    /// -1 with [`Acks::None`](super::Acks::None), and for a resent record that the broker recognises but no longer
    /// has the offset of.
    pub offset: Offset,
    /// The record's own timestamp, or the broker's if the topic uses `LogAppendTime`.
    pub timestamp: Timestamp,
}

/// The outcome of a batch, for listeners that count batches instead of records.
#[derive(Clone, Debug)]
pub struct BatchOutcome {
    /// The batch's topic.
    pub topic: Arc<str>,
    /// The batch's partition.
    pub partition: i32,
    /// The number of records.
    pub records: usize,
    /// The size as sent: compressed, with the batch's header.
    pub bytes: usize,
    /// The time since the batch's first record was added.
    pub took: Duration,
    /// The offset of the first record.
    pub result: Result<Offset, ProduceError>,
}

/// Called with the outcome of each batch. It runs on the producer's own task, so it must not block.
pub type DeliveryListener = Arc<dyn Fn(&BatchOutcome) + Send + Sync>;

/// Resolves when the record's outcome is known. Dropping it doesn't cancel the record.
///
/// All records of a batch share one allocation, so a future costs only a reference count.
#[derive(Debug)]
pub struct DeliveryFuture {
    pub(super) receipt: Arc<Receipt>,
    pub(super) index: i64,
    pub(super) timestamp: Timestamp,
}

impl Future for DeliveryFuture {
    type Output = Result<Delivery, ProduceError>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let appended = match self.receipt.poll(context.waker()) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(outcome) => outcome?,
        };
        let offset = match appended.base_offset {
            Offset::NONE => Offset::NONE,
            // The offset comes from the broker and isn't trusted: the addition must not overflow.
            base => Offset(base.0.saturating_add(self.index)),
        };
        let timestamp = match appended.log_append_time {
            Timestamp::NONE => self.timestamp,
            time => time,
        };
        Poll::Ready(Ok(Delivery {
            partition: self.receipt.partition,
            offset,
            timestamp,
        }))
    }
}

/// Where a batch was appended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Appended {
    pub base_offset: Offset,
    pub log_append_time: Timestamp,
}

impl Appended {
    /// The batch was appended, but its offset isn't known.
    pub(super) const UNKNOWN: Appended = Appended {
        base_offset: Offset::NONE,
        log_append_time: Timestamp::NONE,
    };
}

/// The outcome of a batch, now or later. It is shared by the futures of its records.
#[derive(Debug)]
pub(super) struct Receipt {
    partition: i32,
    state: Mutex<ReceiptState>,
}

#[derive(Debug)]
enum ReceiptState {
    Waiting(Vec<Waker>),
    Known(Result<Appended, ProduceError>),
}

impl Receipt {
    pub(super) fn new(partition: i32) -> Arc<Receipt> {
        Arc::new(Receipt {
            partition,
            state: Mutex::new(ReceiptState::Waiting(Vec::new())),
        })
    }

    /// Sets the outcome and wakes all futures. Only the first call counts.
    pub(super) fn resolve(&self, outcome: Result<Appended, ProduceError>) {
        let mut state = lock(&self.state);
        let ReceiptState::Waiting(wakers) = &mut *state else {
            return;
        };
        let wakers = std::mem::take(wakers);
        *state = ReceiptState::Known(outcome);
        drop(state);
        for waker in wakers {
            waker.wake();
        }
    }

    fn poll(&self, waker: &Waker) -> Poll<Result<Appended, ProduceError>> {
        let mut state = lock(&self.state);
        match &mut *state {
            ReceiptState::Known(outcome) => Poll::Ready(outcome.clone()),
            ReceiptState::Waiting(wakers) => {
                // A task that awaits one record after the other is already the last in the list.
                if !wakers.last().is_some_and(|last| last.will_wake(waker)) {
                    wakers.push(waker.clone());
                }
                Poll::Pending
            }
        }
    }

    /// Waits until the outcome is known.
    pub(super) async fn resolved(&self) {
        std::future::poll_fn(|context| self.poll(context.waker()).map(drop)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_impossible_offset_does_not_overflow() {
        let receipt = Receipt::new(0);
        receipt.resolve(Ok(Appended {
            base_offset: Offset(i64::MAX),
            log_append_time: Timestamp::NONE,
        }));
        let delivery = DeliveryFuture {
            receipt,
            index: 3,
            timestamp: Timestamp(1),
        };
        assert_eq!(delivery.await.unwrap().offset, Offset(i64::MAX));
    }
}
