//! Consumer groups: members share a topic, and when one leaves the others continue where it stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use klamm::client::{Assignor, Commits, ConsumerConfig, GroupConfig, OffsetReset};
use klamm_harness::{Node, eventually};
use rdkafka::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance};
use rdkafka::message::Message;
use rdkafka::producer::FutureProducer;

use crate::entry::Entry;
use crate::exchange::create_topic;
use crate::library::{WAIT, rdkafka, send};

mod classic;
mod consumer_protocol;
mod crash;

const STRATEGY: &str = "partition.assignment.strategy";
const TOPIC: &str = "work";
const PARTITIONS: i32 = 4;

/// The shortest session that the broker of these tests allows.
const SESSION: &str = "1000";

/// The broker's session timeout for members of the consumer protocol, in milliseconds.
const CONSUMER_SESSION: &str = "5000";

/// The consumer protocol (KIP-848): the broker says how long sessions are, and who reads what.
const CONSUMER: (&str, &str) = ("group.protocol", "consumer");

fn broker() -> Node {
    Node::start_with(&[
        ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
        ("KLAMM__GROUPS__MIN_SESSION_TIMEOUT_MS", SESSION),
        (
            "KLAMM__GROUPS__CONSUMER_SESSION_TIMEOUT_MS",
            CONSUMER_SESSION,
        ),
        ("KLAMM__GROUPS__CONSUMER_HEARTBEAT_INTERVAL_MS", "100"),
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "5"),
    ])
}

/// Counts the rebalances that it is part of.
#[derive(Clone, Default)]
struct Rebalances(Arc<AtomicUsize>);

impl ClientContext for Rebalances {}

impl ConsumerContext for Rebalances {
    fn post_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if matches!(rebalance, Rebalance::Assign(_)) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }
}

/// A consumer that polls on a thread of its own.
struct Member {
    stop: Sender<()>,
    seen: Arc<Mutex<BTreeSet<i32>>>,
    rebalances: Rebalances,
    thread: Option<JoinHandle<()>>,
}

/// A record that a member has got: partition, offset, value.
type Got = (i32, i64, String);

impl Member {
    /// Each record that it gets is told, and committed.
    fn start(broker: &Node, settings: &[(&str, &str)], got: &Sender<Got>) -> Member {
        Member::subscribe(broker, TOPIC, settings, got)
    }

    fn subscribe(
        broker: &Node,
        topics: &str,
        settings: &[(&str, &str)],
        got: &Sender<Got>,
    ) -> Member {
        let mut config = ClientConfig::new();
        let fixed = [
            ("bootstrap.servers", &*broker.kafka),
            ("group.id", "workers"),
            ("enable.auto.commit", "false"),
            ("auto.offset.reset", "earliest"),
            ("fetch.wait.max.ms", "10"),
            ("reconnect.backoff.max.ms", "200"),
        ];
        let own: &[(&str, &str)] = match settings.contains(&CONSUMER) {
            true => &[],
            false => &[
                ("heartbeat.interval.ms", "100"),
                ("session.timeout.ms", SESSION),
            ],
        };
        for (key, value) in fixed.iter().chain(own).chain(settings) {
            config.set(*key, *value);
        }
        let rebalances = Rebalances::default();
        let consumer: BaseConsumer<Rebalances> =
            config.create_with_context(rebalances.clone()).unwrap();
        consumer.subscribe(&[topics]).unwrap();
        let (stop, stopped) = channel();
        let seen = Arc::new(Mutex::new(BTreeSet::new()));
        let (shared, got) = (seen.clone(), got.clone());
        let thread = std::thread::spawn(move || work(&consumer, &shared, &got, &stopped));
        Member {
            stop,
            seen,
            rebalances,
            thread: Some(thread),
        }
    }

    /// The same with Klamm's client.
    fn start_klamm(broker: &Node, assignor: Assignor, got: &Sender<Got>) -> Member {
        let (stop, stopped) = channel();
        let seen = Arc::new(Mutex::new(BTreeSet::new()));
        let (shared, got, address) = (seen.clone(), got.clone(), broker.address.clone());
        let group = GroupConfig {
            session_timeout: Duration::from_millis(SESSION.parse().unwrap()),
            heartbeat_interval: Duration::from_millis(100),
            assignors: vec![assignor],
            commits: Commits::Explicit,
            ..GroupConfig::from("workers")
        };
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            runtime.block_on(work_klamm(&address, group, &shared, &got, &stopped));
        });
        Member {
            stop,
            seen,
            rebalances: Rebalances::default(),
            thread: Some(thread),
        }
    }

    fn owns(&self) -> BTreeSet<i32> {
        self.seen.lock().unwrap().clone()
    }

    /// Closes the consumer: it leaves, unless it is a static member.
    fn stop(mut self) {
        self.stop.send(()).unwrap();
        self.thread.take().unwrap().join().unwrap();
    }
}

async fn work_klamm(
    address: &str,
    group: GroupConfig,
    owns: &Mutex<BTreeSet<i32>>,
    got: &Sender<Got>,
    stopped: &Receiver<()>,
) {
    let client = klamm::client::Client::connect(address).await.unwrap();
    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        max_wait: Duration::from_millis(10),
        ..ConsumerConfig::default()
    });
    consumer.subscribe([TOPIC], group).unwrap();
    while stopped.try_recv().is_err() {
        let batches = consumer.poll(Duration::from_millis(20)).await.unwrap();
        if !batches.is_empty() && consumer.commit().await.is_ok() {
            for batch in &batches {
                for record in batch.records() {
                    let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                    // A test that has seen enough listens no more.
                    let _ = got.send((batch.partition(), record.offset.0, value));
                }
            }
        }
        let assigned = consumer.assignment().into_iter();
        *owns.lock().unwrap() = assigned.map(|(_, partition)| partition).collect();
    }
    consumer.close().await.unwrap();
}

fn work(
    consumer: &BaseConsumer<Rebalances>,
    owns: &Mutex<BTreeSet<i32>>,
    got: &Sender<Got>,
    stopped: &Receiver<()>,
) {
    while stopped.try_recv().is_err() {
        if let Some(Ok(message)) = consumer.poll(Duration::from_millis(20)) {
            let value = String::from_utf8(message.payload().unwrap().to_vec()).unwrap();
            let record = (message.partition(), message.offset(), value);
            if consumer.commit_message(&message, CommitMode::Sync).is_ok() {
                // A test that has seen enough listens no more.
                let _ = got.send(record);
            }
        }
        let assigned = consumer.assignment().unwrap();
        let assigned = assigned.elements().iter().map(|e| e.partition()).collect();
        *owns.lock().unwrap() = assigned;
    }
}

/// Waits until the members own all partitions, each one some.
fn wait_until_shared(members: &[&Member]) {
    eventually("the members share the partitions", || {
        let owned: Vec<_> = members.iter().map(|member| member.owns()).collect();
        let all: BTreeSet<i32> = owned.iter().flatten().copied().collect();
        let count: usize = owned.iter().map(BTreeSet::len).sum();
        let each = owned.iter().all(|owned| !owned.is_empty());
        each && all.len() == PARTITIONS as usize && count == all.len()
    });
}

/// Writes one record to each partition.
async fn write(broker: &Node, round: &str) {
    let producer: FutureProducer = rdkafka(broker, &[]);
    for partition in 0..PARTITIONS {
        let entry = Entry::value(&format!("{round}-{partition}"));
        let sent = send(&producer, TOPIC, partition, &entry);
        sent.await.unwrap().unwrap();
    }
}

/// The records of these rounds come, each just once and nothing else.
fn expect(got: &Receiver<Got>, rounds: &[&str]) {
    let wanted = rounds.len() * PARTITIONS as usize;
    let mut count: BTreeMap<String, usize> = BTreeMap::new();
    for _ in 0..wanted {
        let (_, _, value) = got.recv_timeout(WAIT).unwrap();
        *count.entry(value).or_default() += 1;
    }
    for round in rounds {
        for partition in 0..PARTITIONS {
            let value = format!("{round}-{partition}");
            assert_eq!(count.get(&value), Some(&1), "{value}: {count:?}");
        }
    }
}

async fn share(settings: &[(&str, &str)]) {
    let broker = broker();
    create_topic(&broker, TOPIC, PARTITIONS).await;
    let (to, got) = channel();
    let first = Member::start(&broker, settings, &to);
    wait_until_shared(&[&first]);
    write(&broker, "alone").await;
    expect(&got, &["alone"]);

    let second = Member::start(&broker, settings, &to);
    wait_until_shared(&[&first, &second]);
    write(&broker, "together").await;
    expect(&got, &["together"]);

    // It leaves, and the other takes over where it stopped.
    first.stop();
    wait_until_shared(&[&second]);
    write(&broker, "left").await;
    expect(&got, &["left"]);
    second.stop();
}

/// Two static members; one is restarted, and then doesn't come back.
async fn restart_and_give_up(protocol: (&str, &str)) {
    let broker = broker();
    create_topic(&broker, TOPIC, PARTITIONS).await;
    let (to, got) = channel();
    let start = |instance| {
        let settings = [protocol, ("group.instance.id", instance)];
        Member::start(&broker, &settings, &to)
    };
    let (first, second) = (start("first"), start("second"));
    wait_until_shared(&[&first, &second]);
    let (owned, rebalances) = (first.owns(), second.rebalances.clone());
    let before = rebalances.0.load(Ordering::SeqCst);

    // It is restarted: the other notices nothing.
    first.stop();
    let first = start("first");
    eventually("it has its partitions again", || first.owns() == owned);
    write(&broker, "again").await;
    expect(&got, &["again"]);
    assert_eq!(rebalances.0.load(Ordering::SeqCst), before);

    // It doesn't come back: the other takes over when its session has ended.
    first.stop();
    wait_until_shared(&[&second]);
    write(&broker, "over").await;
    expect(&got, &["over"]);
    second.stop();
}
