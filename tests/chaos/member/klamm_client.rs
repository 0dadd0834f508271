//! A member that uses Klamm's client, with automatic commits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use klamm::client::{
    Client, ClientConfig, Commits, Consumer, ConsumerConfig, GroupConfig, OffsetReset,
    RebalanceListener, TopicPartition,
};
use klamm::model::Offset;
use klamm_harness::mixed_writers::TOPIC;
use tokio::runtime;

use super::{COMMIT_INTERVAL, HEARTBEAT_INTERVAL, MAX_POLL_INTERVAL, POLL, SESSION};
use super::{Member, Task};

/// The pause after an error: all nodes may be down.
const RETRY_DELAY: Duration = Duration::from_millis(20);

pub fn work(task: &Task, must_leave: impl Fn() -> bool) {
    let runtime = runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let member = Arc::new(Mutex::new(Member::new(task)));
        let mut consumer = join(task, member.clone()).await;
        while !must_leave() {
            let Ok(batches) = consumer.poll(POLL).await else {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            };
            // The next poll may commit these records.
            let mut member = member.lock().unwrap();
            for batch in &batches {
                for record in batch.records() {
                    member.received(batch.partition(), record.offset.0, record.value.unwrap());
                }
            }
        }
        member.lock().unwrap().is_leaving = true;
        // An error means that it is outside of the group.
        let _ = consumer.close().await;
    });
}

async fn join(task: &Task, member: Arc<Mutex<Member>>) -> Consumer {
    let config = || ClientConfig {
        retry_backoff: Duration::from_millis(10),
        retry_backoff_max: Duration::from_millis(100),
        ..ClientConfig::from(&*task.bootstrap)
    };
    let client = loop {
        match Client::connect(config()).await {
            Ok(client) => break client,
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    };
    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        max_wait: POLL,
        ..ConsumerConfig::default()
    });
    let group = GroupConfig {
        group_id: task.kind.group_id().into(),
        session_timeout: SESSION,
        heartbeat_interval: HEARTBEAT_INTERVAL,
        max_poll_interval: MAX_POLL_INTERVAL,
        commits: Commits::Automatic(COMMIT_INTERVAL),
        ..GroupConfig::default()
    };
    let joined = consumer.subscribe_with([TOPIC], group, Listener(member));
    joined.unwrap();
    consumer
}

/// Notes each change of the assignment.
struct Listener(Arc<Mutex<Member>>);

impl Listener {
    fn member(&self) -> MutexGuard<'_, Member> {
        self.0.lock().unwrap()
    }
}

fn numbers(partitions: &[TopicPartition]) -> BTreeSet<i32> {
    partitions.iter().map(|(_, number)| *number).collect()
}

impl RebalanceListener for Listener {
    fn on_joined(&mut self, _: &str, generation: i32) {
        self.member().set_generation(generation);
    }

    fn on_assigned(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        self.member().assigned(&numbers(partitions));
        BTreeMap::new()
    }

    fn on_revoked(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        self.member().revoked(numbers(partitions));
        BTreeMap::new()
    }

    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        let mut member = self.member();
        member.generation = -1;
        member.lost(&numbers(partitions));
    }
}
