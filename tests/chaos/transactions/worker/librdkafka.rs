//! Workers that use librdkafka.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use klamm::model::Outcome;
use rdkafka::consumer::{
    BaseConsumer, Consumer, ConsumerContext, ConsumerGroupMetadata, Rebalance,
};
use rdkafka::message::{Message, OwnedMessage};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientContext, Offset, TopicPartitionList};

use super::{Failure, POLL, TRANSACTION_TIMEOUT, Task, Worker};
use crate::member::librdkafka::{config, generation, ms};
use crate::member::{HEARTBEAT_INTERVAL, MAX_POLL_INTERVAL, SESSION};
use crate::transactions::{COPY, GROUP, SOURCE};

/// The limit of each call.
const WAIT: Duration = Duration::from_secs(10);

pub fn write(worker: &mut Worker) -> Result<(), Failure> {
    let producer = producer(&worker.task, SOURCE)?;
    let written = write_with(worker, &producer);
    close(producer, written)
}

fn write_with(worker: &mut Worker, producer: &BaseProducer) -> Result<(), Failure> {
    while !worker.must_leave() {
        let outcome = worker.begin();
        producer.begin_transaction()?;
        let records = worker.records();
        // The last record is in another batch than the first one of its partition.
        for records in records.chunks(records.len() - 1) {
            for (partition, value) in records {
                send(producer, SOURCE, *partition, value)?;
            }
            flush(producer);
        }
        end(producer, outcome)?;
        worker.ended(outcome);
    }
    Ok(())
}

pub fn copy(worker: &mut Worker) -> Result<(), Failure> {
    let producer = Arc::new(producer(&worker.task, COPY)?);
    let consumer = join(&worker.task)?;
    let copied = copy_with(worker, &consumer, &producer);
    close((consumer, producer), copied)
}

/// Closing librdkafka's clients has no time limit, so a worker that has failed doesn't wait for it.
fn close(clients: impl Send + 'static, worked: Result<(), Failure>) -> Result<(), Failure> {
    if worked.is_err() {
        std::thread::spawn(move || drop(clients));
    }
    worked
}

fn copy_with(
    worker: &mut Worker,
    consumer: &BaseConsumer<Context>,
    producer: &Arc<BaseProducer>,
) -> Result<(), Failure> {
    while !worker.must_leave() {
        let messages = poll(consumer);
        let group = consumer.group_metadata().ok_or("it is in no group")?;
        // Offsets without a member and a generation would be accepted, whoever has the partitions now.
        if messages.is_empty() || consumer.assignment_lost() || generation(consumer) < 0 {
            continue;
        }
        let outcome = worker.begin();
        producer.begin_transaction()?;
        let (mut firsts, mut nexts) = (BTreeMap::new(), BTreeMap::new());
        for message in &messages {
            let (partition, offset) = (message.partition(), message.offset());
            send(producer, COPY, partition, message.payload().unwrap())?;
            firsts.entry(partition).or_insert(offset);
            nexts.insert(partition, offset + 1);
        }
        send_offsets(producer.clone(), offset_list(&nexts)?, group)?;
        flush(producer);
        end(producer, outcome)?;
        worker.ended(outcome);
        if outcome == Outcome::Abort {
            for (partition, first) in firsts {
                consumer.seek(SOURCE, partition, Offset::Offset(first), WAIT)?;
            }
        }
    }
    Ok(())
}

fn producer(task: &Task, topic: &str) -> Result<BaseProducer, Failure> {
    let producer: BaseProducer = config(&task.bootstrap)
        .set("transactional.id", task.name())
        .set("transaction.timeout.ms", ms(TRANSACTION_TIMEOUT))
        .set("linger.ms", "1")
        .create()?;
    producer.init_transactions(WAIT)?;
    // Otherwise it may wait a second before it asks for the topic.
    producer.client().fetch_metadata(Some(topic), WAIT)?;
    Ok(producer)
}

fn send(producer: &BaseProducer, topic: &str, partition: i32, value: &[u8]) -> Result<(), Failure> {
    let record = BaseRecord::<(), _>::to(topic).partition(partition);
    let sent = producer.send(record.payload(value));
    sent.map_err(|(error, _)| error.into())
}

/// librdkafka ignores this call's timeout while it waits for a group coordinator that has left the metadata
/// (<https://github.com/confluentinc/librdkafka/issues/5511>), so the call gets a thread that can be abandoned.
fn send_offsets(
    producer: Arc<BaseProducer>,
    offsets: TopicPartitionList,
    group: ConsumerGroupMetadata,
) -> Result<(), Failure> {
    let (sender, result) = mpsc::channel();
    std::thread::spawn(move || {
        let sent = producer.send_offsets_to_transaction(&offsets, &group, WAIT);
        // Nobody waits any more if it took too long.
        let _ = sender.send(sent);
    });
    Ok(result.recv_timeout(2 * WAIT)??)
}

/// Waits until all records are answered, or for [`WAIT`]. The library's own flush takes 100 ms.
fn flush(producer: &BaseProducer) {
    let begun = Instant::now();
    while producer.in_flight_count() > 0 && begun.elapsed() < WAIT {
        producer.poll(Duration::ZERO);
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn end(producer: &BaseProducer, outcome: Outcome) -> Result<(), Failure> {
    Ok(match outcome {
        Outcome::Commit => producer.commit_transaction(WAIT),
        Outcome::Abort => producer.abort_transaction(WAIT),
    }?)
}

fn offset_list(offsets: &BTreeMap<i32, i64>) -> Result<TopicPartitionList, Failure> {
    let mut list = TopicPartitionList::new();
    for (partition, offset) in offsets {
        list.add_partition_offset(SOURCE, *partition, Offset::Offset(*offset))?;
    }
    Ok(list)
}

/// Notes rebalances. They are eager: after each one the consumer starts at the committed offsets.
#[derive(Default)]
struct Context {
    has_rebalanced: AtomicBool,
}

impl ClientContext for Context {}

impl ConsumerContext for Context {
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, _: &Rebalance<'_>) {
        self.has_rebalanced.store(true, SeqCst);
    }
}

fn join(task: &Task) -> Result<BaseConsumer<Context>, Failure> {
    let consumer: BaseConsumer<Context> = config(&task.bootstrap)
        .set("group.id", GROUP)
        .set("partition.assignment.strategy", "range")
        .set("session.timeout.ms", ms(SESSION))
        .set("heartbeat.interval.ms", ms(HEARTBEAT_INTERVAL))
        .set("max.poll.interval.ms", ms(MAX_POLL_INTERVAL))
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "earliest")
        .set("isolation.level", "read_committed")
        .set("fetch.wait.max.ms", ms(POLL))
        .create_with_context(Context::default())?;
    consumer.subscribe(&[SOURCE])?;
    Ok(consumer)
}

/// The records of the next [`POLL`], without those from before a rebalance.
fn poll(consumer: &BaseConsumer<Context>) -> Vec<OwnedMessage> {
    let (mut messages, begun) = (Vec::new(), Instant::now());
    while let Some(left) = POLL.checked_sub(begun.elapsed()) {
        let polled = consumer.poll(left);
        if consumer.context().has_rebalanced.swap(false, SeqCst) {
            messages.clear();
        }
        // librdkafka retries after an error.
        if let Some(Ok(message)) = polled {
            messages.push(message.detach());
        }
    }
    messages
}
