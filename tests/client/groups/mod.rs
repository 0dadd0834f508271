//! Groups of the client library's consumers against a real broker. Members join, leave, die and hang, and every record
//! is processed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klamm::client::{
    Client, ClientError, Commits, Consumer, ConsumerConfig, GroupConfig, OffsetReset,
    ProducerConfig, ProducerRecord, RebalanceListener, TopicPartition,
};
use klamm::model::Offset;
use klamm_harness::{Node, eventually_async};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

mod lost_members;
mod sharing;

pub const TOPIC: &str = "work";
pub const GROUP: &str = "workers";
pub const PARTITIONS: i32 = 4;
/// How long something may take that is waited for.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
const SESSION: Duration = Duration::from_secs(1);

pub fn broker() -> Node {
    Node::start_with(&[
        ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
        ("KLAMM__GROUPS__MIN_SESSION_TIMEOUT_MS", "1000"),
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "5"),
    ])
}

/// A group whose members are soon missed.
pub fn group() -> GroupConfig {
    GroupConfig {
        session_timeout: SESSION,
        heartbeat_interval: Duration::from_millis(100),
        commits: Commits::Automatic(Duration::from_millis(50)),
        ..GroupConfig::from(GROUP)
    }
}

pub fn from_the_beginning() -> ConsumerConfig {
    ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        max_wait: Duration::from_millis(50),
        ..ConsumerConfig::default()
    }
}

/// An event reported to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Notice {
    /// In this generation, under this id.
    Joined(i32, String),
    Assigned(BTreeSet<i32>),
    Revoked(BTreeSet<i32>),
    Lost(BTreeSet<i32>),
}

#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<Notice>>>);

impl Events {
    fn came_and_went(&self) -> Vec<Notice> {
        let mut notices = self.0.lock().unwrap().clone();
        notices.retain(|notice| !matches!(notice, Notice::Joined(..)));
        notices
    }

    /// In each generation that it was told, what it had in the end.
    fn generations(&self) -> Vec<(i32, BTreeSet<i32>)> {
        let mut generations: Vec<(i32, BTreeSet<i32>)> = Vec::new();
        for notice in &*self.0.lock().unwrap() {
            let owned = generations.last().map(|(_, owned)| owned.clone());
            let mut owned = owned.unwrap_or_default();
            match notice {
                Notice::Joined(generation, _) => {
                    generations.push((*generation, owned));
                    continue;
                }
                Notice::Assigned(new) => owned.extend(new),
                Notice::Revoked(gone) | Notice::Lost(gone) => owned.retain(|it| !gone.contains(it)),
            }
            let now = generations.last_mut();
            now.expect("it is told first that it has joined").1 = owned;
        }
        generations
    }
}

fn numbers(partitions: &[TopicPartition]) -> BTreeSet<i32> {
    partitions.iter().map(|(_, partition)| *partition).collect()
}

impl RebalanceListener for Events {
    fn on_joined(&mut self, member_id: &str, generation: i32) {
        let notice = Notice::Joined(generation, member_id.into());
        self.0.lock().unwrap().push(notice);
    }

    fn on_assigned(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        let notice = Notice::Assigned(numbers(partitions));
        self.0.lock().unwrap().push(notice);
        BTreeMap::new()
    }

    fn on_revoked(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        self.0
            .lock()
            .unwrap()
            .push(Notice::Revoked(numbers(partitions)));
        BTreeMap::new()
    }

    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        self.0
            .lock()
            .unwrap()
            .push(Notice::Lost(numbers(partitions)));
    }
}

type Done = (i32, i64, String);

/// A consumer that works in a task of its own, until it is told to stop.
pub struct Worker {
    stop: tokio::sync::oneshot::Sender<()>,
    has: Arc<Mutex<BTreeSet<i32>>>,
    events: Events,
    task: tokio::task::JoinHandle<Result<(), ClientError>>,
}

impl Worker {
    pub fn start(client: &Client, group: GroupConfig, done: &UnboundedSender<Done>) -> Worker {
        let events = Events::default();
        let mut consumer = client.consumer(from_the_beginning());
        let subscribed = consumer.subscribe_with([TOPIC], group, events.clone());
        subscribed.unwrap();
        let (stop, stopped) = tokio::sync::oneshot::channel();
        let has = Arc::new(Mutex::new(BTreeSet::new()));
        let task = tokio::spawn(work(consumer, has.clone(), done.clone(), stopped));
        Worker {
            stop,
            has,
            events,
            task,
        }
    }

    fn has(&self) -> BTreeSet<i32> {
        self.has.lock().unwrap().clone()
    }

    /// The changes of the member's assignment.
    fn notices(&self) -> Vec<Notice> {
        self.events.came_and_went()
    }

    /// Commits and leaves.
    pub async fn stop(self) {
        self.stop.send(()).unwrap();
        self.task.await.unwrap().unwrap();
    }
}

async fn work(
    mut consumer: Consumer,
    has: Arc<Mutex<BTreeSet<i32>>>,
    done: UnboundedSender<Done>,
    mut stopped: tokio::sync::oneshot::Receiver<()>,
) -> Result<(), ClientError> {
    while stopped.try_recv().is_err() {
        for batch in &consumer.poll(POLL).await? {
            for record in batch.records() {
                let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                // A test that has seen enough listens no more.
                let _ = done.send((batch.partition(), record.offset.0, value));
            }
        }
        *has.lock().unwrap() = numbers(&consumer.assignment());
    }
    consumer.close().await
}

/// Until each partition is with one of them, and nobody has more than one more than another.
async fn await_shared(workers: &[&Worker]) {
    let mut seen = Vec::new();
    eventually_async("they share all partitions evenly", || {
        seen = workers.iter().map(|worker| worker.has()).collect();
        let all: BTreeSet<i32> = seen.iter().flatten().copied().collect();
        let sizes = seen.iter().map(BTreeSet::len);
        let (most, least) = (sizes.clone().max(), sizes.clone().min());
        all.len() == PARTITIONS as usize
            && sizes.sum::<usize>() == all.len()
            && most <= least.map(|least| least + 1)
    })
    .await;
}

/// Writes one record to each partition.
pub async fn write(client: &Client, round: &str) {
    let producer = client.producer(ProducerConfig::default());
    for partition in 0..PARTITIONS {
        let value = format!("{round}-{partition}");
        let record = ProducerRecord::to(TOPIC).partition(partition);
        let sent = producer.send(record.value(value.as_bytes())).await.unwrap();
        sent.await.unwrap();
    }
}

/// The records of this round are done, each once, and nothing else.
async fn expect(done: &mut UnboundedReceiver<Done>, round: &str) {
    let mut values = BTreeSet::new();
    for _ in 0..PARTITIONS {
        let next = tokio::time::timeout(TEST_TIMEOUT, done.recv()).await;
        let (_, _, value) = next.expect("all are done").expect("somebody works");
        assert!(values.insert(value.clone()), "{value} twice");
    }
    let wanted = (0..PARTITIONS).map(|partition| format!("{round}-{partition}"));
    assert_eq!(values, wanted.collect());
}

pub async fn committed(client: &Client) -> Vec<i64> {
    let offsets = client.admin().group_offsets(GROUP).await.unwrap();
    let of = |partition| offsets.get(&(TOPIC.to_owned(), partition)).copied();
    (0..PARTITIONS)
        .map(|p| of(p).map_or(-1, |offset| offset.0))
        .collect()
}

pub async fn await_committed(client: &Client, offset: i64) {
    let begun = Instant::now();
    while committed(client).await != vec![offset; PARTITIONS as usize] {
        assert!(
            begun.elapsed() < TEST_TIMEOUT,
            "{:?}",
            committed(client).await
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub async fn await_state(client: &Client, state: &str) {
    let begun = Instant::now();
    loop {
        let group = client.admin().describe_group(GROUP).await.unwrap();
        if group.group_state == state {
            return;
        }
        assert!(begun.elapsed() < TEST_TIMEOUT, "{}", group.group_state);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
