//! The consumer, with a fake broker.

use std::future::Future;
use std::time::Duration;

use super::*;
use crate::Batches;
use crate::fake_broker::FakeBroker;
use klamm_model::Timestamp;
use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp};

mod corrupt_batches;
mod errors;
mod fetching;
mod limits;
mod offsets;
mod replay;
mod transactions;

/// How long a test waits for anything before it fails.
const TIMEOUT: Duration = Duration::from_secs(10);

async fn in_time<T>(what: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(TIMEOUT, what).await;
    done.expect("it takes too long")
}

/// Waits until the condition holds.
async fn wait_until(mut is_so: impl FnMut() -> bool) {
    in_time(async {
        while !is_so() {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

/// A batch of records with these values.
fn batch(base_offset: i64, values: &[&[u8]], codec: Codec) -> Batch {
    let mut builder = BatchBuilder::default();
    for value in values {
        builder.append(Timestamp(1), None, Some(value), &[]);
    }
    let mut bytes = builder.build(codec, ProducerStamp::NONE).unwrap().to_vec();
    bytes[..8].copy_from_slice(&base_offset.to_be_bytes());
    Batch::parse(bytes.into()).unwrap()
}

/// Appends batches of one record each. Its value is its offset.
fn put(broker: &FakeBroker, partition: usize, records: i64) {
    let log = &mut broker.state().logs[partition];
    for offset in log.end..log.end + records {
        let value = offset.to_string();
        log.batches
            .push(batch(offset, &[value.as_bytes()], Codec::None));
    }
    log.end += records;
}

/// Changes a batch after the broker has checked it.
fn spoil(broker: &FakeBroker, at: usize, change: impl FnOnce(&mut Vec<u8>)) {
    let batch = &mut broker.state().logs[0].batches[at];
    let mut bytes = batch.bytes().to_vec();
    change(&mut bytes);
    *batch = Batch::corrupt(bytes.into(), *batch.header());
}

fn offsets(batches: &Batches) -> Vec<i64> {
    let records = batches.iter().flat_map(|batch| batch.records());
    records.map(|record| record.offset.0).collect()
}

async fn poll(consumer: &mut Consumer) -> Result<Batches, ClientError> {
    in_time(consumer.poll(2 * TIMEOUT)).await
}

/// Whether the last fetch asks for this offset in all its partitions.
fn asks_for(broker: &FakeBroker, offset: i64) -> bool {
    let state = broker.state();
    let asked = |fetch: &klamm_protocol::fetch::Request| {
        let topics = fetch.topics.iter();
        let mut partitions = topics.flat_map(|topic| &topic.partitions);
        partitions.all(|partition| partition.fetch_offset == Offset(offset))
    };
    state.fetches.last().is_some_and(asked)
}
