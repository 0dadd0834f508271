//! [`Workload`]: the applications. After any failure, an application starts again with a new client.
//!
//! | Application | Reads | Writes | Guarantee |
//! |---|---|---|---|
//! | two tellers | | `accounts`, tiered `savings`, compacted `profiles` | transactions whose amounts add up to 0 |
//! | feeder | | `orders`, `jobs`, a file | |
//! | biller | `orders`, which it purges | `invoices` | exactly once |
//! | copier | `jobs`, with a group's offsets | `copies` | at least once |
//! | worker | `jobs`, as a queue | `results` | at least once |
//! | file source | the file | `lines` | exactly once |

use std::error::Error;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm::client::{
    AcknowledgeType, Client, Consumer, ConsumerConfig, GroupOffsets, Producer, ProducerConfig,
    ProducerRecord, StartAt, TransactionConfig,
};
use klamm::model::{Offset, SHARE_STATE_TOPIC, lock};
use klamm_harness::connect::{STRING_CONVERTER, append};
use klamm_harness::rng::Rng;
use klamm_harness::{Connect, eventually};
use serde_json::json;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::time::sleep;

use super::model::{Model, Record, unique_number};
use super::site::Site;

pub const TIERED: &str = "-c remote.storage.enable=true";
/// The pause after each step of an application.
const STEP: Duration = Duration::from_millis(50);
const OPEN_MAX: Duration = Duration::from_secs(2);
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of the transfers in the first partition of `accounts`, which so fills its segments fastest.
const LARGE_BYTES: usize = 100_000;
const SMALL_BYTES: usize = 200;
const SAVINGS_PARTITIONS: usize = 4;
const INPUT_PARTITIONS: usize = 2;
const KEYS: usize = 12;

pub type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// Creates the topics, the queue and the connector.
pub fn install(site: &Site) {
    let compacted = "-c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 \
        -c segment.ms=300 -c delete.retention.ms=500";
    let savings = format!("{TIERED} -c segment.ms=1500 -c local.retention.ms=1000");
    for (topic, partitions, configs) in [
        ("accounts", 8, "-c segment.bytes=1MiB"),
        ("savings", SAVINGS_PARTITIONS, &savings),
        ("profiles", 2, compacted),
        ("orders", INPUT_PARTITIONS, "-c segment.ms=700"),
        ("invoices", INPUT_PARTITIONS, ""),
        ("jobs", INPUT_PARTITIONS, ""),
        ("copies", 1, ""),
        ("results", 1, ""),
        ("lines", 1, "-c segment.ms=700"),
    ] {
        site.run(&format!("topic create {topic} -p {partitions} {configs}"));
    }
    // The broker would create 50 partitions.
    let connect = Connect::of_cluster(&site.brokers);
    connect.create_topic(SHARE_STATE_TOPIC, 1);
    site.run(
        "config set --group workers share.auto.offset.reset=earliest \
        share.record.lock.duration.ms=2000 share.delivery.count.limit=100",
    );
    append(site.file(), "");
    let source = json!({
        "connector.class": "FileStreamSource", "file": site.file(), "topic": "lines",
        "klamm.node": "any", "value.converter": STRING_CONVERTER,
    });
    connect.start("source", &source);
}

/// All applications end at once when the workload is dropped.
pub struct Workload {
    _runtime: Runtime,
    shared: Arc<Shared>,
}

struct Shared {
    bootstrap: String,
    model: Arc<Mutex<Model>>,
    file: PathBuf,
    /// The tellers and the feeder hold a read lock during each step.
    turn: RwLock<()>,
}

/// During a pause, the tellers and the feeder wait between two steps.
pub type Pause<'a> = RwLockWriteGuard<'a, ()>;

impl Workload {
    /// Returns when there is new input.
    pub fn start(site: &Site) -> Workload {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let shared = Arc::new(Shared {
            bootstrap: site.brokers.bootstrap(),
            model: site.model.clone(),
            file: site.file(),
            turn: RwLock::default(),
        });
        let lines = site.lines().len();
        for name in [
            "teller-1", "teller-2", "feeder", "biller", "copier", "worker",
        ] {
            let (shared, mut rng) = (shared.clone(), Rng::new(unique_number()));
            runtime.spawn(async move {
                while let Err(error) = run(name, &shared, &mut rng).await {
                    println!("{name} starts again: {error}");
                    sleep(10 * STEP).await;
                }
            });
        }
        eventually("the feeder writes", || site.lines().len() > lines + 3);
        Workload {
            _runtime: runtime,
            shared,
        }
    }

    pub fn pause(&self) -> Pause<'_> {
        self.shared.turn.blocking_write()
    }
}

async fn run(name: &str, shared: &Shared, rng: &mut Rng) -> Outcome {
    let client = Client::connect(&*shared.bootstrap).await?;
    let transactions = TransactionConfig {
        timeout: TRANSACTION_TIMEOUT,
        ..name.into()
    };
    let producer = client.transactional_producer(ProducerConfig::default(), transactions);
    match name {
        "biller" => bill(&client, &producer, rng).await,
        "copier" => copy(&client, &producer).await,
        "worker" => work(&client, &producer).await,
        _ => loop {
            sleep(STEP).await;
            let _turn = shared.turn.read().await;
            match name {
                "feeder" => feed(&producer, shared).await?,
                _ => transfer(name, &client, &producer, &shared.model, rng).await?,
            }
        },
    }
}

async fn transfer(
    teller: &str,
    client: &Client,
    producer: &Producer,
    model: &Mutex<Model>,
    rng: &mut Rng,
) -> Outcome {
    // The operator adds partitions.
    let accounts = client.admin().describe_topic("accounts").await?;
    let [first, second] = [(); 2].map(|()| 1 + rng.below(10_000) as i64);
    let mut records = [first, second, -first - second].map(|amount| match rng.one_in(3) {
        true => Record::new("savings", rng.below(SAVINGS_PARTITIONS), amount),
        false => Record::new("accounts", rng.below(accounts.partitions.len()), amount),
    });
    let key = rng.below(KEYS);
    let mut update = Record::new("profiles", key % 2, 0);
    update.key = format!("{teller} {key}");
    let mut keyed = ProducerRecord::to("profiles").partition(update.partition);
    match rng.one_in(3) {
        true => update.text.clear(),
        false => keyed = keyed.value(update.text.as_bytes()),
    }
    let transaction = producer.begin().await?;
    drop(transaction.send(keyed.key(update.key.as_bytes())).await?);
    for record in &mut records {
        let is_large = record.topic == "accounts" && record.partition == 0;
        let value = padded(record, if is_large { LARGE_BYTES } else { SMALL_BYTES });
        let delivery = transaction.send(addressed(record, &value)).await?;
        record.offset = Some(delivery.await?.offset.0);
        if rng.one_in(60) {
            sleep(rng.duration_below(OPEN_MAX)).await;
        }
    }
    if rng.one_in(5) {
        return Ok(transaction.abort().await?);
    }
    let number = lock(model).add(teller.into(), records.into(), vec![update]);
    transaction.commit().await?;
    lock(model).acknowledge(number);
    Ok(())
}

async fn feed(producer: &Producer, shared: &Shared) -> Outcome {
    let inputs = (0..INPUT_PARTITIONS)
        .flat_map(|partition| ["orders", "jobs"].map(|topic| Record::new(topic, partition, 0)));
    produce(producer, &shared.model, inputs.collect()).await?;
    append(&shared.file, format!("{}\n", unique_number()));
    Ok(())
}

/// Writes records outside of any transaction, and notes them in the model.
pub async fn produce(producer: &Producer, model: &Mutex<Model>, records: Vec<Record>) -> Outcome {
    let mut deliveries = Vec::new();
    for record in records {
        let writer = format!("{}-{}", record.topic, record.partition);
        let number = lock(model).add(writer, vec![record.clone()], Vec::new());
        let value = padded(&record, SMALL_BYTES);
        deliveries.push((number, producer.send(addressed(&record, &value)).await?));
    }
    for (number, delivery) in deliveries {
        let offset = delivery.await?.offset.0;
        lock(model).acknowledge(number).records[0].offset = Some(offset);
    }
    Ok(())
}

fn padded(record: &Record, bytes: usize) -> String {
    record.text.clone() + &" ".repeat(bytes)
}

fn addressed<'a>(record: &'a Record, value: &'a str) -> ProducerRecord<'a> {
    let addressed = ProducerRecord::to(&record.topic).partition(record.partition);
    addressed.value(value.as_bytes())
}

/// Deletes the input that it has committed, as Kafka Streams does with its repartition topics.
async fn bill(client: &Client, producer: &Producer, rng: &mut Rng) -> Outcome {
    // This ends the previous session's transaction, whose offsets may be pending.
    producer.begin().await?.abort().await?;
    let mut consumer = continue_group(client, "billers", "orders").await?;
    loop {
        sleep(STEP).await;
        let batches = consumer.poll(STEP).await?;
        if batches.is_empty() {
            continue;
        }
        let transaction = producer.begin().await?;
        for batch in &batches {
            for order in batch.records() {
                let invoice = ProducerRecord::to("invoices").partition(batch.partition());
                drop(
                    transaction
                        .send(invoice.value(order.value.unwrap()))
                        .await?,
                );
            }
        }
        let offsets = positions(&consumer, "orders");
        transaction.send_group_offsets("billers", &offsets).await?;
        if rng.one_in(15) {
            transaction.abort().await?;
            consumer = continue_group(client, "billers", "orders").await?;
            continue;
        }
        transaction.commit().await?;
        for ((topic, partition), offset) in offsets {
            if rng.one_in(10) {
                let admin = client.admin();
                admin.delete_records(&topic, partition, offset).await?;
            }
        }
    }
}

async fn copy(client: &Client, producer: &Producer) -> Outcome {
    let mut consumer = continue_group(client, "copiers", "jobs").await?;
    loop {
        sleep(STEP).await;
        let batches = consumer.poll(STEP).await?;
        if !batches.is_empty() {
            let jobs = batches.iter().flat_map(|batch| batch.records());
            let values = jobs.map(|job| job.value.unwrap().to_vec()).collect();
            forward(producer, "copies", values).await?;
            let (admin, offsets) = (client.admin(), positions(&consumer, "jobs"));
            admin.set_group_offsets("copiers", &offsets).await?;
        }
    }
}

async fn work(client: &Client, producer: &Producer) -> Outcome {
    let mut queue = client.queue_consumer("workers", &["jobs"]).await?;
    loop {
        sleep(STEP).await;
        let jobs = queue.receive(500, STEP).await?;
        let values = jobs.iter().flat_map(|job| job.value.clone()).collect();
        forward(producer, "results", values).await?;
        // After a failure, the jobs are delivered again.
        let _ = queue.acknowledge(&jobs, AcknowledgeType::Accept).await;
    }
}

/// Returns when all values are acknowledged.
async fn forward(producer: &Producer, topic: &str, values: Vec<Vec<u8>>) -> Outcome {
    for value in &values {
        drop(
            producer
                .send(ProducerRecord::to(topic).value(value))
                .await?,
        );
    }
    producer.flush().await;
    producer.first_error().map_or(Ok(()), |error| Err(error)?)
}

/// The consumer fails if the group's offsets are outside of the log.
async fn continue_group(client: &Client, group: &str, topic: &str) -> Outcome<Consumer> {
    let committed = client.admin().group_offsets(group).await?;
    let mut consumer = client.consumer(ConsumerConfig::default());
    for partition in 0..INPUT_PARTITIONS as i32 {
        let offset = committed.get(&(topic.into(), partition));
        let start = StartAt::Offset(offset.copied().unwrap_or(Offset(0)));
        consumer.assign(topic, partition, start).await?;
    }
    Ok(consumer)
}

fn positions(consumer: &Consumer, topic: &str) -> GroupOffsets {
    let position = |index| Some(((topic.into(), index), consumer.position(topic, index)?));
    (0..INPUT_PARTITIONS as i32).filter_map(position).collect()
}
