//! What one transaction has sent, and whether any of it has failed. Its senders share this with it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use foldhash::HashMap;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::TransactionError;
use crate::groups::TransactionStamp;
use crate::producer::Shared;
use crate::producer::buffer::Partition;
use crate::producer::sender::Sender;
use crate::producer::topic::Topic;
use crate::{ClientError, ProduceError};
use klamm_model::{ErrorCode, lock};

#[derive(Debug)]
pub(in crate::producer) struct Progress {
    pub stamp: TransactionStamp,
    pub begun_at: Instant,
    /// The transaction's own buffers, by the address of the producer's buffer for the same partition, which lives as
    /// long as the producer.
    partitions: Mutex<HashMap<usize, Arc<Partition>>>,
    /// The first reason why the transaction must not be committed.
    failure: OnceLock<TransactionError>,
    on_failure: Notify,
    /// The failure as the application gets it, with what the abort has revealed.
    pub(super) reported: OnceLock<TransactionError>,
    is_over: AtomicBool,
}

/// A request of the transaction. If it is dropped before it has succeeded, the transaction fails.
pub(super) struct PendingRequest<'a>(Option<&'a Progress>);

impl PendingRequest<'_> {
    pub fn succeeded(mut self) {
        self.0 = None;
    }
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        if let Some(progress) = self.0 {
            let error = ClientError::Invalid("the call that sent them was cancelled".into());
            progress.fail(TransactionError::OffsetsFailed(error));
        }
    }
}

impl Progress {
    pub(super) fn new(stamp: TransactionStamp) -> Progress {
        Progress {
            stamp,
            begun_at: Instant::now(),
            partitions: Mutex::default(),
            failure: OnceLock::new(),
            on_failure: Notify::new(),
            reported: OnceLock::new(),
            is_over: AtomicBool::new(false),
        }
    }

    /// The transaction's buffer for the partition of this buffer of the producer. Starts its sender if it is new.
    pub fn partition(
        self: &Arc<Self>,
        shared: &Arc<Shared>,
        topic: &Topic,
        of: &Arc<Partition>,
    ) -> Arc<Partition> {
        let mut partitions = lock(&self.partitions);
        let partition = partitions.entry(Arc::as_ptr(of).addr()).or_insert_with(|| {
            let partition = of.empty_copy();
            let sender = Sender::new(shared.clone(), partition.clone(), topic.count.clone());
            tokio::spawn(sender.run_in(self.clone()));
            partition
        });
        partition.clone()
    }

    pub(super) fn begin_request(&self) -> PendingRequest<'_> {
        PendingRequest(Some(self))
    }

    /// Makes the senders send what they have, without waiting for more.
    pub(super) fn hurry(&self) {
        for partition in lock(&self.partitions).values() {
            partition.flush();
        }
    }

    /// Refuses further records, and waits until the outcomes of all are known. Then the senders end.
    pub(super) async fn flush(&self) {
        let newest: Vec<_> = {
            let partitions = lock(&self.partitions);
            let closed = partitions.values().filter_map(|partition| {
                partition.close(ProduceError::Closed);
                partition.flush()
            });
            closed.collect()
        };
        for receipt in newest {
            receipt.resolved().await;
        }
    }

    /// Rules out a commit, and stops the senders.
    pub fn fail(&self, error: TransactionError) {
        if self.failure.set(error).is_ok() {
            self.on_failure.notify_waiters();
        }
    }

    /// The application doesn't want the transaction any more.
    pub(super) fn give_up(&self) {
        self.fail(TransactionError::aborted("the application aborted it"));
    }

    pub(super) fn failure(&self) -> Option<&TransactionError> {
        self.failure.get()
    }

    pub fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Returns when the transaction has failed.
    pub async fn failed(&self) {
        let notified = self.on_failure.notified();
        if !self.has_failed() {
            notified.await;
        }
    }

    /// The error of the records that aren't delivered when the transaction fails.
    pub fn undelivered(partition: &Partition) -> ProduceError {
        ProduceError::Client(ClientError::Partition {
            topic: partition.topic.to_string(),
            partition: partition.index,
            code: ErrorCode::TransactionAbortable,
            message: "the record's transaction was aborted".into(),
        })
    }

    /// Whether the coordinator has nothing more to be told.
    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }

    pub(super) fn set_over(&self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}
