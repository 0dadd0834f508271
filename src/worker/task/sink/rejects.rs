//! [`Rejects`]: the records that a sink task can't handle, and its dead letter topic.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm_client::{Batches, FetchedBatch, ProduceError, Producer, ProducerConfig, ProducerRecord};
use klamm_connect::{async_trait, Error, ErrorKind, Record, Reporter, Result, TopicPartition};
use klamm_model::{cut_message, Operation, Timestamp};
use klamm_record::{Codec, Header, RecordView};

use crate::config::SinkConfig;
use crate::lock;
use crate::task::errors::{Contents, ErrorHandler, Fault, Stage};
use crate::task::target::Target;
use crate::task::{Attempt, Host, Rights};

/// How long a dead letter is retried. Then the task starts again, which also creates a deleted topic.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the dead letters that are on their way, besides a large one.
const BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// What Kafka Connect's converters and transforms throw for a record that they can't handle.
const EXCEPTION: &str = "org.apache.kafka.connect.errors.DataException";

pub struct Rejects {
    errors: Arc<ErrorHandler>,
    /// The connector's class.
    class: &'static str,
    dead_letters: Option<DeadLetters>,
    /// The current poll, which has the bytes of the records that the sink may reject.
    polled: Mutex<Batches>,
}

struct DeadLetters {
    host: Host,
    rights: Rights,
    producer: Producer,
    topic: String,
    connector: Arc<str>,
    task: usize,
    has_context_headers: bool,
}

impl Rejects {
    /// Creates the dead letter topic if it is missing.
    pub(super) async fn open(attempt: &Attempt<'_>, config: &SinkConfig) -> Result<Rejects> {
        let task = attempt.task;
        let mut dead_letters = None;
        if let Some(config) = &config.dead_letters {
            let target = Target::open(attempt, &config.topic, Some(&config.template)).await?;
            dead_letters = Some(DeadLetters {
                host: task.host.clone(),
                rights: Rights::new(&task.host, &task.owner),
                producer: attempt.client.producer(ProducerConfig {
                    buffer_bytes: BUFFER_BYTES + target.batch_bytes_max,
                    record_bytes_max: usize::MAX,
                    delivery_timeout: DELIVERY_TIMEOUT,
                    ..ProducerConfig::default()
                }),
                topic: config.topic.clone(),
                connector: task.config.name.clone(),
                task: task.number,
                has_context_headers: config.has_context_headers,
            });
        }
        Ok(Rejects {
            errors: attempt.errors.clone(),
            class: task.config.connector.plugin.class,
            dead_letters,
            polled: Mutex::default(),
        })
    }

    /// Replaces the records that the sink may reject.
    pub fn keep(&self, polled: Batches) {
        *lock(&self.polled) = polled;
    }

    /// Succeeds if the task skips the record. As in Kafka Connect, it becomes a dead letter even if the task fails. That may
    /// not be written before [`Rejects::await_dead_letters`].
    pub async fn report(
        &self,
        partition: &TopicPartition,
        read: &RecordView<'_>,
        fault: &Fault,
    ) -> Result<()> {
        let place = format!(
            "the record at offset {} of partition {}-{}",
            read.offset, partition.topic, partition.partition
        );
        if let Some(dead_letters) = self.dead_letters.as_ref().filter(|_| fault.is_of_record()) {
            let message = self.errors.observer.redact(&fault.error.to_string());
            let context = dead_letters.context(partition, read, fault, &message);
            let sent = dead_letters.send(read, &context).await;
            sent.map_err(|error| {
                error.context(format_args!(
                    "{place} has failed ({}), and can't become a dead letter",
                    fault.error
                ))
            })?;
            self.errors.count("dead_letters", 1);
        }
        self.errors
            .tolerate(fault, place, || Contents::new(read.key, read.value))
    }

    /// Returns when all dead letters so far are durable.
    pub async fn await_dead_letters(&self) -> Result<()> {
        let Some(dead_letters) = &self.dead_letters else {
            return Ok(());
        };
        dead_letters.producer.flush().await;
        dead_letters
            .producer
            .first_error()
            .map(undelivered)
            .map_or(Ok(()), Err)
    }
}

impl DeadLetters {
    /// The headers of Kafka Connect, in its order.
    fn context(
        &self,
        partition: &TopicPartition,
        read: &RecordView<'_>,
        fault: &Fault,
        message: &str,
    ) -> Vec<(&'static str, String)> {
        if !self.has_context_headers {
            return Vec::new();
        }
        let message = cut_message(message);
        vec![
            ("__connect.errors.topic", partition.topic.to_string()),
            (
                "__connect.errors.partition",
                partition.partition.to_string(),
            ),
            ("__connect.errors.offset", read.offset.to_string()),
            (
                "__connect.errors.connector.name",
                self.connector.to_string(),
            ),
            ("__connect.errors.task.id", self.task.to_string()),
            ("__connect.errors.stage", fault.stage.name().to_owned()),
            ("__connect.errors.class.name", fault.class.to_owned()),
            (
                "__connect.errors.exception.class.name",
                EXCEPTION.to_owned(),
            ),
            ("__connect.errors.exception.message", message.to_owned()),
            (
                "__connect.errors.exception.stacktrace",
                format!("{EXCEPTION}: {message}\n"),
            ),
        ]
    }

    async fn send(&self, read: &RecordView<'_>, context: &[(&str, String)]) -> Result<()> {
        self.rights.access(Operation::Write, &self.topic)?;
        let context = context.iter().map(|(key, value)| Header {
            key,
            value: Some(value.as_bytes()),
        });
        let headers: Vec<_> = read.headers.iter().chain(context).collect();
        let record = ProducerRecord {
            key: read.key,
            value: read.value,
            headers: &headers,
            timestamp: Some(read.timestamp).filter(|timestamp| timestamp.0 >= 0),
            ..ProducerRecord::to(&self.topic)
        };
        let target = Target::find(&self.host, &self.topic)?;
        if !target.accepts_at_once(&record, Timestamp::now()) {
            target
                .check(&self.host, &record, Codec::None)
                .await
                .map_err(|error| match error.kind() {
                    ErrorKind::Data => Error::fatal(error),
                    _ => error,
                })?;
        }
        self.producer
            .send_with_limit(record, target.batch_bytes)
            .await
            .map_err(undelivered)?;
        Ok(())
    }
}

fn undelivered(error: ProduceError) -> Error {
    Error::retriable(format!("can't write to the dead letter topic: {error}"))
}

#[async_trait]
impl Reporter for Rejects {
    async fn reject(&self, record: &Record, error: Error) -> Result<()> {
        let unknown = || {
            Error::fatal(format!(
                "the connector has rejected a record that isn't among its current ones: {error}"
            ))
        };
        let origin = record.origin.as_ref().ok_or_else(unknown)?;
        let has_record = |batch: &&FetchedBatch| {
            (batch.header().base_offset.0..batch.header().next_offset().0).contains(&origin.offset)
                && batch.partition() == origin.partition.partition
                && **batch.topic() == *origin.partition.topic
        };
        let batch = lock(&self.polled)
            .iter()
            .find(has_record)
            .cloned()
            .ok_or_else(unknown)?;
        let read = batch
            .records()
            .find(|read| read.offset.0 == origin.offset)
            .ok_or_else(unknown)?;
        let reported = self
            .report(
                &origin.partition,
                &read,
                &Fault::new(Stage::Put, self.class, Error::data(&error)),
            )
            .await;
        self.await_dead_letters().await.and(reported)
    }

    fn gauge(&self, name: &'static str, value: i64) {
        self.errors.observer.gauge(name, value);
    }

    fn warn(&self, message: &str) {
        self.errors.warn(message);
    }
}
