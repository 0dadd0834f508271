//! [`Writer`]: one transaction after the other, each with the results, changelogs and offsets of all tasks.

use std::collections::BTreeMap;

use klamm_client::{
    Client, Consumer, DeliveryFuture, GroupOffsets, Producer, ProducerConfig, Transaction,
    TransactionConfig,
};
use klamm_model::Offset;

use crate::task::{Destination, Layout, Outbox, StoreId};
use crate::{Config, Result};

const BATCH_BYTES: usize = 256 * 1024;
/// It is also the limit for a record, so that only the topics' own limits matter.
const BUFFER_BYTES: usize = 16 << 20;

/// A store and a partition.
type Changelog = (StoreId, i32);

/// Dropping it aborts the open transaction.
pub struct Writer {
    transaction: Option<Transaction>,
    producer: Producer,
    last_changes: BTreeMap<Changelog, DeliveryFuture>,
}

impl Writer {
    pub fn new(client: &Client, config: &Config) -> Writer {
        let producer = ProducerConfig {
            batch_bytes: BATCH_BYTES,
            buffer_bytes: BUFFER_BYTES,
            record_bytes_max: BUFFER_BYTES,
            ..ProducerConfig::default()
        };
        // Without an id, the transaction of a killed instance is aborted at once.
        let transactions = TransactionConfig {
            transactional_id: None,
            timeout: config
                .session_timeout
                .saturating_add(config.commit_interval),
        };
        Writer {
            transaction: None,
            producer: client.transactional_producer(producer, transactions),
            last_changes: BTreeMap::new(),
        }
    }

    async fn take_transaction(&mut self) -> Result<Transaction> {
        match self.transaction.take() {
            Some(open) => Ok(open),
            None => Ok(self.producer.begin().await?),
        }
    }

    /// Empties the outbox.
    pub async fn send(&mut self, outbox: &mut Outbox, layout: &Layout) -> Result {
        if !outbox.records.is_empty() {
            let (transaction, headers) = (self.take_transaction().await?, outbox.headers());
            for record in &outbox.records {
                let delivery = transaction
                    .send(outbox.view(record, &headers, layout))
                    .await?;
                if let (Destination::Changelog(store), Some(partition)) =
                    (record.to, record.partition)
                {
                    self.last_changes.insert((store, partition), delivery);
                }
            }
            self.transaction = Some(transaction);
        }
        outbox.clear();
        Ok(())
    }

    /// Returns the new ends of the changelogs that were written.
    pub async fn commit(
        &mut self,
        consumer: &Consumer,
        offsets: &GroupOffsets,
    ) -> Result<BTreeMap<Changelog, Offset>> {
        let transaction = self.take_transaction().await?;
        transaction.send_chosen_offsets(consumer, offsets).await?;
        transaction.commit().await?;
        let mut ends = BTreeMap::new();
        while let Some((changelog, delivery)) = self.last_changes.pop_first() {
            ends.insert(changelog, Offset(delivery.await?.offset.0 + 1));
        }
        Ok(ends)
    }

    pub async fn close(&mut self) {
        self.transaction = None;
        self.producer.close().await;
    }
}
