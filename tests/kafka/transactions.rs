//! Transactions of librdkafka, which speaks the classic protocol (KIP-98), on one broker.

use std::time::{Duration, Instant};

use klamm_harness::wire::Wire;
use klamm_harness::{Node, eventually};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};

use crate::library::{WAIT, consumer_at, next_event, rdkafka};
use crate::report::{Client, Row};

const TOPIC: &str = "payments";
const GROUP: &str = "copiers";
const COMMITTED: &str = "read_committed";
const UNCOMMITTED: &str = "read_uncommitted";
const RECONNECT: [(&str, &str); 3] = [
    ("reconnect.backoff.ms", "10"),
    ("reconnect.backoff.max.ms", "100"),
    ("retry.backoff.ms", "10"),
];

/// A broker with two partitions of the topic.
fn broker(configs: &[(&str, &str)]) -> Node {
    let broker = Node::start_with(&[
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
        ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
        (klamm_harness::raw_producer::STATE_PARTITIONS, "1"),
        ("KLAMM__LOG__CLEANER_BACKOFF_MS", "100"),
    ]);
    let mut wire = Wire::kafka(broker.kafka.parse().unwrap()).unwrap();
    wire.create_topic(TOPIC, 2, configs);
    broker
}

fn producer(broker: &Node, id: &str) -> BaseProducer {
    producer_with(broker, &[("transactional.id", id)])
}

fn producer_with(broker: &Node, settings: &[(&str, &str)]) -> BaseProducer {
    let producer: BaseProducer = rdkafka(broker, &[&RECONNECT, settings].concat());
    producer.init_transactions(WAIT).unwrap();
    // Otherwise it may wait a second before it asks for the topic.
    producer.client().fetch_metadata(Some(TOPIC), WAIT).unwrap();
    producer
}

fn send(producer: &BaseProducer, partition: i32, key: &str, value: &str) {
    let record = BaseRecord::to(TOPIC).partition(partition);
    producer.send(record.key(key).payload(value)).unwrap();
}

/// Returns when all records are answered. The library's own flush takes 100 ms.
fn flush(producer: &BaseProducer) {
    eventually("all records are answered", || {
        producer.poll(Duration::ZERO);
        producer.in_flight_count() == 0
    });
}

/// Begins a transaction, and writes the value to both partitions.
fn begin(producer: &BaseProducer, value: &str) {
    producer.begin_transaction().unwrap();
    for partition in 0..2 {
        send(producer, partition, value, value);
    }
    flush(producer);
}

fn commit(producer: &BaseProducer, value: &str) {
    begin(producer, value);
    producer.commit_transaction(WAIT).unwrap();
}

fn abort(producer: &BaseProducer, value: &str) {
    begin(producer, value);
    producer.abort_transaction(WAIT).unwrap();
}

/// The values up to the end that a consumer of this isolation level sees now.
fn read(broker: &Node, partition: i32, isolation: &str) -> Vec<String> {
    let settings = [
        ("isolation.level", isolation),
        ("enable.partition.eof", "true"),
    ];
    let consumer = consumer_at(broker, TOPIC, partition, Offset::Offset(0), &settings);
    let mut values = Vec::new();
    loop {
        match next_event(&consumer) {
            Ok(message) => values.push(text(&message).trim_end().to_owned()),
            Err(KafkaError::PartitionEOF(_)) => return values,
            Err(error) => panic!("{error}"),
        }
    }
}

fn text(message: &impl Message) -> &str {
    message.payload_view().unwrap().unwrap()
}

/// Waits until both partitions have these committed values. Markers are written after a commit is answered, so a
/// reader may see only the first values, but never others.
fn await_committed(broker: &Node, expected: &[&str]) {
    for partition in 0..2 {
        eventually("all committed records are read", || {
            let values = read(broker, partition, COMMITTED);
            let values: Vec<&str> = values.iter().map(String::as_str).collect();
            assert!(expected.starts_with(&values), "{values:?}");
            values == expected
        });
    }
}

fn assert_fenced(result: KafkaResult<()>) {
    match result {
        Err(KafkaError::Transaction(error)) => {
            assert_eq!(error.code(), RDKafkaErrorCode::Fenced, "{error}");
            assert!(error.is_fatal(), "{error}");
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_isolation_level_reads_its_part_of_committed_aborted_and_open_transactions() {
    let row = Row::new(
        Client::Rdkafka,
        "transactions commit and abort; read_committed skips aborted records and stops at an open transaction, read_uncommitted reads all",
    );
    let broker = broker(&[]);
    let (first, second) = (producer(&broker, "first"), producer(&broker, "second"));
    commit(&first, "a");
    abort(&first, "aborted");
    commit(&first, "b");
    begin(&first, "open");
    commit(&second, "c");
    await_committed(&broker, &["a", "b"]);
    let all = ["a", "aborted", "b", "open", "c"];
    assert_eq!(read(&broker, 0, UNCOMMITTED), all);
    let end = |isolation| {
        let settings = [("isolation.level", isolation)];
        let consumer: BaseConsumer = rdkafka(&broker, &settings);
        consumer.fetch_watermarks(TOPIC, 0, WAIT).unwrap().1
    };
    // Three records and their markers.
    assert_eq!(end(COMMITTED), 6);
    eventually("the last marker is written", || end(UNCOMMITTED) == 9);

    first.commit_transaction(WAIT).unwrap();
    await_committed(&broker, &["a", "b", "open", "c"]);
    row.works();
}

#[test]
fn a_second_instance_fences_the_first_and_aborts_its_transaction() {
    let row = Row::new(
        Client::Rdkafka,
        "a second producer with the same transactional id fences the first one and aborts its open transaction",
    );
    let broker = broker(&[]);
    let first = producer(&broker, "shared");
    commit(&first, "a");
    begin(&first, "fenced");
    let second = producer(&broker, "shared");
    begin(&second, "b");
    assert_fenced(first.commit_transaction(WAIT));
    second.commit_transaction(WAIT).unwrap();
    await_committed(&broker, &["a", "b"]);
    row.works();
}

#[test]
fn a_transaction_is_aborted_when_its_timeout_has_passed() {
    let row = Row::new(
        Client::Rdkafka,
        "the broker aborts a transaction after transaction.timeout.ms, and its commit fails",
    );
    let broker = broker(&[]);
    let settings = [
        ("transactional.id", "slow"),
        ("transaction.timeout.ms", "2000"),
    ];
    let (slow, other) = (
        producer_with(&broker, &settings),
        producer(&broker, "other"),
    );
    let begun = Instant::now();
    begin(&slow, "late");
    commit(&other, "a");
    await_committed(&broker, &["a"]);
    assert!(begun.elapsed() >= Duration::from_secs(2));
    assert_eq!(read(&broker, 0, UNCOMMITTED), ["late", "a"]);
    assert_fenced(slow.commit_transaction(WAIT));
    commit(&producer(&broker, "slow"), "b");
    await_committed(&broker, &["a", "b"]);
    row.works();
}

/// A member of the group that has its partitions.
fn member(broker: &Node) -> BaseConsumer {
    let settings = [
        ("group.id", GROUP),
        ("enable.auto.commit", "false"),
        ("fetch.wait.max.ms", "10"),
    ];
    let consumer: BaseConsumer = rdkafka(broker, &[&RECONNECT[..], &settings].concat());
    consumer.subscribe(&[TOPIC]).unwrap();
    eventually("the member has partitions", || {
        consumer.poll(Duration::ZERO);
        consumer.assignment().unwrap().count() > 0
    });
    consumer
}

/// Begins a transaction that has an offset of partition 0.
fn begin_with_offset(producer: &BaseProducer, member: &BaseConsumer, offset: i64) {
    producer.begin_transaction().unwrap();
    let mut offsets = TopicPartitionList::new();
    let added = offsets.add_partition_offset(TOPIC, 0, Offset::Offset(offset));
    added.unwrap();
    let group = member.group_metadata().unwrap();
    let sent = producer.send_offsets_to_transaction(&offsets, &group, WAIT);
    sent.unwrap();
}

/// The group's offset of partition 0. With read_committed librdkafka waits while one is pending.
fn group_offset(broker: &Node, isolation: &str, wait: Duration) -> KafkaResult<Offset> {
    let settings = [("group.id", GROUP), ("isolation.level", isolation)];
    let consumer: BaseConsumer = rdkafka(broker, &[&RECONNECT[..], &settings].concat());
    let mut asked = TopicPartitionList::new();
    asked.add_partition(TOPIC, 0);
    let offsets = consumer.committed_offsets(asked, wait)?;
    let found = offsets.find_partition(TOPIC, 0).unwrap();
    found.error().map(|()| found.offset())
}

#[test]
fn offsets_in_a_transaction_count_when_it_commits() {
    let row = Row::new(
        Client::Rdkafka,
        "a group's offsets in a transaction are pending until it commits, also across kill -9 of the broker, and are dropped if it aborts",
    );
    let mut broker = broker(&[]);
    let (producer, member) = (producer(&broker, "copier"), member(&broker));
    let stable = |broker: &Node| group_offset(broker, COMMITTED, WAIT).unwrap();
    begin_with_offset(&producer, &member, 1);
    producer.commit_transaction(WAIT).unwrap();
    assert_eq!(stable(&broker), Offset::Offset(1));
    begin_with_offset(&producer, &member, 2);
    producer.abort_transaction(WAIT).unwrap();
    assert_eq!(stable(&broker), Offset::Offset(1));

    begin_with_offset(&producer, &member, 3);
    let assert_pending = |broker: &Node| {
        let last = group_offset(broker, UNCOMMITTED, WAIT);
        assert_eq!(last, Ok(Offset::Offset(1)));
        let stable = group_offset(broker, COMMITTED, Duration::from_millis(300));
        assert!(stable.is_err(), "{stable:?}");
    };
    assert_pending(&broker);
    broker.kill_and_restart();
    assert_pending(&broker);
    producer.commit_transaction(WAIT).unwrap();
    assert_eq!(stable(&broker), Offset::Offset(3));
    row.works();
}

#[test]
fn open_and_aborted_transactions_stay_so_when_the_broker_restarts() {
    let row = Row::new(
        Client::Rdkafka,
        "after kill -9 or a clean restart of the broker, aborted transactions stay aborted, and open ones can commit or abort",
    );
    let mut broker = broker(&[]);
    let (first, second) = (producer(&broker, "first"), producer(&broker, "second"));
    commit(&first, "a");
    abort(&first, "aborted");
    begin(&first, "b");
    begin(&second, "aborted later");
    broker.kill_and_restart();
    await_committed(&broker, &["a"]);
    first.commit_transaction(WAIT).unwrap();
    await_committed(&broker, &["a", "b"]);

    commit(&first, "c");
    broker.stop();
    broker.restart();
    await_committed(&broker, &["a", "b"]);
    second.abort_transaction(WAIT).unwrap();
    await_committed(&broker, &["a", "b", "c"]);
    broker.kill_and_restart();
    await_committed(&broker, &["a", "b", "c"]);
    row.works();
}

/// Commits more than a segment to partition 0, all with one key.
fn fill_segment(producer: &BaseProducer) {
    let value = "filler".to_owned() + &" ".repeat(300_000);
    producer.begin_transaction().unwrap();
    for _ in 0..5 {
        send(producer, 0, "filler", &value);
        flush(producer);
    }
    producer.commit_transaction(WAIT).unwrap();
}

#[test]
fn compaction_keeps_the_last_committed_value_of_each_key() {
    let row = Row::new(
        Client::Rdkafka,
        "a compacted topic keeps the last committed record of each key, and loses those of aborted transactions",
    );
    let mut broker = broker(&[
        ("cleanup.policy", "compact"),
        ("segment.bytes", "1048576"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", "0"),
    ]);
    let (first, second) = (producer(&broker, "first"), producer(&broker, "second"));
    let write = |producer: &BaseProducer, key, value| {
        producer.begin_transaction().unwrap();
        send(producer, 0, key, value);
        flush(producer);
    };
    let read = |broker: &Node, isolation| {
        let mut values = read(broker, 0, isolation);
        values.retain(|value| value != "filler");
        values
    };
    for (key, value) in [("x", "old x"), ("x", "x"), ("y", "y")] {
        write(&first, key, value);
        first.commit_transaction(WAIT).unwrap();
    }
    write(&first, "x", "aborted x");
    first.abort_transaction(WAIT).unwrap();
    write(&first, "z", "z");
    first.commit_transaction(WAIT).unwrap();
    fill_segment(&first);
    write(&second, "y", "open y");
    fill_segment(&first);
    eventually("the log is compacted up to the open transaction", || {
        read(&broker, UNCOMMITTED) == ["x", "y", "z", "open y"]
    });
    assert_eq!(read(&broker, COMMITTED), ["x", "y", "z"]);

    second.abort_transaction(WAIT).unwrap();
    write(&second, "w", "w");
    second.commit_transaction(WAIT).unwrap();
    fill_segment(&first);
    eventually("the aborted record is removed", || {
        read(&broker, UNCOMMITTED) == ["x", "y", "z", "w"]
    });
    assert_eq!(read(&broker, COMMITTED), ["x", "y", "z", "w"]);
    broker.kill_and_restart();
    assert_eq!(read(&broker, COMMITTED), ["x", "y", "z", "w"]);
    row.works();
}
