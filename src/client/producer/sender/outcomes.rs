//! The outcomes of batches: appended, refused or unknown.

use std::sync::atomic::Ordering;

use super::{Sender, SequenceCheck};
use crate::producer::attempt::SentBatch;
use crate::producer::buffer::Take;
use crate::producer::record::{Appended, BatchOutcome};
use crate::{ProduceError, TransactionError};
use klamm_model::{ErrorCode, lock, plural};

impl Sender {
    /// Fails all batches in flight with a timeout: whether they were appended isn't known.
    pub(super) fn give_up_all(&mut self, last_error: String) {
        self.restart_sequence();
        while let Some(sent) = self.sent.pop_front() {
            let outcome = match sent.appended {
                Some(appended) => Ok(appended),
                None => Err(self.timed_out(last_error.clone())),
            };
            self.resolve(sent, outcome);
        }
    }

    /// Fails all batches, and refuses further ones for this partition.
    pub(super) fn fail_partition(&mut self, code: ErrorCode, message: String) {
        let fatal = ProduceError::Fatal {
            topic: self.partition.topic.to_string(),
            partition: self.partition.index,
            code,
            message,
        };
        self.partition.close(fatal.clone());
        self.fail_all(&fatal);
    }

    /// Fails all batches, since the topic was recreated without this partition. Records without an explicit
    /// partition go to the remaining ones from now on.
    pub(super) fn leave_partition(&mut self, count: usize) {
        self.partition_count.store(count, Ordering::Relaxed);
        self.restart_sequence();
        self.fail_all(&ProduceError::Refused {
            topic: self.partition.topic.to_string(),
            partition: self.partition.index,
            code: ErrorCode::UnknownTopicOrPartition,
            message: format!(
                "the topic was recreated with {}",
                plural(count, "partition")
            ),
        });
    }

    /// Fails all batches, sent or not.
    pub(super) fn fail_all(&mut self, error: &ProduceError) {
        while let Some(sent) = self.sent.pop_front() {
            let outcome = sent.appended.ok_or_else(|| error.clone());
            self.resolve(sent, outcome);
        }
        while let Take::Batch(batch) = self.partition.take(None) {
            let unsent = SentBatch::new(&batch);
            self.resolve(unsent, Err(error.clone()));
        }
    }

    pub(super) fn timed_out(&self, last_error: String) -> ProduceError {
        ProduceError::DeliveryTimeout {
            topic: self.partition.topic.to_string(),
            partition: self.partition.index,
            after: self.shared.config.delivery_timeout,
            last_error,
        }
    }

    /// Reports the batches at the front that were appended.
    pub(super) fn resolve_appended(&mut self) {
        while let Some(appended) = self.sent.front().and_then(|first| first.appended) {
            self.sequence_check = SequenceCheck::Enforced;
            if let Some(sent) = self.sent.pop_front() {
                self.resolve(sent, Ok(appended));
            }
        }
    }

    /// Keeps the first error: of the transaction, which fails with it, or else of the producer.
    fn keep_error(&self, error: &ProduceError) {
        if let Some(transaction) = &self.transaction {
            return transaction.fail(TransactionError::SendFailed(error.clone()));
        }
        let mut first = lock(&self.shared.first_error);
        first.get_or_insert_with(|| error.clone());
    }

    /// Reports a batch's outcome, and releases its buffer space.
    pub(super) fn resolve(&self, sent: SentBatch, outcome: Result<Appended, ProduceError>) {
        let counters = &self.shared.counters;
        match &outcome {
            Ok(_) => {
                counters
                    .acknowledged
                    .fetch_add(sent.records as u64, Ordering::Relaxed);
                counters.batches.fetch_add(1, Ordering::Relaxed);
                counters
                    .bytes
                    .fetch_add(sent.bytes.len() as u64, Ordering::Relaxed);
            }
            Err(error) => {
                counters
                    .failed
                    .fetch_add(sent.records as u64, Ordering::Relaxed);
                self.keep_error(error);
            }
        }
        if let Some(listener) = &self.shared.config.delivery_listener {
            listener(&BatchOutcome {
                topic: self.partition.topic.clone(),
                partition: self.partition.index,
                records: sent.records as usize,
                bytes: sent.bytes.len(),
                took: sent.opened_at.elapsed(),
                result: outcome.clone().map(|appended| appended.base_offset),
            });
        }
        sent.receipt.resolve(outcome);
        self.shared.buffer_space.add_permits(sent.reserved);
    }
}
