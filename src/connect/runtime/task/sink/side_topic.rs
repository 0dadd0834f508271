//! [`SideTopic`]: a topic that a sink task writes, for dead letters or for reports.

use std::time::Duration;

use klamm_client::{ProduceError, Producer, ProducerConfig, ProducerRecord};
use klamm_connect::{Error, ErrorKind, Result};
use klamm_model::{Operation, Timestamp};
use klamm_record::Codec;

use crate::config::SideTopicConfig;
use crate::task::target::Target;
use crate::task::{Attempt, Host, Rights};

/// How long a record is retried. Then the task starts again, which also creates a deleted topic.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the records that are on their way, besides a large one.
const BUFFER_BYTES: usize = 4 * 1024 * 1024;

pub struct SideTopic {
    host: Host,
    rights: Rights,
    producer: Producer,
    pub name: String,
}

impl SideTopic {
    /// Creates the topic if it is missing.
    pub(super) async fn open(
        attempt: &Attempt<'_>,
        config: Option<&SideTopicConfig>,
    ) -> Result<Option<SideTopic>> {
        let (Some(config), task) = (config, attempt.task) else {
            return Ok(None);
        };
        let target = Target::open(attempt, &config.topic, Some(&config.template)).await?;
        Ok(Some(SideTopic {
            host: task.host.clone(),
            rights: Rights::new(&task.host, &task.owner),
            producer: attempt.client.producer(ProducerConfig {
                buffer_bytes: BUFFER_BYTES + target.batch_bytes_max,
                record_bytes_max: usize::MAX,
                delivery_timeout: DELIVERY_TIMEOUT,
                ..ProducerConfig::default()
            }),
            name: config.topic.clone(),
        }))
    }

    /// Returns when all records so far are durable.
    pub async fn flush(&self) -> Result<()> {
        self.producer.flush().await;
        self.producer
            .first_error()
            .map_or(Ok(()), |error| Err(self.undelivered(error)))
    }

    fn undelivered(&self, error: ProduceError) -> Error {
        Error::retriable(format!("can't write to topic {}: {error}", self.name))
    }

    /// A record that the topic refuses is a fatal error.
    pub async fn send(&self, record: ProducerRecord<'_>) -> Result<()> {
        self.rights.access(Operation::Write, &self.name)?;
        let target = Target::find(&self.host, &self.name)?;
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
            .map_err(|error| self.undelivered(error))?;
        Ok(())
    }
}
