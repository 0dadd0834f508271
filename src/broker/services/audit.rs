//! Writes this node's audit events to their topic, as a client of its own cluster.

use std::error::Error;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{Broker, Setup};
use klamm_actors::service::OnFailure;
use klamm_client::{Producer, ProducerConfig, ProducerRecord};
use klamm_config::AUDIT_BATCH_BYTES_MAX;
use klamm_model::{AUDIT_TOPIC, Backoff};

/// How long the producer resends a record. After that another producer sends it, which may duplicate it.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
/// Before the first warning, since a new cluster needs a moment until it has enough brokers.
const FIRST_WARNING: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

pub fn install(setup: &mut Setup<'_>) {
    if !setup.config.audit.enabled {
        return;
    }
    let mut writer = Writer {
        retention_to_apply_ms: Some(setup.config.audit.retention_ms),
        producer: None,
        taken: Vec::new(),
    };
    let node = setup.node.clone();
    let write = async move || writer.run(node.joined().await).await;
    setup
        .services
        .start("audit_writer", OnFailure::Restart, write);
}

struct Writer {
    /// Applied only once, since nodes with different configs would keep undoing each other's change.
    retention_to_apply_ms: Option<i64>,
    /// `None` after a failure.
    producer: Option<Producer>,
    /// The records that were taken from the queue and aren't acknowledged yet. A restarted writer sends them again.
    taken: Vec<String>,
}

impl Writer {
    async fn run(&mut self, broker: &Broker) {
        loop {
            if self.taken.is_empty() {
                self.taken = broker.context.security.audit.take_records().await;
            }
            let mut next_warning = Instant::now() + FIRST_WARNING;
            let mut backoff = RETRY_BACKOFF;
            while let Err(error) = self.write(broker).await {
                if Instant::now() >= next_warning {
                    log::warn!("can't write the audit events to {AUDIT_TOPIC}: {error}. Retrying");
                    next_warning = Instant::now() + WARNING_INTERVAL;
                }
                sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Sends the taken records, and removes those that are acknowledged.
    async fn write(&mut self, broker: &Broker) -> Result<(), Box<dyn Error>> {
        let producer = self.producer.take();
        broker.context.ensure_internal_topic(AUDIT_TOPIC).await?;
        if let Some(retention_ms) = self.retention_to_apply_ms {
            let cluster = &broker.context.cluster;
            cluster.set_audit_retention(retention_ms).await?;
            self.retention_to_apply_ms = None;
        }
        let producer = producer.unwrap_or_else(|| {
            broker.client.producer(ProducerConfig {
                batch_bytes: AUDIT_BATCH_BYTES_MAX / 2,
                delivery_timeout: DELIVERY_TIMEOUT,
                ..ProducerConfig::default()
            })
        });
        let mut deliveries = Vec::with_capacity(self.taken.len());
        for record in &self.taken {
            let record = ProducerRecord::to(AUDIT_TOPIC).value(record.as_bytes());
            deliveries.push(producer.send(record.partition(0)).await?);
        }
        let mut outcomes = Vec::with_capacity(deliveries.len());
        for delivery in deliveries {
            outcomes.push(delivery.await);
        }
        let mut failed = outcomes.iter().map(Result::is_err);
        self.taken.retain(|_| failed.next() == Some(true));
        let written = outcomes.len() - self.taken.len();
        broker.context.security.audit.written(written);
        let last_error = outcomes.into_iter().filter_map(Result::err).next_back();
        if let Some(error) = last_error {
            return Err(error.into());
        }
        self.producer = Some(producer);
        Ok(())
    }
}
