//! The producer. It collects records into batches, keeps several batches of a partition in flight, and delivers
//! each record once and in order.
//!
//! Each partition has a buffer, into which [`Producer::send`] encodes its records, and a sender: a task that takes
//! batches from the buffer, sends them, and reports their outcomes in order. The partitions share only the limit of
//! buffered bytes, the counters, and the producer's identity, by which the broker recognises resent batches
//! (KIP-98). A [`Transaction`] has buffers and senders of its own.

mod appender;
mod attempt;
mod buffer;
mod bulk;
mod config;
mod identity;
mod record;
mod sender;
#[cfg(test)]
mod tests;
mod throttled;
mod topic;
mod transaction;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use foldhash::HashMap;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

pub use appender::Appender;
pub use config::{Acks, Idempotence, ProducerConfig};
pub use record::{BatchOutcome, Delivery, DeliveryFuture, DeliveryListener, ProducerRecord};
pub use transaction::{Transaction, TransactionConfig, TransactionError};

use super::connection::Purpose;
use super::{Client, ClientError, ProduceError, TopicMetadata};
use buffer::{BatchState, Partition, reserved_bytes};
use identity::Identity;
use klamm_model::{ErrorCode, LeaderEpoch, lock, read_lock, write_lock};
use klamm_protocol::list_offsets::{self, ListOffsetsPartition, ListOffsetsTopic};
use sender::Sender;
use throttled::ThrottledLeaders;
use topic::Topic;
use transaction::{Progress, Session};

/// Counters since the producer was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProducerStats {
    /// Delivered records.
    pub acknowledged: u64,
    /// Failed records.
    pub failed: u64,
    /// Delivered batches.
    pub batches: u64,
    /// The size of the delivered batches as sent: compressed.
    pub bytes: u64,
    /// Resent batches.
    pub retries: u64,
}

/// Sends records in batches. Clones share everything. When the last one is dropped, the buffered records are still
/// sent, but their outcomes are lost; use [`Producer::close`] to wait for them.
#[derive(Clone, Debug)]
pub struct Producer {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    topics: RwLock<HashMap<Arc<str>, Arc<Topic>>>,
    session: Arc<Session>,
}

/// State that is shared by the senders of all partitions.
#[derive(Debug)]
struct Shared {
    client: Client,
    config: ProducerConfig,
    /// The bytes that are free for records.
    buffer_space: Semaphore,
    identity: OnceCell<Identity>,
    counters: Counters,
    throttled: ThrottledLeaders,
    first_error: Mutex<Option<ProduceError>>,
    /// Set when a batch is full: the next `send` yields, so that the batch's sender also runs on a single-threaded
    /// runtime.
    yield_to_sender: AtomicBool,
    closed: AtomicBool,
}

#[derive(Debug, Default)]
struct Counters {
    acknowledged: AtomicU64,
    failed: AtomicU64,
    batches: AtomicU64,
    bytes: AtomicU64,
    retries: AtomicU64,
}

impl Producer {
    fn new(client: Client, config: ProducerConfig, transactions: TransactionConfig) -> Producer {
        let config = config.bounded();
        let session = Session::new(client.clone(), transactions, config.delivery_timeout);
        let buffer_space = config.buffer_bytes.min(Semaphore::MAX_PERMITS);
        Producer {
            inner: Arc::new(Inner {
                shared: Arc::new(Shared {
                    client,
                    config,
                    buffer_space: Semaphore::new(buffer_space),
                    identity: OnceCell::new(),
                    counters: Counters::default(),
                    throttled: ThrottledLeaders::default(),
                    first_error: Mutex::default(),
                    yield_to_sender: AtomicBool::new(false),
                    closed: AtomicBool::new(false),
                }),
                topics: RwLock::default(),
                session: Arc::new(session),
            }),
        }
    }

    /// Adds a record to a batch, and returns a future for its delivery. Waits only for the topic's metadata and for
    /// space in the buffer.
    ///
    /// If it fails or is cancelled, the record won't be sent.
    pub async fn send(&self, record: ProducerRecord<'_>) -> Result<DeliveryFuture, ProduceError> {
        self.send_in(None, record, self.batch_bytes()).await
    }

    /// Like [`Producer::send`], with this limit in place of [`ProducerConfig::batch_bytes`], for example the topic's.
    #[doc(hidden)]
    pub async fn send_with_limit(
        &self,
        record: ProducerRecord<'_>,
        batch_bytes: usize,
    ) -> Result<DeliveryFuture, ProduceError> {
        self.send_in(None, record, batch_bytes).await
    }

    fn batch_bytes(&self) -> usize {
        self.inner.shared.config.batch_bytes
    }

    #[inline]
    async fn send_in(
        &self,
        transaction: Option<&Arc<Progress>>,
        record: ProducerRecord<'_>,
        batch_bytes: usize,
    ) -> Result<DeliveryFuture, ProduceError> {
        let shared = &self.inner.shared;
        // Yields here and not when the batch is full: a caller that cancels the call would resend a record that is
        // already taken.
        if shared.yield_to_sender.load(Ordering::Relaxed) {
            shared.yield_to_sender.store(false, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
        let known = self.known_topic(record.topic);
        let topic = match known {
            Some(topic) => topic,
            None => self.fetch_topic(record.topic).await?,
        };
        let partition = match topic.choose(&record) {
            Some(partition) => partition,
            None => self.fetch_partition(&topic, &record).await?,
        };
        let partition = match transaction {
            None => partition,
            Some(_) if shared.closed.load(Ordering::SeqCst) => return Err(ProduceError::Closed),
            Some(transaction) => transaction.partition(shared, &topic, &partition),
        };

        let reserved = reserved_bytes(&record);
        let size_max = shared
            .config
            .record_bytes_max
            .min(shared.config.buffer_bytes);
        let permits = match u32::try_from(reserved) {
            Ok(permits) if reserved <= size_max => permits,
            _ => {
                return Err(ProduceError::RecordTooLarge {
                    size: reserved,
                    size_max,
                });
            }
        };
        let buffer_space = match shared.buffer_space.try_acquire_many(permits) {
            Ok(buffer_space) => buffer_space,
            Err(_) => {
                let buffer_space = shared.buffer_space.acquire_many(permits).await;
                buffer_space.map_err(|_| ProduceError::Closed)?
            }
        };
        let (delivery, appended) = partition.append(&record, reserved, batch_bytes)?;
        // Released when the batch's outcome is known.
        buffer_space.forget();
        if record.partition.is_none() && record.key.is_none() {
            topic.advance_sticky(appended.bytes, appended.batch, batch_bytes);
        }
        if appended.is_first() && topic.claim_refresh(shared.client.config().metadata_age_max) {
            self.refresh_in_background(&topic);
        }
        if appended.batch == BatchState::Full {
            shared.yield_to_sender.store(true, Ordering::Relaxed);
        }
        Ok(delivery)
    }

    /// Sends all buffered records, and waits until the outcomes of all earlier records are known. With
    /// [`Acks::None`] it waits until the brokers have received them.
    pub async fn flush(&self) {
        let partitions = self.partitions();
        let flushed = partitions.iter().filter_map(|partition| {
            let newest = partition.flush()?;
            Some((partition, newest))
        });
        let flushed: Vec<_> = flushed.collect();
        for (_, newest) in &flushed {
            newest.resolved().await;
        }
        if self.inner.shared.config.acks == Acks::None {
            let written = flushed.iter().map(|(partition, _)| *partition);
            self.inner.shared.await_arrival(written).await;
        }
    }

    /// Refuses further records, and flushes. Also waits for the abort of a [`Transaction`] that was dropped.
    pub async fn close(&self) {
        self.inner.shared.closed.store(true, Ordering::SeqCst);
        self.inner.close_partitions();
        self.flush().await;
        self.inner.session.close().await;
    }

    /// The current counters.
    pub fn stats(&self) -> ProducerStats {
        let counters = &self.inner.shared.counters;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ProducerStats {
            acknowledged: read(&counters.acknowledged),
            failed: read(&counters.failed),
            batches: read(&counters.batches),
            bytes: read(&counters.bytes),
            retries: read(&counters.retries),
        }
    }

    /// The first error of any batch, for callers that don't await each record. A [`Transaction`] reports its own.
    pub fn first_error(&self) -> Option<ProduceError> {
        lock(&self.inner.shared.first_error).clone()
    }

    fn partitions(&self) -> Vec<Arc<Partition>> {
        self.inner.partitions()
    }

    fn known_topic(&self, name: &str) -> Option<Arc<Topic>> {
        let topics = read_lock(&self.inner.topics);
        topics.get(name).cloned()
    }

    async fn fetch_topic(&self, name: &str) -> Result<Arc<Topic>, ProduceError> {
        let metadata = self.inner.shared.client.topic(name).await?;
        self.add_partitions(&metadata)
    }

    /// Refreshes a topic's partitions in the background.
    fn refresh_in_background(&self, topic: &Topic) {
        let (producer, name) = (self.clone(), topic.name.clone());
        tokio::spawn(async move {
            let now = Instant::now();
            // If this fails, the next batch tries again.
            if let Ok(metadata) = producer.inner.shared.client.topic_since(&name, now).await {
                let _ = producer.add_partitions(&metadata);
            }
        });
    }

    /// Refreshes a topic that doesn't seem to have the record's partition.
    async fn fetch_partition(
        &self,
        topic: &Topic,
        record: &ProducerRecord<'_>,
    ) -> Result<Arc<Partition>, ProduceError> {
        let client = &self.inner.shared.client;
        let now = Instant::now();
        let metadata = client.topic_since(&topic.name, now).await?;
        let topic = self.add_partitions(&metadata)?;
        topic.choose(record).ok_or_else(|| {
            ProduceError::Client(ClientError::Partition {
                topic: topic.name.to_string(),
                partition: record.partition.unwrap_or(-1),
                code: ErrorCode::UnknownTopicOrPartition,
                message: format!(
                    "the topic has partitions 0 to {}",
                    metadata.partitions.len() as i64 - 1
                ),
            })
        })
    }

    /// Starts senders for new partitions, and updates the number of partitions.
    fn add_partitions(&self, metadata: &TopicMetadata) -> Result<Arc<Topic>, ProduceError> {
        let shared = &self.inner.shared;
        let mut topics = write_lock(&self.inner.topics);
        // Checked under the lock, so that `close` sees every partition.
        if shared.closed.load(Ordering::SeqCst) {
            return Err(ProduceError::Closed);
        }
        let topic = topics
            .entry(metadata.name.clone())
            .or_insert_with(|| Arc::new(Topic::new(metadata.name.clone())));
        topic.set_partition_count(metadata.partitions.len(), |partition, count| {
            let sender = Sender::new(shared.clone(), partition.clone(), count.clone());
            tokio::spawn(sender.run());
        });
        Ok(topic.clone())
    }
}

impl Inner {
    fn partitions(&self) -> Vec<Arc<Partition>> {
        let topics = read_lock(&self.topics);
        let mut all = Vec::new();
        for topic in topics.values() {
            all.extend(topic.partitions());
        }
        all
    }

    fn close_partitions(&self) {
        for partition in self.partitions() {
            partition.close(ProduceError::Closed);
        }
    }
}

impl Drop for Inner {
    /// The senders end after they have sent everything.
    fn drop(&mut self) {
        self.close_partitions();
    }
}

impl Shared {
    /// Waits until the leaders of these partitions have handled everything that was sent without acks. A broker that
    /// has refused a batch has closed the connection by then.
    ///
    /// That takes two requests. The first may overtake batches that the broker has read together with it, but is
    /// answered only when those are passed on. The second then queues behind them at each partition.
    async fn await_arrival(&self, partitions: impl Iterator<Item = &Arc<Partition>>) {
        let mut by_leader: HashMap<_, Vec<_>> = HashMap::default();
        for partition in partitions {
            // Errors are ignored: without acks, only `Client::unacknowledged_loss` reports losses.
            if let Ok(leader) = self.client.leader(&partition.topic, partition.index).await {
                by_leader.entry(leader).or_default().push(ListOffsetsTopic {
                    name: partition.topic.to_string(),
                    partitions: vec![ListOffsetsPartition {
                        partition_index: partition.index,
                        current_leader_epoch: LeaderEpoch::NONE,
                        timestamp: list_offsets::EARLIEST_TIMESTAMP,
                    }],
                });
            }
        }
        for (leader, topics) in by_leader {
            if let Ok(connection) = self.client.broker(leader, Purpose::Produce).await {
                let request = list_offsets::Request {
                    topics,
                    ..Default::default()
                };
                for _ in 0..2 {
                    let _ = connection
                        .call::<list_offsets::Api>(&request, Duration::ZERO)
                        .await;
                }
            }
        }
    }

    /// The identity that all partitions start with.
    async fn identity(&self) -> Result<Identity, ClientError> {
        self.identity
            .get_or_try_init(|| Identity::request(&self.client))
            .await
            .copied()
    }
}
