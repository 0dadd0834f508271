//! Transactions: records and a consumer's offsets that count together, or not at all (KIP-98, KIP-447, KIP-890).
//!
//! Each transaction has a producer epoch of its own, and its own buffer and sender for each partition that it writes
//! to. So its sequence numbers begin at 0, and none of its batches can become part of the next one. The brokers add the
//! partitions to the transaction. What lasts from one transaction to the next is in [`session`].

mod error;
mod progress;
mod session;

use std::future::Future;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::runtime::Handle;

pub use error::TransactionError;
pub(super) use progress::Progress;
pub(super) use session::Session;

use super::{Acks, DeliveryFuture, Producer, ProducerConfig, ProducerRecord};
use crate::consumer::SentOffsets;
use crate::{Client, ClientError, Consumer, GroupOffsets};
use klamm_model::lock;
use session::Turn;

/// A producer's settings for transactions. Can be made from a transactional id, with the default timeout.
#[derive(Clone, Debug)]
pub struct TransactionConfig {
    /// The producer's name. Its first transaction fences every earlier producer with this name, and aborts any
    /// transaction that it left open.
    ///
    /// Without one the producer generates a name that lasts as long as its connection to the coordinator. If its
    /// process ends, the open transaction is aborted at once. A producer that [sends
    /// offsets](Transaction::send_offsets) needs no name, since the consumer's group fences it.
    pub transactional_id: Option<String>,
    /// The coordinator aborts a transaction that is open for longer, counted from its first record. Consumers may wait
    /// this long for a producer that hangs. The broker limits the value (`transactions.max_timeout_ms`).
    pub timeout: Duration,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        TransactionConfig {
            transactional_id: None,
            timeout: Duration::from_secs(60),
        }
    }
}

impl From<&str> for TransactionConfig {
    fn from(transactional_id: &str) -> Self {
        TransactionConfig {
            transactional_id: Some(transactional_id.into()),
            ..TransactionConfig::default()
        }
    }
}

impl Client {
    /// Like [`Client::producer`], but [transactions](Producer::begin) use this [`TransactionConfig`] instead of the
    /// default.
    pub fn transactional_producer(
        &self,
        config: ProducerConfig,
        transactions: impl Into<TransactionConfig>,
    ) -> Producer {
        Producer::new(self.clone(), config, transactions.into())
    }
}

impl Producer {
    /// Begins a transaction. Usually only the first one needs a request.
    ///
    /// A producer and its clones have one transaction at a time, and need [`Acks::All`] and idempotence. Records from
    /// [`Producer::send`] are never part of a transaction.
    pub async fn begin(&self) -> Result<Transaction, TransactionError> {
        let shared = &self.inner.shared;
        if shared.closed.load(Ordering::SeqCst) {
            return Err(TransactionError::invalid("the producer is closed"));
        }
        if shared.config.acks != Acks::All || !shared.config.is_idempotent() {
            return Err(TransactionError::invalid(
                "it needs Acks::All and idempotence",
            ));
        }
        let session = &self.inner.session;
        let turn = session.take_turn()?;
        Ok(Transaction {
            progress: session.begin().await?,
            producer: self.clone(),
            offsets: Mutex::default(),
            runtime: Handle::current(),
            _turn: turn,
        })
    }
}

/// Records and offsets that are committed together. Dropping it aborts it.
///
/// Any error ends the transaction, and later calls return the same error. Except for
/// [`TransactionError::OutcomeUnknown`], none of its records or offsets take effect.
///
/// ```no_run
/// # use klamm_client::{Client, ProducerConfig, ProducerRecord, TransactionError};
/// # async fn run(client: Client) -> Result<(), TransactionError> {
/// let producer = client.producer(ProducerConfig::default());
/// let transaction = producer.begin().await?;
/// transaction.send(ProducerRecord::to("debits").key(b"ann").value(b"20")).await?;
/// transaction.send(ProducerRecord::to("credits").key(b"bob").value(b"20")).await?;
/// transaction.commit().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a transaction is aborted when it is dropped"]
pub struct Transaction {
    producer: Producer,
    progress: Arc<Progress>,
    /// For each consumer whose offsets were sent.
    offsets: Mutex<Vec<SentOffsets>>,
    /// For the abort, since a transaction may be dropped on any thread.
    runtime: Handle,
    _turn: Turn,
}

impl Transaction {
    /// The name under which brokers and `klamm txn` know the transaction.
    pub fn transactional_id(&self) -> &str {
        &self.progress.stamp.transactional_id
    }

    /// Like [`Producer::send`]. The returned future needn't be awaited: the commit fails if the delivery does.
    pub async fn send(
        &self,
        record: ProducerRecord<'_>,
    ) -> Result<DeliveryFuture, TransactionError> {
        self.send_with_limit(record, self.producer.batch_bytes())
            .await
    }

    /// Like [`Producer::send_with_limit`].
    #[doc(hidden)]
    #[inline]
    pub async fn send_with_limit(
        &self,
        record: ProducerRecord<'_>,
        batch_bytes: usize,
    ) -> Result<DeliveryFuture, TransactionError> {
        if !self.progress.has_failed() {
            match self
                .producer
                .send_in(Some(&self.progress), record, batch_bytes)
                .await
            {
                Ok(delivery) => return Ok(delivery),
                Err(error) => self.progress.fail(TransactionError::SendFailed(error)),
            }
        }
        Err(self.abort_after_failure().await)
    }

    /// Like [`Transaction::send`] for each record, but faster if they have one topic, and each has a key or a partition.
    #[doc(hidden)]
    pub async fn send_all(&self, records: &[ProducerRecord<'_>]) -> Result<(), TransactionError> {
        if !self.progress.has_failed() {
            match self.producer.send_in_bulk(&self.progress, records) {
                Some(Ok(())) => return Ok(()),
                Some(Err(error)) => self.progress.fail(TransactionError::SendFailed(error)),
                None => {
                    for record in records {
                        self.send(*record).await?;
                    }
                    return Ok(());
                }
            }
        }
        Err(self.abort_after_failure().await)
    }

    /// Makes the transaction commit the consumer's position in each of its partitions: all records that `poll` has
    /// returned count as processed if the transaction commits. If it doesn't, call [`Consumer::rewind`].
    ///
    /// The consumer must be in a group, with [`Commits::Explicit`](crate::Commits::Explicit). The call fails if the
    /// group has removed the consumer, or has moved a partition whose records `poll` had returned: another member
    /// processes them again. With one poll for each transaction, an orderly rebalance causes no such failure.
    pub async fn send_offsets(&self, consumer: &Consumer) -> Result<(), TransactionError> {
        self.send_offsets_of(consumer, None).await
    }

    /// Exempts the offsets that this transaction sends from now on from `groups.offsets_retention_minutes`, so that the
    /// application can continue after a pause of any length.
    pub fn keep_offsets(&self) {
        self.progress.stamp.keep_offsets();
    }

    /// Like [`Transaction::send_offsets`], with these offsets of assigned partitions instead of the positions.
    pub async fn send_chosen_offsets(
        &self,
        consumer: &Consumer,
        offsets: &GroupOffsets,
    ) -> Result<(), TransactionError> {
        self.send_offsets_of(consumer, Some(offsets)).await
    }

    /// Makes the transaction commit these offsets of a group, for consumers whose partitions are assigned manually.
    /// Only a [transactional id](TransactionConfig::transactional_id) fences an earlier instance of such an
    /// application.
    pub async fn send_group_offsets(
        &self,
        group: &str,
        offsets: &GroupOffsets,
    ) -> Result<(), TransactionError> {
        let inner = &self.producer.inner;
        let coordinator = inner.session.group_coordinator(group);
        let stamp = &self.progress.stamp;
        self.commit_offsets(stamp.commit_for_group(&inner.shared.client, &coordinator, offsets))
            .await
    }

    async fn send_offsets_of(
        &self,
        consumer: &Consumer,
        chosen: Option<&GroupOffsets>,
    ) -> Result<(), TransactionError> {
        let sent = self.commit_offsets(consumer.commit_in(&self.progress.stamp, chosen));
        let sent = sent.await?;
        sent.add_to(&mut lock(&self.offsets));
        Ok(())
    }

    async fn commit_offsets<T>(
        &self,
        commit: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, TransactionError> {
        if !self.progress.has_failed() {
            // The end is near, so the records shouldn't linger.
            self.progress.hurry();
            let request = self.progress.begin_request();
            match commit.await {
                Ok(sent) => {
                    request.succeeded();
                    return Ok(sent);
                }
                Err(error) => self.progress.fail(TransactionError::OffsetsFailed(error)),
            }
        }
        Err(self.abort_after_failure().await)
    }

    /// Sends the buffered records at once, waits for their delivery, and commits. When it returns, the outcome is on
    /// the coordinator's disks; consumers get the records a moment later.
    ///
    /// The commit is retried for the producer's [`delivery_timeout`](ProducerConfig::delivery_timeout). If this call
    /// is cancelled, the transaction may be committed or aborted.
    pub async fn commit(self) -> Result<(), TransactionError> {
        self.progress.flush().await;
        let session = &self.producer.inner.session;
        session.commit(&self.progress).await?;
        let offsets = lock(&self.offsets);
        offsets.iter().for_each(SentOffsets::mark_committed);
        Ok(())
    }

    /// Aborts, and waits until the coordinator has confirmed that. Records that aren't delivered yet fail.
    ///
    /// Fails only if the producer is fenced or the coordinator can't be reached. The transaction won't be committed in
    /// either case.
    pub async fn abort(self) -> Result<(), TransactionError> {
        self.progress.give_up();
        self.producer.inner.session.abort(&self.progress).await
    }

    async fn abort_after_failure(&self) -> TransactionError {
        let session = &self.producer.inner.session;
        session.abort_after_failure(&self.progress).await
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if self.progress.is_over() {
            return;
        }
        self.progress.give_up();
        let (session, progress) = (self.producer.inner.session.clone(), self.progress.clone());
        self.runtime.spawn(async move {
            if let Err(error) = session.abort(&progress).await {
                log::debug!("can't abort a dropped transaction: {error}");
            }
        });
    }
}
