//! Readers that run during the whole test. A record that one of them has read must not vanish or change, even if the
//! leader does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use klamm::client::{ConsumerConfig, StartAt};
use klamm::model::Offset;
use klamm_harness::Cluster;
use klamm_harness::mixed_writers::PARTITIONS;
use tokio::task::JoinHandle;

/// The longest poll, so that a reader notices when it must stop.
const POLL: Duration = Duration::from_millis(200);

/// One for each partition.
pub struct Readers {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Seen>>,
}

/// Offsets and values, in the order in which they were read.
pub type Seen = Vec<(i64, Vec<u8>)>;

impl Readers {
    pub async fn start(cluster: &Cluster, topic: &str) -> Readers {
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = Vec::new();
        for partition in 0..PARTITIONS {
            let mut consumer = cluster.client().await.consumer(ConsumerConfig::default());
            let from = StartAt::Offset(Offset(0));
            consumer.assign(topic, partition, from).await.unwrap();
            let stop = stop.clone();
            tasks.push(tokio::spawn(async move {
                let mut seen = Vec::new();
                while !stop.load(SeqCst) {
                    // All nodes may be down.
                    let Ok(batches) = consumer.poll(POLL).await else {
                        tokio::time::sleep(POLL).await;
                        continue;
                    };
                    for batch in &batches {
                        for record in batch.records() {
                            seen.push((record.offset.0, record.value.unwrap().to_vec()));
                        }
                    }
                }
                seen
            }));
        }
        Readers { stop, tasks }
    }

    /// Returns what was read from each partition.
    pub async fn stop(self) -> Vec<Seen> {
        self.stop.store(true, SeqCst);
        let mut seen = Vec::new();
        for task in self.tasks {
            seen.push(task.await.unwrap());
        }
        seen
    }
}

/// Compares what a reader saw with what is there at the end. It must have seen each record once and in order.
pub fn check(seen: &[(i64, Vec<u8>)], read: &[(i64, Vec<u8>)]) -> Result<(), String> {
    for (number, (offset, value)) in seen.iter().enumerate() {
        if *offset != number as i64 {
            return Err(format!(
                "a reader saw offset {offset} where {number} was next"
            ));
        }
        match read.get(number) {
            Some((_, there)) if there == value => {}
            there => {
                let was = String::from_utf8_lossy(value);
                let is = there.map(|(_, value)| String::from_utf8_lossy(value));
                return Err(format!("a reader saw {was:?} at {offset}, and now {is:?}"));
            }
        }
    }
    Ok(())
}

#[test]
fn each_violation_is_found() {
    let all = |texts: &[&str]| -> Seen {
        let values = texts.iter().map(|text| text.as_bytes().to_vec());
        (0..).zip(values).collect()
    };
    let read = all(&["a", "b", "c"]);
    assert_eq!(check(&read[..2], &read), Ok(()));
    assert!(check(&all(&["a", "b", "x"]), &read).is_err(), "changed");
    assert!(check(&all(&["a", "b", "c", "d"]), &read).is_err(), "gone");
    assert!(
        check(&[read[0].clone(), read[2].clone()], &read).is_err(),
        "skipped"
    );
    assert!(
        check(&[read[0].clone(), read[0].clone()], &read).is_err(),
        "twice"
    );
}
