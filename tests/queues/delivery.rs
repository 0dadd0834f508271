//! Locks, acknowledgements and sessions.

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use klamm::model::queue::AcknowledgeType::*;
use klamm_harness::eventually;

use crate::*;

const LOST: &str = "klamm_share_records_lost_total";
const COMPACTED: &str = "klamm_share_offsets_compacted_total";

#[test]
fn members_share_a_batch_and_only_the_holder_can_acknowledge() {
    let queue = Queue::start(&[]);
    let (mut a, mut b) = (queue.join("a"), queue.join("b"));
    queue.append(20);
    assert_eq!(a.fetch(3), [(0..=2, 1)]);
    b.mode = 0;
    assert_eq!(b.fetch(3), [(3..=19, 1)]);
    assert_eq!(
        a.try_acknowledge(0..=3, &[1]),
        ErrorCode::InvalidRecordState
    );
    for types in [&[][..], &[1, 1], &[4], &[9]] {
        assert_eq!(a.try_acknowledge(0..=2, types), ErrorCode::InvalidRequest);
    }
    assert_eq!(
        a.try_acknowledge(0..=i64::MAX, &[1]),
        ErrorCode::InvalidRequest
    );
    assert_eq!(queue.described()["partitions"][0]["oldest_holder"], "a");
    assert_eq!(a.try_acknowledge(0..=2, &[1, 2, 3]), ErrorCode::None);
    assert_eq!(b.fetch(3), [(1..=1, 2)]);
    assert_eq!(queue.described()["unfinished"], 18);
}

#[test]
fn an_expired_lock_goes_to_another_member() {
    let queue = Queue::start(&["share.record.lock.duration.ms=1000"]);
    let (mut a, mut b) = (queue.join("a"), queue.join("b"));
    queue.append(1);
    a.fetch(1);
    assert_eq!(b.fetch(1), [(0..=0, 2)]);
    assert_eq!(
        a.try_acknowledge(0..=0, &[1]),
        ErrorCode::InvalidRecordState
    );
}

#[test]
fn a_held_record_stalls_nothing_but_the_limit_of_locks_does() {
    let queue = Queue::start(&["share.partition.max.record.locks=100"]);
    let (mut slow, mut fast) = (queue.join("slow"), queue.join("fast"));
    queue.append(1000);
    slow.fetch(1);
    for first in (1..900).step_by(99) {
        assert_eq!(fast.fetch(500), [(first..=first + 98, 1)]);
        assert!(slow.gets_nothing());
        fast.acknowledge(first..=first + 98, Accept);
    }
    slow.acknowledge(0..=0, Accept);
    assert_eq!(queue.described()["partitions"][0]["start"], 991);
}

#[test]
fn a_new_session_keeps_the_records_and_closing_it_releases_them() {
    let queue = Queue::start(&["share.record.lock.duration.ms=600000"]);
    let (mut old, mut new) = (queue.join("a"), queue.join("a"));
    queue.append(2);
    old.fetch(2);
    assert!(new.gets_nothing());
    old.wire.half_close();
    old.wire.expect_close("its end");
    new.epoch = 7;
    assert_eq!(
        new.try_acknowledge(0..=0, &[1]),
        ErrorCode::InvalidShareSessionEpoch
    );
    new.epoch = -1;
    new.acknowledge(0..=0, Accept);
    new.epoch = 1;
    assert_eq!(
        new.try_acknowledge(1..=1, &[1]),
        ErrorCode::ShareSessionNotFound
    );
    assert_eq!(queue.join("b").fetch(9), [(1..=1, 2)]);
}

#[test]
fn a_record_that_kills_its_consumers_is_the_only_dead_letter() {
    let queue = Queue::start(&[DEAD_LETTERS, "share.delivery.count.limit=3"]);
    queue.write("poison", &[("trace", "7")]);
    queue.append(1);
    assert_eq!(queue.join("a").fetch(9), [(0..=1, 1)]);
    assert_eq!(queue.join("b").fetch(9), [(0..=1, 2)]);
    assert_eq!(queue.join("c").fetch(9), [(0..=0, 3)]);
    let mut survivor = queue.join("d");
    assert_eq!(survivor.fetch(9), [(1..=1, 3)]);
    survivor.acknowledge(1..=1, Accept);
    eventually("all are finished", || queue.described()["unfinished"] == 0);
    let letters = queue.run("consume dlq.workers -o json");
    assert_eq!(letters.lines().count(), 1);
    for part in [
        "poison",
        "job",
        "trace",
        "__dlq.errors.delivery.count",
        "delivery limit",
    ] {
        assert!(letters.contains(part), "{letters}");
    }
}

#[test]
fn deleted_records_are_skipped_and_reported() {
    let queue = Queue::start(&[]);
    let mut member = queue.join("a");
    queue.append(10);
    member.fetch(2);
    queue.run("topic delete-records jobs --before 6 --execute");
    member.acknowledge(0..=1, Accept);
    assert_eq!(member.fetch(9), [(6..=9, 1)]);
    queue
        .broker
        .wait_for_log("4 unfinished offsets were deleted");
}

#[test]
fn unfinished_records_that_compaction_removes_are_counted() {
    let queue = Queue::start_with(setup().with("log.cleaner_backoff_ms", 10), &[]);
    queue.run(
        "topic alter jobs -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0",
    );
    let (mut member, mut wire) = (queue.join("a"), queue.broker.connect());
    // When they are removed, offset 0 is locked, 1 may be read, and 2 is unread.
    queue.write("a", &[]);
    queue.write("b", &[]);
    member.fetch(1);
    for key in ["a", "a", "b"] {
        queue.write(key, &[]);
    }
    let mut end = 5;
    eventually("they are removed", || {
        assert!(queue.write(&end.to_string(), &[]).is_ok());
        end += 1;
        wire.read_all(TOPIC, 0)[0].0 == 3
    });
    member.acknowledge(0..=0, Gap);
    // The leader may still have offset 1 in memory.
    let missed = 3 - i64::from(member.fetch(1) == [(1..=1, 1)]);
    member.fetch(1);
    eventually("they are counted", || {
        let [lost, compacted] = [LOST, COMPACTED].map(|it| queue.counter(it));
        lost > 0 && compacted > 0 && lost + compacted == missed
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_committed_records_are_delivered_and_the_others_are_not_lost() {
    let queue = Queue::start(&["share.isolation.level=read_committed"]);
    queue.run("topic alter jobs -c cleanup.policy=compact");
    let client = Client::connect(&*queue.broker.address.to_string())
        .await
        .unwrap();
    let producer = client.transactional_producer(ProducerConfig::default(), "shop");
    let mut member = queue.join("a");
    for commits in [false, true] {
        let transaction = producer.begin().await.unwrap();
        let record = ProducerRecord::to(TOPIC)
            .key("k".as_bytes())
            .value("job".as_bytes());
        transaction.send(record).await.unwrap().await.unwrap();
        assert!(member.gets_nothing());
        match commits {
            true => transaction.commit().await.unwrap(),
            false => transaction.abort().await.unwrap(),
        }
    }
    assert_eq!(member.fetch(9), [(2..=2, 1)]);
    member.acknowledge(2..=2, Accept);
    assert_eq!([LOST, COMPACTED].map(|it| queue.counter(it)), [0, 0]);
}
