//! Workers that use Klamm's client.

use std::time::Duration;

use klamm::client::{
    Assignor, Client, ClientConfig, Commits, ConsumerConfig, GroupConfig, OffsetReset, Producer,
    ProducerConfig, ProducerRecord, Transaction, TransactionConfig, TransactionError,
};
use klamm::model::Outcome;
use tokio::runtime::{self, Runtime};

use super::{Failure, POLL, TRANSACTION_TIMEOUT, Task, Worker};
use crate::member::{HEARTBEAT_INTERVAL, MAX_POLL_INTERVAL, SESSION};
use crate::transactions::{COPY, GROUP, SOURCE};

pub fn write(worker: &mut Worker) -> Result<(), Failure> {
    runtime()?.block_on(async {
        let (_client, producer) = connect(&worker.task).await?;
        while !worker.must_leave() {
            let outcome = worker.begin();
            let transaction = producer.begin().await?;
            let records = worker.records();
            // The last record is in another batch than the first one of its partition.
            for records in records.chunks(records.len() - 1) {
                let mut deliveries = Vec::new();
                for (partition, value) in records {
                    let record = ProducerRecord::to(SOURCE).partition(*partition);
                    deliveries.push(transaction.send(record.value(value)).await?);
                }
                // Every second transaction ends with its last record on the way.
                if records.len() > 1 || worker.begun.is_multiple_of(2) {
                    for delivery in deliveries {
                        delivery.await?;
                    }
                }
            }
            end(transaction, outcome).await?;
            worker.ended(outcome);
        }
        Ok(())
    })
}

pub fn copy(worker: &mut Worker) -> Result<(), Failure> {
    runtime()?.block_on(async {
        let (client, producer) = connect(&worker.task).await?;
        let mut consumer = client.consumer(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            max_wait: POLL,
            ..ConsumerConfig::default()
        });
        let group = GroupConfig {
            session_timeout: SESSION,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            max_poll_interval: MAX_POLL_INTERVAL,
            commits: Commits::Explicit,
            assignors: vec![Assignor::Range],
            ..GroupConfig::from(GROUP)
        };
        consumer.subscribe([SOURCE], group)?;
        while !worker.must_leave() {
            let batches = consumer.poll(POLL).await?;
            if batches.is_empty() {
                continue;
            }
            let outcome = worker.begin();
            let transaction = producer.begin().await?;
            for batch in &batches {
                for record in batch.records() {
                    let copy = ProducerRecord::to(COPY).partition(batch.partition());
                    transaction.send(copy.value(record.value.unwrap())).await?;
                }
            }
            transaction.send_offsets(&consumer).await?;
            end(transaction, outcome).await?;
            worker.ended(outcome);
            if outcome == Outcome::Abort {
                consumer.rewind().await?;
            }
        }
        Ok(consumer.close().await?)
    })
}

/// When it is dropped, the clients stop in the middle of whatever they do.
fn runtime() -> std::io::Result<Runtime> {
    let mut builder = runtime::Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build()
}

async fn connect(task: &Task) -> Result<(Client, Producer), Failure> {
    let client = Client::connect(ClientConfig {
        retry_backoff: Duration::from_millis(10),
        retry_backoff_max: Duration::from_millis(100),
        ..ClientConfig::from(&*task.bootstrap)
    });
    let client = client.await?;
    let transactions = TransactionConfig {
        timeout: TRANSACTION_TIMEOUT,
        ..task.name().into()
    };
    let producer = client.transactional_producer(ProducerConfig::default(), transactions);
    Ok((client, producer))
}

async fn end(transaction: Transaction, outcome: Outcome) -> Result<(), TransactionError> {
    match outcome {
        Outcome::Commit => transaction.commit().await,
        Outcome::Abort => transaction.abort().await,
    }
}
