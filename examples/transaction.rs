//! Copies a topic to another one in capitals, each record exactly once: start it several times, and kill any of them.
//!
//! `cargo run --example transaction -- [HOST:PORT [FROM [TO]]]`, after `klamm topic create` for both topics.

use std::error::Error;
use std::time::Duration;

use klamm::client::{
    Batches, Client, Commits, Consumer, ConsumerConfig, GroupConfig, OffsetReset, Producer,
    ProducerConfig, ProducerRecord, TransactionError,
};

/// Commits the copies together with the consumer's offsets.
async fn copy(
    batches: &Batches,
    consumer: &Consumer,
    producer: &Producer,
    to: &str,
) -> Result<(), TransactionError> {
    let transaction = producer.begin().await?;
    for record in batches.iter().flat_map(|batch| batch.records()) {
        let capitals = record.value.map(<[u8]>::to_ascii_uppercase);
        let copy = ProducerRecord {
            key: record.key,
            value: capitals.as_deref(),
            ..ProducerRecord::to(to)
        };
        transaction.send(copy).await?;
    }
    transaction.send_offsets(consumer).await?;
    transaction.commit().await
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().unwrap_or("127.0.0.1:7070".into());
    let from = arguments.next().unwrap_or("example".into());
    let to = arguments.next().unwrap_or("capitals".into());

    let client = Client::connect(bootstrap.as_str()).await?;
    client.topic(&to).await?;
    // It needs no transactional id: the group fences an instance that has lost its partitions.
    let producer = client.producer(ProducerConfig::default());
    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    });
    let group = GroupConfig {
        commits: Commits::Explicit,
        // The partitions of a killed instance move after this time.
        session_timeout: Duration::from_secs(6),
        ..GroupConfig::from(format!("{from}-to-{to}").as_str())
    };
    consumer.subscribe([from.as_str()], group)?;

    let mut stop = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let batches = tokio::select! {
            polled = consumer.poll(Duration::from_secs(60)) => polled?,
            _ = &mut stop => return Ok(consumer.close().await?),
        };
        match copy(&batches, &consumer, &producer, &to).await {
            Ok(()) => println!("copied {} records", batches.records_len()),
            Err(error) if error.is_retriable() => {
                eprintln!("{error}; continuing at the committed offsets");
                consumer.rewind().await?;
            }
            Err(error) => return Err(error.into()),
        }
    }
}
