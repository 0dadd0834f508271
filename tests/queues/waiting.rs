//! Back-off, delays and order by key.

use std::time::{Duration, Instant};

use klamm::model::queue::AcknowledgeType::*;

use crate::*;

#[test]
fn the_back_off_doubles_and_survives_a_crash() {
    let queue = Queue::start(&["klamm.share.retry.backoff.ms=200"]);
    let mut member = queue.join("a");
    queue.append(1);
    member.fetch(1);
    for (delivery, ms) in [(2, 199), (3, 399)] {
        let released = Instant::now();
        member.acknowledge(0..=0, Release);
        assert_eq!(member.fetch(1), [(0..=0, delivery)]);
        assert!(released.elapsed() >= Duration::from_millis(ms));
    }
    queue.run("config set --group workers klamm.share.retry.backoff.ms=300000");
    assert!(member.gets_nothing());
    member.acknowledge(0..=0, Release);
    let queue = queue.crash();
    queue.append(1);
    assert_eq!(queue.join("a").fetch(9), [(1..=1, 1)]);
    assert_eq!(queue.described()["partitions"][0]["delayed"], 1);
}

#[test]
fn delayed_records_come_when_due_and_malformed_delays_are_refused() {
    let queue = Queue::start(&[]);
    let refused = queue.try_run("topic alter jobs -c klamm.delay.max.ms=9999999999");
    assert!(refused.unwrap_err().contains("must be below retention.ms"));
    queue.broker.connect().delete_topic(TOPIC);
    queue.run("topic create jobs -c klamm.delay.max.ms=900000");
    for value in ["", "soon", "-1", "1.5", "9000000", "99999999999999999999"] {
        assert_eq!(
            queue.write("k", &[("klamm.delay.ms", value)]),
            ErrorCode::InvalidRecord
        );
    }
    assert_eq!(
        queue.write("k", &[("klamm.delay.ms", "1"), ("klamm.deliver.at", "1")]),
        ErrorCode::InvalidRecord
    );
    let mut member = queue.join("a");
    let due = Timestamp::now().0 + 1000;
    queue.write("k", &[("klamm.delay.ms", "800000")]);
    for time in [due, due - 300] {
        queue.write("k", &[("klamm.deliver.at", &time.to_string())]);
    }
    assert_eq!(member.fetch(1), [(2..=2, 1)]);
    assert_eq!(member.fetch(9), [(1..=1, 1)]);
    assert!(Timestamp::now().0 >= due);
}

#[test]
fn more_delayed_records_than_may_be_pending_hold_up_no_other() {
    read_past_delayed_records("klamm.share.ordering=none");
    read_past_delayed_records("klamm.share.ordering=key");
}

fn read_past_delayed_records(ordering: &str) {
    let queue = Queue::start(&["klamm.share.partition.max.pending=100", ordering]);
    queue.run("topic alter jobs -c klamm.delay.max.ms=1h");
    let mut batch = BatchBuilder::default();
    for number in 0..5_000 {
        let delay = (3_000_000 + number * 7).to_string();
        let headers = [Header {
            key: "klamm.delay.ms",
            value: Some(delay.as_bytes()),
        }];
        batch.append(Timestamp::now(), Some(b"a"), Some(b"later"), &headers);
    }
    let batch = batch.build(Codec::None, ProducerStamp::NONE).unwrap();
    assert!(
        queue
            .broker
            .connect()
            .produce(TOPIC, 0, -1, batch)
            .error_code
            .is_ok()
    );
    queue.append(1);
    assert_eq!(queue.join("a").fetch(9), [(5_000..=5_000, 1)]);
    assert_eq!(queue.described()["partitions"][0]["delayed"], 5_000);
}

#[test]
fn a_key_waits_for_its_earlier_record_through_retries_and_crashes() {
    let queue = Queue::start(&["klamm.share.ordering=key"]);
    for key in ["a", "a", "b"] {
        queue.write(key, &[]);
    }
    queue.append(2);
    let mut member = queue.join("a");
    assert_eq!(member.fetch(9), [(0..=0, 1), (2..=4, 1)]);
    member.acknowledge(0..=0, Release);
    member.acknowledge(2..=4, Accept);
    let queue = queue.crash();
    let mut member = queue.join("a");
    assert_eq!(member.fetch(9), [(0..=0, 2)]);
    member.acknowledge(0..=0, Accept);
    assert_eq!(member.fetch(9), [(1..=1, 1)]);
}

#[test]
fn a_topic_that_is_read_in_the_order_of_its_keys_gets_no_more_partitions() {
    let queue = Queue::start(&["klamm.share.ordering=key"]);
    queue.join("a");
    queue.run("topic create other");
    queue.run("topic alter other --partitions 4");
    let error = queue
        .try_run("topic alter jobs --partitions 4")
        .unwrap_err();
    assert!(
        error.contains("workers reads jobs in the order of its keys"),
        "{error}"
    );
    queue.run("config set --group other klamm.share.ordering=key");
    assert!(queue.try_run("topic alter other --partitions 5").is_err());
    queue.run("config set --group workers klamm.share.ordering=none");
    queue.run("topic alter jobs --partitions 4");
}

#[test]
fn a_partition_sleeps_while_members_wait_and_wakes_for_a_retry() {
    let queue = Queue::start_with(
        setup().with("log.sleep_after_ms", 200),
        &["share.record.lock.duration.ms=600000"],
    );
    let (mut member, mut wire) = (queue.join("a"), queue.broker.connect());
    queue.append(1);
    member.fetch(1);
    klamm_harness::eventually("it sleeps", || {
        member.gets_nothing() && wire.count_replicas(TOPIC, "sleeping") == 1
    });
    member.acknowledge(0..=0, Release);
    assert_eq!(member.fetch(1), [(0..=0, 2)]);
    queue.append(1);
    assert_eq!(member.fetch(1), [(1..=1, 1)]);
}

#[test]
fn delayed_records_are_counted_only_when_all_are_read() {
    let queue = Queue::start(&["klamm.share.ordering=key"]);
    let delayed = || queue.described()["partitions"][0]["delayed"].as_i64();
    let mut member = queue.join("a");
    queue.write("a", &[]);
    member.fetch(1);
    for key in ["a", "b"] {
        queue.write(key, &[]);
    }
    assert_eq!(delayed(), None);
    member.fetch(1);
    assert_eq!(delayed(), Some(1));
}
