//! Writers that continue whatever happens to the nodes, and remember the outcome of each record.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm_harness::acknowledgements::Acknowledgements;
use klamm_harness::history::{Outcome, Sent};
use klamm_harness::{Cluster, eventually_async};
use tokio::task::JoinHandle;

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    acknowledgements: Acknowledgements,
}

pub struct Writers {
    shared: Arc<Shared>,
    tasks: Vec<JoinHandle<Vec<Sent>>>,
}

impl Writers {
    /// Each writes one record after the other to the only partition of a topic, with acks=all and as an
    /// idempotent producer of its own.
    pub async fn start(cluster: &Cluster, topic: &str, count: usize) -> Writers {
        Writers::start_with(cluster, topic, count, &ProducerConfig::default()).await
    }

    pub async fn start_with(
        cluster: &Cluster,
        topic: &str,
        count: usize,
        config: &ProducerConfig,
    ) -> Writers {
        let shared = Arc::new(Shared::default());
        let mut tasks = Vec::new();
        for writer in 0..count {
            let producer = cluster.client().await.producer(config.clone());
            let (shared, topic) = (shared.clone(), topic.to_owned());
            tasks.push(tokio::spawn(async move {
                let mut sent = Vec::new();
                while !shared.stop.load(SeqCst) {
                    let value = format!("writer {writer} record {}", sent.len()).into_bytes();
                    let record = ProducerRecord::to(&topic).value(&value);
                    let outcome = match producer.send(record).await {
                        Ok(delivery) => match delivery.await {
                            Ok(delivered) => Outcome::Acknowledged(delivered.offset.0),
                            Err(_) => Outcome::Unknown,
                        },
                        Err(_) => Outcome::Unknown,
                    };
                    if let Outcome::Acknowledged(_) = outcome {
                        shared.acknowledgements.add();
                    }
                    sent.push(Sent {
                        writer,
                        value,
                        sends: 1,
                        outcome,
                    });
                }
                sent
            }));
        }
        Writers { shared, tasks }
    }

    pub fn acknowledged(&self) -> usize {
        self.shared.acknowledgements.count()
    }

    /// Waits until so many more records are acknowledged.
    pub async fn await_more(&self, records: usize) {
        let wanted = self.acknowledged() + records;
        let has_more = || self.acknowledged() >= wanted;
        eventually_async("more records are acknowledged", has_more).await;
    }

    /// The longest time between two acknowledgements of any writer.
    pub fn longest_gap_since(&self, since: Instant) -> Duration {
        self.shared.acknowledgements.longest_gap_since(since)
    }

    /// Returns what all of them have sent.
    pub async fn stop(self) -> Vec<Sent> {
        self.shared.stop.store(true, SeqCst);
        let mut sent = Vec::new();
        for task in self.tasks {
            sent.extend(task.await.unwrap());
        }
        sent
    }
}
