//! A share group that works on the writers' records during the whole test.

mod history;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use klamm::client::{AcknowledgeType, Client, ConfigScope, QueueConsumer, QueueRecord};
use klamm::model::queue::DEAD_LETTER_TOPIC_CONFIG;
use klamm::model::{Offset, SHARE_STATE_TOPIC, Timestamp};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::mixed_writers::TOPIC;
use klamm_harness::{Cluster, WAIT_MAX};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::journal::Moment;
use crate::readers::Seen;
use history::Delivery;

pub const GROUP: &str = "queue";
const DEAD_LETTERS: &str = "dlq.queue";
const CONFIGS: [(&str, &str); 4] = [
    ("share.auto.offset.reset", "earliest"),
    ("share.record.lock.duration.ms", "5000"),
    // So that only rejected records become dead letters.
    ("share.delivery.count.limit", "100"),
    (DEAD_LETTER_TOPIC_CONFIG, DEAD_LETTERS),
];
/// Enough to catch up from the bucket, where a fetch gets only one small object.
const MEMBERS: usize = 4;
const RECORDS_MAX: usize = 500;
/// The longest fetch, and the pause after it, which leaves the processor to the other clients.
const POLL: Duration = Duration::from_millis(100);
/// Members that get older records don't pause.
const CAUGHT_UP_MS: i64 = 5_000;

pub struct Queue {
    client: Client,
    stop: Arc<AtomicBool>,
    members: JoinSet<Vec<Delivery>>,
}

impl Queue {
    pub async fn start(cluster: &Cluster) -> Queue {
        let (client, group) = (cluster.client().await, ConfigScope::Group(GROUP.into()));
        // With one partition, faults know where the group's state is.
        cluster
            .create_partitions(&client, SHARE_STATE_TOPIC, 1)
            .await;
        let changes =
            CONFIGS.map(|(name, value)| (name.into(), AlterConfigOp::Set, Some(value.into())));
        client
            .admin()
            .alter_configs_of(&group, &changes)
            .await
            .unwrap();
        let (stop, mut members) = (Arc::<AtomicBool>::default(), JoinSet::new());
        for _ in 0..MEMBERS {
            let consumer = cluster.client().await.queue_consumer(GROUP, &[TOPIC]).await;
            members.spawn(work(consumer.unwrap(), stop.clone()));
        }
        Queue {
            client,
            stop,
            members,
        }
    }

    /// Waits until all records below these offsets are finished, one for each partition.
    pub async fn await_finished(&self, ends: &[i64]) {
        let begun = Instant::now();
        loop {
            let described = self.client.admin().describe_queue(GROUP).await;
            let partitions = described.iter().flatten().flat_map(|it| &it.partitions);
            let finished = partitions
                .zip(ends)
                .filter(|(it, end)| it.start >= Some(Offset(**end)));
            if finished.count() == ends.len() {
                return;
            }
            assert!(
                begun.elapsed() < WAIT_MAX,
                "the queue hasn't reached {ends:?}: {described:?}"
            );
            sleep(POLL).await;
        }
    }

    /// Compares what the members did with the records of each partition, and with the dead letters.
    pub async fn stop_and_check(self, cluster: &Cluster, records: &[Seen]) {
        self.await_finished(&Vec::from_iter(records.iter().map(|it| it.len() as i64)))
            .await;
        self.stop.store(true, SeqCst);
        let deliveries = Vec::from_iter(self.members.join_all().await.into_iter().flatten());
        cluster.await_in_sync(DEAD_LETTERS).await;
        let letters = cluster.read_all(&self.client, DEAD_LETTERS).await;
        history::check(records, &deliveries, &letters).unwrap();
        println!(
            "queue: {} deliveries, {} dead letters",
            deliveries.len(),
            letters.len()
        );
    }
}

async fn work(mut consumer: QueueConsumer, stop: Arc<AtomicBool>) -> Vec<Delivery> {
    let mut deliveries = Vec::new();
    while !stop.load(SeqCst) {
        let asked = Moment::now();
        // All nodes may be down.
        let mut jobs = consumer
            .receive(RECORDS_MAX, POLL)
            .await
            .unwrap_or_default();
        if jobs
            .iter()
            .all(|it| Timestamp::now() - it.timestamp < CAUGHT_UP_MS)
        {
            sleep(POLL).await;
        }
        jobs.sort_by_key(|it| decide(it) as i8);
        for jobs in jobs.chunk_by(|a, b| decide(a) == decide(b)) {
            let kind = decide(&jobs[0]);
            let confirmed = consumer
                .acknowledge(jobs, kind)
                .await
                .is_ok()
                .then(Moment::now);
            deliveries.extend(jobs.iter().map(|job| Delivery {
                record: (job.partition, job.offset.0),
                value: job.value.as_ref().unwrap().trim_ascii_end().into(),
                asked,
                kind,
                confirmed,
            }));
        }
    }
    consumer.close().await;
    deliveries
}

fn decide(job: &QueueRecord) -> AcknowledgeType {
    match (job.offset.0 % 100, job.delivery_count) {
        (0 | 1, 1) => AcknowledgeType::Release,
        (1 | 3, _) => AcknowledgeType::Reject,
        _ => AcknowledgeType::Accept,
    }
}
