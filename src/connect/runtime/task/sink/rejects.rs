//! [`Rejects`]: the records that a sink task can't handle, and its topics for dead letters and reports.

use std::sync::{Arc, Mutex};

use klamm_client::{Batches, FetchedBatch, ProducerRecord};
use klamm_connect::{Error, Record, Report, Reporter, Result, TopicPartition, async_trait};
use klamm_model::{cut_message, lock};
use klamm_record::{Header, RecordView};

use super::side_topic::SideTopic;
use crate::config::SinkConfig;
use crate::task::Attempt;
use crate::task::errors::{Contents, ErrorHandler, Fault, Stage};

/// What Kafka Connect's converters and transforms throw for a record that they can't handle.
const EXCEPTION: &str = "org.apache.kafka.connect.errors.DataException";

pub struct Rejects {
    errors: Arc<ErrorHandler>,
    /// The connector's class.
    class: &'static str,
    dead_letters: Option<DeadLetters>,
    result_reports: Option<SideTopic>,
    error_reports: Option<SideTopic>,
    /// The current poll, which has the bytes of the records that the sink may reject.
    polled: Mutex<Batches>,
}

struct DeadLetters {
    topic: SideTopic,
    connector: Arc<str>,
    task: usize,
    has_context_headers: bool,
}

impl Rejects {
    /// Creates the topics that are missing.
    pub(super) async fn open(attempt: &Attempt<'_>, config: &SinkConfig) -> Result<Rejects> {
        let task = attempt.task;
        let dead_letters = SideTopic::open(attempt, config.dead_letters.as_deref()).await?;
        let dead_letters = dead_letters.map(|topic| DeadLetters {
            topic,
            connector: task.config.name.clone(),
            task: task.number,
            has_context_headers: config.has_context_headers,
        });
        Ok(Rejects {
            errors: attempt.errors.clone(),
            class: task.config.connector.plugin.class,
            dead_letters,
            result_reports: SideTopic::open(attempt, config.result_reports.as_deref()).await?,
            error_reports: SideTopic::open(attempt, config.error_reports.as_deref()).await?,
            polled: Mutex::default(),
        })
    }

    /// Replaces the records that the sink may reject.
    pub fn keep(&self, polled: Batches) {
        *lock(&self.polled) = polled;
    }

    /// Succeeds if the task skips the record. As in Kafka Connect, it becomes a dead letter even if the task fails. That may
    /// not be written before [`Rejects::flush`].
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

    /// Returns when all dead letters and reports so far are durable.
    pub async fn flush(&self) -> Result<()> {
        let topics = [
            self.dead_letters.as_ref().map(|it| &it.topic),
            self.result_reports.as_ref(),
            self.error_reports.as_ref(),
        ];
        for topic in topics.into_iter().flatten() {
            topic.flush().await?;
        }
        Ok(())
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
            ..ProducerRecord::to(&self.topic.name)
        };
        self.topic.send(record).await
    }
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
        self.flush().await.and(reported)
    }

    async fn publish(&self, record: &Record, mut report: Report) -> Result<()> {
        let topic = if report.is_error {
            &self.error_reports
        } else {
            &self.result_reports
        };
        let (Some(topic), Some(origin)) = (topic, &record.origin) else {
            return Ok(());
        };
        if report.is_error {
            let observer = &self.errors.observer;
            report.value = observer
                .redact(&String::from_utf8_lossy(&report.value))
                .into();
            for text in report.headers.iter_mut().filter_map(|it| it.1.as_mut()) {
                *text = observer.redact(text);
            }
        }
        let (offset, read) = (origin.offset, &origin.partition);
        let place = [
            ("input_record_offset", Some(offset.to_string())),
            (
                "input_record_timestamp",
                record.timestamp.map(|it| it.to_string()),
            ),
            ("input_record_partition", Some(read.partition.to_string())),
            ("input_record_topic", Some(read.topic.to_string())),
        ];
        let headers =
            Vec::from_iter(
                place
                    .iter()
                    .chain(&report.headers)
                    .map(|(key, value)| Header {
                        key,
                        value: value.as_deref().map(str::as_bytes),
                    }),
            );
        let sent = topic.send(ProducerRecord {
            key: report.key.as_deref(),
            value: Some(&report.value),
            headers: &headers,
            ..ProducerRecord::to(&topic.name)
        });
        sent.await.map_err(|error| {
            error.context(format_args!(
                "can't write the report for offset {offset} of partition {}-{}",
                read.topic, read.partition
            ))
        })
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
