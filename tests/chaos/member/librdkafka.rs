//! A member that uses librdkafka, and commits what it has received.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use klamm_harness::mixed_writers::TOPIC;
use rdkafka::bindings;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::Message;
use rdkafka::{ClientConfig, ClientContext, Offset, TopicPartitionList};

use super::{COMMIT_INTERVAL, HEARTBEAT_INTERVAL, MAX_POLL_INTERVAL, POLL, SESSION};
use super::{Member, Protocol, Task};
use crate::journal::{Entry, Moment};

/// The debug contexts that librdkafka logs to stderr (`cgrp`, `broker` …).
const DEBUG: &str = "KLAMM_MEMBER_DEBUG";
/// Longer than any fault. In the consumer protocol librdkafka before 2.15 can fail to rejoin after it, and its next
/// heartbeat is refused by every broker (<https://github.com/confluentinc/librdkafka/issues/5541>).
const MAX_POLL_INTERVAL_CONSUMER_PROTOCOL: Duration = Duration::from_secs(60);

pub fn work(task: &Task, must_leave: impl Fn() -> bool) {
    let consumer = join(task);
    let mut committed = Instant::now();
    let mut is_fenced = false;
    while !is_fenced && !must_leave() {
        match consumer.poll(POLL) {
            Some(Ok(message)) => consumer.context().received(&message),
            Some(Err(KafkaError::MessageConsumptionFatal(error)))
                if task.kind.is_static() && is_fencing(error) =>
            {
                is_fenced = true;
            }
            Some(Err(KafkaError::MessageConsumptionFatal(error))) => {
                panic!("{}: {error}", task.name)
            }
            // librdkafka retries.
            Some(Err(_)) | None => {}
        }
        if !is_fenced && committed.elapsed() >= COMMIT_INTERVAL {
            commit(&consumer);
            committed = Instant::now();
        }
    }
    if !is_fenced {
        commit(&consumer);
    }
    consumer.context().state().member.is_leaving = true;
}

/// Whether a static member ends with this error, as any application does, and may start again.
fn is_fencing(error: RDKafkaErrorCode) -> bool {
    match error {
        // When its session has ended, librdkafka 2.12.1 continues a commit without a member id. Kafka fences it too.
        RDKafkaErrorCode::FencedInstanceId => true,
        // In the consumer protocol a killed member keeps its instance id until its session ends.
        RDKafkaErrorCode::UnreleasedInstanceId => true,
        _ => false,
    }
}

/// The settings with which a client recovers quickly from a fault.
pub fn config(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    for (key, value) in [
        ("bootstrap.servers", bootstrap),
        ("reconnect.backoff.ms", "10"),
        ("reconnect.backoff.max.ms", "200"),
        ("retry.backoff.ms", "20"),
        ("topic.metadata.refresh.fast.interval.ms", "50"),
        // A new consumer whose Metadata request has failed joins its group only after this.
        ("topic.metadata.refresh.interval.ms", "20000"),
    ] {
        config.set(key, value);
    }
    config
}

pub fn ms(time: Duration) -> String {
    time.as_millis().to_string()
}

fn join(task: &Task) -> BaseConsumer<Context> {
    let strategy = match task.is_cooperative() {
        true => "cooperative-sticky",
        false => "range",
    };
    let (session, heartbeat_interval) = (ms(SESSION), ms(HEARTBEAT_INTERVAL));
    let protocol: &[(&str, &str)] = match task.protocol() {
        Protocol::Classic => &[
            ("partition.assignment.strategy", strategy),
            ("session.timeout.ms", &session),
            ("heartbeat.interval.ms", &heartbeat_interval),
        ],
        // The coordinator decides the rest.
        Protocol::Consumer => &[("group.protocol", "consumer")],
    };
    let max_poll_interval = match task.protocol() {
        Protocol::Classic => MAX_POLL_INTERVAL,
        Protocol::Consumer => MAX_POLL_INTERVAL_CONSUMER_PROTOCOL,
    };
    let mut config = config(&task.bootstrap);
    for (key, value) in protocol {
        config.set(*key, *value);
    }
    for (key, value) in [
        ("group.id", task.kind.group_id()),
        ("max.poll.interval.ms", &ms(max_poll_interval)),
        ("enable.auto.commit", "false"),
        ("auto.offset.reset", "earliest"),
        ("fetch.wait.max.ms", "50"),
    ] {
        config.set(key, value);
    }
    if let Ok(contexts) = std::env::var(DEBUG) {
        config.set("debug", contexts);
        config.set_log_level(RDKafkaLogLevel::Debug);
    }
    if task.kind.is_static() {
        config.set("group.instance.id", &task.name);
    }
    let consumer = config.create_with_context(Context::new(task));
    let consumer: BaseConsumer<Context> = consumer.unwrap();
    consumer.subscribe(&[TOPIC]).unwrap();
    consumer
}

/// Commits one after the other: of two in flight, the earlier one may be written last.
fn commit(consumer: &BaseConsumer<Context>) {
    // A member epoch can rise without a rebalance callback. A generation can't.
    if consumer.context().protocol == Protocol::Consumer {
        let epoch = generation(consumer);
        consumer.context().state().member.set_generation(epoch);
    }
    let uncommitted = std::mem::take(&mut consumer.context().state().uncommitted);
    let mut offsets = TopicPartitionList::new();
    for (partition, next) in &uncommitted {
        let next = Offset::Offset(*next);
        let added = offsets.add_partition_offset(TOPIC, *partition, next);
        added.unwrap();
    }
    // [`ConsumerContext::commit_callback`] gets the result.
    if offsets.count() > 0 && consumer.commit(&offsets, CommitMode::Sync).is_err() {
        // The member epoch may have risen meanwhile. Partitions that it still owns are committed again.
        let State {
            member,
            uncommitted: again,
            ..
        } = &mut *consumer.context().state();
        again.extend(
            uncommitted
                .into_iter()
                .filter(|it| member.owns.contains(&it.0)),
        );
    }
}

/// The state that the library's callbacks use.
struct Context {
    name: String,
    protocol: Protocol,
    is_cooperative: bool,
    state: Mutex<State>,
}

struct State {
    member: Member,
    /// The next offset of each partition that it owns.
    uncommitted: BTreeMap<i32, i64>,
}

impl Context {
    fn new(task: &Task) -> Context {
        Context {
            name: task.name.clone(),
            protocol: task.protocol(),
            is_cooperative: task.is_cooperative(),
            state: Mutex::new(State {
                member: Member::new(task),
                uncommitted: BTreeMap::new(),
            }),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn received(&self, message: &impl Message) {
        let (partition, offset) = (message.partition(), message.offset());
        let mut state = self.state();
        (state.member).received(partition, offset, message.payload().unwrap());
        state.uncommitted.insert(partition, offset + 1);
    }
}

impl ClientContext for Context {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        if std::env::var_os(DEBUG).is_some() {
            let at = Moment::now().0;
            eprintln!("{at} {} {facility}: {message}", self.name);
        }
    }
}

impl ConsumerContext for Context {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        let (generation, is_lost) = (generation(consumer), consumer.assignment_lost());
        let State {
            member,
            uncommitted,
        } = &mut *self.state();
        match rebalance {
            Rebalance::Assign(new) => {
                member.generation = generation;
                member.assigned(&numbers(new));
            }
            Rebalance::Revoke(gone) => {
                // The eager protocol revokes everything.
                let gone = match self.is_cooperative {
                    true => numbers(gone),
                    false => member.owns.clone(),
                };
                match is_lost {
                    true => member.lost(&gone),
                    false => {
                        member.generation = generation;
                        member.revoked(gone);
                    }
                }
            }
            Rebalance::Error(_) => {}
        }
        // Their next owner starts at the committed offset.
        uncommitted.retain(|partition, _| member.owns.contains(partition));
    }

    fn commit_callback(&self, result: KafkaResult<()>, offsets: &TopicPartitionList) {
        if result.is_err() {
            return;
        }
        for element in offsets.elements() {
            if let (Ok(()), Offset::Offset(offset)) = (element.error(), element.offset()) {
                let partition = element.partition();
                let entry = Entry::Committed { partition, offset };
                self.state().member.journal.append(&entry);
            }
        }
    }
}

fn numbers(partitions: &TopicPartitionList) -> BTreeSet<i32> {
    let elements = partitions.elements();
    elements.iter().map(|element| element.partition()).collect()
}

/// The group's generation or the member epoch; -1 outside of the group.
pub fn generation(consumer: &BaseConsumer<impl ConsumerContext>) -> i32 {
    let client = consumer.client().native_ptr();
    // Sound: the client exists, and the metadata is ours until we destroy it.
    unsafe {
        let metadata = bindings::rd_kafka_consumer_group_metadata(client);
        if metadata.is_null() {
            return -1;
        }
        let generation = bindings::rd_kafka_consumer_group_metadata_generation_id(metadata);
        bindings::rd_kafka_consumer_group_metadata_destroy(metadata);
        generation
    }
}
