//! Writes 1,000 records a second to the topic `orders`, and prints each second how long their acknowledgements took.
//! `examples/slow-disk/run` starts it.

use std::error::Error;
use std::time::Duration;

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use tokio::sync::mpsc;
use tokio::time::{Instant, interval, interval_at};

const WRITE_INTERVAL: Duration = Duration::from_millis(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::connect(std::env::var("KLAMM_BOOTSTRAP")?.as_str()).await?;
    let producer = client.producer(ProducerConfig::default());
    let (deliveries, mut delivered) = mpsc::unbounded_channel();
    let mut writes = interval(WRITE_INTERVAL);
    let mut reports = interval_at(Instant::now() + REPORT_INTERVAL, REPORT_INTERVAL);
    let (mut number, mut latencies) = (0_u64, Vec::new());
    loop {
        tokio::select! {
            due = writes.tick() => {
                number += 1;
                let key = number.to_be_bytes();
                let record = ProducerRecord::to("orders").key(&key).value(&[0; 1_000]);
                let (delivery, deliveries) = (producer.send(record).await?, deliveries.clone());
                tokio::spawn(async move { deliveries.send(delivery.await.map(|_| due.elapsed())) });
            }
            Some(latency) = delivered.recv() => latencies.push(latency?),
            _ = reports.tick() => report(std::mem::take(&mut latencies)),
        }
    }
}

fn report(mut latencies: Vec<Duration>) {
    latencies.sort_unstable();
    let count = latencies.len();
    let p99 = latencies.get(count * 99 / 100);
    let p99 = p99.map_or("-".into(), |latency| latency.as_millis().to_string());
    println!("{count:5} records, p99 {p99:>4} ms");
}
