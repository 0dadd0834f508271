//! A reader that jumps to old offsets during the whole test. It may have to wait, but never skips a record or gets another.

use std::time::Duration;

use klamm::client::{ConsumerConfig, StartAt};
use klamm::model::{ErrorCode, Offset};
use klamm_harness::Cluster;
use klamm_harness::mixed_writers::TOPIC;
use klamm_harness::rng::Rng;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::readers::Seen;

/// The longest poll, and the pause after it.
const POLL: Duration = Duration::from_millis(300);

pub struct ColdReader {
    ends: watch::Sender<Vec<i64>>,
    /// Returns the partition and the offset of each jump, and the first value that came.
    task: JoinHandle<Vec<(usize, usize, Vec<u8>)>>,
}

impl ColdReader {
    /// It reads below these ends of the partitions.
    pub async fn start(cluster: &Cluster, ends: Vec<i64>) -> ColdReader {
        let (client, (ends, known)) = (cluster.client().await, watch::channel(ends));
        let task = tokio::spawn(async move {
            let (mut rng, mut samples) = (Rng::new(1), Vec::new());
            while known.has_changed().is_ok() {
                tokio::time::sleep(POLL).await;
                let partition = rng.below(known.borrow().len());
                let offset = rng.below(known.borrow()[partition] as usize);
                let mut consumer = client.consumer(ConsumerConfig::default());
                let from = StartAt::Offset(Offset(offset as i64));
                // All nodes may be down.
                if consumer
                    .assign(TOPIC, partition as i32, from)
                    .await
                    .is_err()
                {
                    continue;
                }
                match consumer.poll(POLL).await {
                    Ok(batches) => {
                        let first = batches.iter().find_map(|it| it.records().next());
                        samples.extend(
                            first.map(|it| (partition, offset, it.value.unwrap().to_vec())),
                        );
                    }
                    Err(error) => {
                        assert_ne!(error.code(), Some(ErrorCode::OffsetOutOfRange), "{error}")
                    }
                }
            }
            samples
        });
        ColdReader { ends, task }
    }

    pub fn extend_to(&self, ends: Vec<i64>) {
        self.ends.send_replace(ends);
    }

    /// Compares what it got with what the partitions have at the end.
    pub async fn stop_and_check(self, read: &[Seen]) {
        drop(self.ends);
        let samples = self.task.await.unwrap();
        for (partition, offset, value) in &samples {
            let is_same = read[*partition][*offset].1 == *value;
            let value = String::from_utf8_lossy(value);
            assert!(
                is_same,
                "{TOPIC}-{partition}: a reader got {value:?} for offset {offset}"
            );
        }
        assert!(!samples.is_empty(), "no old record was read");
        println!("{} reads of old records", samples.len());
    }
}
