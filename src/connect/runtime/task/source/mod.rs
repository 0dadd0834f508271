//! A source task. One future polls the source and encodes its batches, while another commits them.
//!
//! A transaction has all batches that were read during the previous one. So a quiet source's records are committed at once,
//! and a busy one's in large transactions.

mod commands;
mod encoded;
mod encoder;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit, mpsc};

use klamm_client::{ProducerConfig, TransactionConfig};
use klamm_connect::{
    Batch, Error, Record, Reporter, Result, SetPage, SetPosition, Source, TopicPositions,
    async_trait,
};
use klamm_engine::metadata::MetadataImage;
use klamm_model::CONNECT_OFFSETS_TOPIC;

use super::errors::{ErrorHandler, Fault, Stage};
use super::{Attempt, Host, Task};
use crate::config::SourceConfig;
use crate::offsets::{self, Claim, SetTopic};
use commands::Commands;
use encoded::Encoded;
use encoder::{Encoder, contents_of};
use writer::Writer;

/// The size of the batches that wait for the next transaction. The source isn't polled while they fill it.
const QUEUE_BYTES: u32 = 4 * 1024 * 1024;
/// As in Kafka. A task that is killed holds up the consumers of its topics only until its successor starts.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// A batch with its room in the queue.
type Queued<'a> = (Encoded, SemaphorePermit<'a>);

pub(super) async fn run(attempt: &Attempt<'_>, config: &SourceConfig) -> Result<()> {
    tokio::select! {
        biased;
        error = deleted(&attempt.task.host, CONNECT_OFFSETS_TOPIC) => Err(error),
        result = copy(attempt, config) => result,
    }
}

/// Returns when one of the runtime's own topics is deleted. A commit would wait for it forever, and a new one lacks its records.
async fn deleted(host: &Host, topic: &str) -> Error {
    let id_in = |image: &MetadataImage| Some(image.topic_by_name(topic)?.id);
    let mut changes = host.image_changes();
    let id = id_in(&host.image());
    while id.is_some() && id_in(&*changes.next().await) == id {}
    Error::retriable(format!("the internal topic {topic} was deleted"))
}

async fn copy(attempt: &Attempt<'_>, config: &SourceConfig) -> Result<()> {
    let task = attempt.task;
    let encoder = Encoder::new(attempt, config)?;
    let Some(started) = task.stop.run_until_cancelled(start(attempt, config)).await else {
        return Ok(());
    };
    // The source is kept until its last batch is committed, since it may have senders to answer.
    let (writer, mut source) = started?;
    task.observer.started();

    let room = Semaphore::new(QUEUE_BYTES as usize);
    let (queue, batches) = mpsc::unbounded_channel();
    let reader = Reader {
        attempt,
        encoder,
        room: &room,
        queue,
    };
    // The batches before an error are still committed: not every source can deliver them again.
    let reading = async { Ok(reader.read(&mut *source).await) };
    let (read, ()) = tokio::try_join!(biased; reading, writer.commit_all(batches))?;
    read
}

/// Fences the task's predecessors, and starts the source where they have left off.
async fn start<'a>(
    attempt: &'a Attempt<'a>,
    config: &'a SourceConfig,
) -> Result<(Writer<'a>, Box<dyn Source>)> {
    let Task {
        host,
        config: connector,
        number,
        revision,
        ..
    } = attempt.task;
    let claim = Claim::of_task(connector, *number, *revision);
    let limit = host
        .setting("transaction.max.timeout.ms")
        .unwrap_or(Duration::MAX);
    let transactions = TransactionConfig {
        transactional_id: Some(claim.transactional_id.clone()),
        timeout: config
            .transaction_timeout
            .unwrap_or(TRANSACTION_TIMEOUT.min(limit)),
    };
    let records = ProducerConfig {
        codec: config.codec,
        // The queue and the topics set these limits.
        buffer_bytes: usize::MAX,
        record_bytes_max: usize::MAX,
        // A commit that is given up would have an unknown outcome.
        delivery_timeout: Duration::MAX,
        ..ProducerConfig::default()
    };
    let producer = attempt
        .transactional
        .get_or_init(|| attempt.client.transactional_producer(records, transactions));
    let offsets = offsets::take_over(&attempt.client, producer, &claim).await?;
    let sets = SetTopic::new(host, &attempt.client, &connector.name);
    let reporter = SourceReporter {
        sets: sets.clone(),
        commands: Commands::new(attempt),
        errors: attempt.errors.clone(),
        class: connector.connector.plugin.class,
    };
    let source = config.factory.start(
        &connector.settings,
        offsets,
        attempt.context(Arc::new(reporter)),
    );
    Ok((Writer::new(attempt, config, producer, sets), source.await?))
}

struct Reader<'a> {
    attempt: &'a Attempt<'a>,
    encoder: Encoder<'a>,
    room: &'a Semaphore,
    queue: mpsc::UnboundedSender<Queued<'a>>,
}

impl Reader<'_> {
    /// Runs until the task is stopped. Then the queue is closed.
    async fn read(mut self, source: &mut dyn Source) -> Result<()> {
        let stop = &self.attempt.task.stop;
        while let Some(batch) = stop.run_until_cancelled(source.poll()).await {
            let bytes = self.enqueue(batch?).await?;
            stop.run_until_cancelled(self.attempt.quota.charge_written(bytes))
                .await;
            // The commit shares the thread with a source that may always have more.
            tokio::task::yield_now().await;
        }
        while let Some(batch) = source.drain().await? {
            self.enqueue(batch).await?;
        }
        Ok(())
    }

    /// Returns the size of the batch's records.
    async fn enqueue(&mut self, batch: Batch) -> Result<usize> {
        let encoded = self.encoder.encode(batch).await?;
        let (bytes, memory) = (encoded.bytes.len(), encoded.memory());
        let permits = u32::try_from(memory).map_or(QUEUE_BYTES, |memory| memory.min(QUEUE_BYTES));
        let room = self
            .room
            .acquire_many(permits)
            .await
            .map_err(Error::fatal)?;
        // The writer ends first only with an error, which ends this future too.
        let _ = self.queue.send((encoded, room));
        Ok(bytes)
    }
}

struct SourceReporter {
    commands: Commands,
    sets: SetTopic,
    errors: Arc<ErrorHandler>,
    class: &'static str,
}

#[async_trait]
impl Reporter for SourceReporter {
    async fn reject(&self, record: &Record, error: Error) -> Result<()> {
        let fault = Fault::new(Stage::Poll, self.class, Error::data(error));
        self.errors
            .tolerate(&fault, "a record", || contents_of(record))
    }

    async fn read_topic(&self, topic: &str, positions: &mut TopicPositions) -> Result<Vec<Record>> {
        self.commands.read(topic, positions).await
    }

    async fn read_set(&self, set: u32, from: SetPosition) -> Result<SetPage> {
        self.sets.read(set, from).await
    }

    fn gauge(&self, name: &'static str, value: i64) {
        self.errors.observer.gauge(name, value);
    }

    fn warn(&self, message: &str) {
        self.errors.warn(message);
    }

    fn warn_of_delay(&self, message: &str) {
        self.errors.warn_of_delay(message);
    }
}
