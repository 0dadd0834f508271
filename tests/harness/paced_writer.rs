//! A writer with a fixed rate, which measures latencies while something else happens.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use klamm_client::{Client, DeliveryFuture, Producer, ProducerConfig, ProducerRecord};
use tokio::task::JoinHandle;
use tokio::time::interval;

use crate::rng::noise;

const RECORD_BYTES: usize = 1024;
const WRITE_INTERVAL: Duration = Duration::from_millis(2);

/// Sends one record after the other at a fixed rate. Each latency counts from the time when the record was due.
pub struct PacedWriter {
    stop: Arc<AtomicBool>,
    task: JoinHandle<Histogram<u64>>,
}

impl PacedWriter {
    pub fn start(client: &Client, topic: &str) -> PacedWriter {
        let stop = Arc::new(AtomicBool::new(false));
        let producer = client.producer(ProducerConfig {
            linger: Duration::ZERO,
            ..ProducerConfig::default()
        });
        let task = tokio::spawn(write_on(producer, topic.to_owned(), stop.clone()));
        PacedWriter { stop, task }
    }

    /// Returns when all records are acknowledged, and prints the latencies. `period` says when they were measured.
    pub async fn stop(self, period: &str) {
        self.stop.store(true, SeqCst);
        report(period, self.task.await.unwrap());
    }
}

async fn write_on(producer: Producer, topic: String, stop: Arc<AtomicBool>) -> Histogram<u64> {
    let (sent, mut deliveries) = tokio::sync::mpsc::channel::<(Instant, DeliveryFuture)>(100_000);
    let measuring = tokio::spawn(async move {
        let mut latencies = Histogram::new_with_bounds(1, 60_000_000, 3).unwrap();
        while let Some((due, delivery)) = deliveries.recv().await {
            delivery.await.unwrap();
            latencies.saturating_record(due.elapsed().as_micros() as u64);
        }
        latencies
    });
    let value = noise(RECORD_BYTES);
    // The first record isn't measured: the producer gets its id with it.
    let first = ProducerRecord::to(&topic).value(&value);
    producer.send(first).await.unwrap().await.unwrap();
    let mut ticks = interval(WRITE_INTERVAL);
    while !stop.load(SeqCst) {
        let due = ticks.tick().await.into_std();
        let record = ProducerRecord::to(&topic).value(&value);
        let delivery = producer.send(record).await.unwrap();
        sent.send((due, delivery)).await.unwrap();
    }
    drop(sent);
    measuring.await.unwrap()
}

fn report(period: &str, latencies: Histogram<u64>) {
    let ms = |quantile| latencies.value_at_quantile(quantile) as f64 / 1_000.0;
    println!(
        "the writer {period}: {} records, p50 {:.2}, p99 {:.2}, max {:.2} ms",
        latencies.len(),
        ms(0.5),
        ms(0.99),
        ms(1.0)
    );
}
