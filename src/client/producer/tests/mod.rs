//! The producer, with a broker that breaks connections and responses.

use super::*;
use crate::fake_broker::TOPIC;
use crate::tests::small_batches;

mod acks;
mod buffer;
mod errors;
mod faults;
mod leaders;
mod partitions;
mod sequences;
mod transactions;

/// Sends numbered records and returns their futures.
async fn send_numbers(producer: &Producer, numbers: std::ops::Range<usize>) -> Vec<DeliveryFuture> {
    let mut futures = Vec::new();
    for number in numbers {
        let value = number.to_string();
        let record = ProducerRecord::to(TOPIC).value(value.as_bytes());
        futures.push(producer.send(record).await.unwrap());
    }
    futures
}

fn one_record_a_batch() -> ProducerConfig {
    ProducerConfig {
        batch_bytes: 1,
        ..small_batches()
    }
}

/// Far shorter than the timeouts of a broker that hangs.
const SHORT_TIMEOUT: Duration = Duration::from_secs(10);
