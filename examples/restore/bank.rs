//! Books each transfer exactly once: it takes `17 ann bob 250` from the topic `transfers`, and writes `17 ann -250` and
//! `17 bob 250` to `ledger`. Both entries and the position in `transfers` are one transaction.
//!
//! `examples/restore/run` starts it. It connects to `KLAMM_BOOTSTRAP`.

use std::error::Error;
use std::time::Duration;

use klamm::client::{
    Batches, Client, Commits, Consumer, ConsumerConfig, GroupConfig, OffsetReset, Producer,
    ProducerConfig, ProducerRecord, TransactionError,
};

/// The account and the entry for each side of a transfer.
fn entries(transfer: &str) -> Option<[(&str, String); 2]> {
    let [id, from, to, amount] = Vec::from_iter(transfer.split(' ')).try_into().ok()?;
    Some([
        (from, format!("{id} {from} -{amount}")),
        (to, format!("{id} {to} {amount}")),
    ])
}

async fn book(
    transfers: &Batches,
    consumer: &Consumer,
    producer: &Producer,
) -> Result<(), TransactionError> {
    let transaction = producer.begin().await?;
    for record in transfers.iter().flat_map(|batch| batch.records()) {
        let transfer = String::from_utf8_lossy(record.value.unwrap_or_default());
        for (account, entry) in entries(&transfer).into_iter().flatten() {
            let entry = ProducerRecord {
                key: Some(account.as_bytes()),
                value: Some(entry.as_bytes()),
                ..ProducerRecord::to("ledger")
            };
            transaction.send(entry).await?;
        }
    }
    transaction.send_offsets(consumer).await?;
    transaction.commit().await
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::connect(std::env::var("KLAMM_BOOTSTRAP")?.as_str()).await?;
    let producer = client.producer(ProducerConfig::default());
    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    });
    let group = GroupConfig {
        commits: Commits::Explicit,
        // After a restore, the group waits this long for the member that it had.
        session_timeout: Duration::from_secs(6),
        ..GroupConfig::from("bank")
    };
    consumer.subscribe(["transfers"], group)?;
    loop {
        let transfers = consumer.poll(Duration::from_secs(60)).await?;
        match book(&transfers, &consumer, &producer).await {
            Err(error) if error.is_retriable() => consumer.rewind().await?,
            booked => booked?,
        }
    }
}
