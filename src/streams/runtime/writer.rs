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
/// So many records are handed to the producer at once. They stay in the processor's cache meanwhile.
const RUN_RECORDS_MAX: usize = 1024;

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

    /// Empties the outbox, which has the records of one task.
    pub async fn send(&mut self, outbox: &mut Outbox, layout: &Layout) -> Result {
        if !outbox.records.is_empty() {
            let (transaction, headers) = (self.take_transaction().await?, outbox.headers());
            let mut records = Vec::new();
            let runs = outbox.records.chunks(RUN_RECORDS_MAX);
            for run in runs.flat_map(|it| it.chunk_by(|one, next| one.to == next.to)) {
                records.clear();
                records.extend(run.iter().map(|it| outbox.view(it, &headers, layout)));
                match (run[0].to, run[0].partition, &records[..]) {
                    (Destination::Changelog(store), Some(partition), [earlier @ .., last]) => {
                        transaction.send_all(earlier).await?;
                        let delivery = transaction.send(*last).await?;
                        self.last_changes.insert((store, partition), delivery);
                    }
                    _ => transaction.send_all(&records).await?,
                }
            }
            self.transaction = Some(transaction);
        }
        outbox.clear();
        Ok(())
    }

    pub async fn send_offsets(&mut self, consumer: &Consumer, offsets: &GroupOffsets) -> Result {
        let transaction = self.take_transaction().await?;
        transaction.keep_offsets();
        transaction.send_chosen_offsets(consumer, offsets).await?;
        self.transaction = Some(transaction);
        Ok(())
    }

    /// Returns the new ends of the changelogs that were written.
    pub async fn commit(&mut self) -> Result<BTreeMap<Changelog, Offset>> {
        self.take_transaction().await?.commit().await?;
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
