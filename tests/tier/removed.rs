//! Whatever the cluster removes can be restored, until it is erased.

use std::fs;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::thread;

use klamm::model::ErrorCode;
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;

use crate::brokers::{Brokers, HOURLY};
use crate::bucket::Bucket;
use crate::poll;
use crate::topic::*;

fn create_both(brokers: &Brokers) -> [Topic; 2] {
    [
        brokers.create_tiered("events", ""),
        brokers.create("orders", ""),
    ]
}

#[test]
fn a_topic_that_is_deleted_under_its_producer_comes_back_with_every_acknowledged_record() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY]);
    for topic in create_both(&brokers) {
        let (name, acknowledged, mut wire) = (topic.name, AtomicI64::new(0), topic.wire());
        thread::scope(|scope| {
            scope.spawn(|| {
                loop {
                    let record = batch(&[value(acknowledged.load(SeqCst))]);
                    match wire.produce(name, 0, ACKS_ALL, record).error_code {
                        ErrorCode::None => _ = acknowledged.fetch_add(1, SeqCst),
                        ErrorCode::NotEnoughReplicas => {}
                        _ => break,
                    }
                }
            });
            poll(|| acknowledged.load(SeqCst), |count| *count > 20);
            brokers.run(&format!("topic delete {name}"));
        });
        brokers.run(&format!("topic restore {name}"));
        Topic::of(&brokers, name).assert_has(0..acknowledged.into_inner());
    }
}

#[test]
fn a_topic_in_use_is_uploaded_before_it_is_restored() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY]);
    let orders = brokers.create("orders", "");
    orders.write_objects(0..10);
    orders.write(10..20, old);
    orders.write(20..30, old);
    brokers.run("topic restore orders --as whole");
    Topic::of(&brokers, "whole").assert_has(0..30);
    orders.write(30..40, old);
    orders.write(40..50, old);
    brokers.run("topic restore orders --as part --until 2020-01-01T00:00:45Z");
    Topic::of(&brokers, "part").assert_has(0..40);
}

#[test]
fn a_topic_that_was_deleted_during_an_outage_is_restored_only_as_a_part() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[]);
    let orders = brokers.create("orders", "");
    orders.write_objects(0..10);
    bucket.while_down(|| {
        orders.write(10..20, old);
        brokers.await_problem("uploads are waiting for the bucket");
        (brokers.try_run("topic delete orders"))
            .expect(0, "up to 10 records of orders can't be restored");
    });
    let gap = "orders-0 lacks offsets 10 to 19: an outage of the store";
    brokers.try_run("topic restore orders").expect(1, gap);
    brokers
        .try_run("topic restore orders --partial")
        .expect(0, gap);
    Topic::of(&brokers, "orders").assert_has(0..10);
}

#[test]
fn a_mistyped_retention_leaves_the_earlier_point_and_the_records_since() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY]);
    let topics = create_both(&brokers);
    topics.iter().for_each(|topic| topic.write_recent(0..10));
    let point = brokers.back_up().time;
    for (topic, [earlier, whole]) in topics.iter().zip([["a", "b"], ["c", "d"]]) {
        let name = topic.name;
        topic.write_recent(10..20);
        brokers.run(&format!(
            "topic alter {name} -c retention.ms=1 --default local.retention.ms"
        ));
        topic.await_offset(START, 20);
        topic.write_recent(20..30);
        topic.await_offset(START, 30);
        brokers.run("backup now");

        brokers.run(&format!("topic restore {name} --as {earlier} --at {point}"));
        brokers.run(&format!(
            "topic restore {name} --as {whole} --include-removed"
        ));
        Topic::of(&brokers, earlier).assert_has(0..10);
        Topic::of(&brokers, whole).assert_has(0..30);
    }
}

#[test]
fn records_are_uploaded_before_they_are_deleted() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY]);
    for (topic, copy) in create_both(&brokers).iter().zip(["a", "b"]) {
        let name = topic.name;
        topic.write_objects(0..10);
        for first in [10, 20, 30] {
            topic.write_recent(first..first + 10);
            let before = first + 5;
            brokers.run(&format!(
                "topic delete-records {name} --before {before} --execute"
            ));
        }
        brokers.run(&format!(
            "topic restore {name} --as {copy} --include-removed"
        ));
        Topic::of(&brokers, copy).assert_has(0..40);
        topic.assert_has(35..40);
    }
}

#[test]
fn erasing_leaves_nothing_that_the_cluster_has_removed() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[("KLAMM__LOG__CLEANER_BACKOFF_MS", "100")]);
    let eager = "-c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 -c segment.ms=1";
    let (people, gone) = (brokers.create("people", eager), brokers.create("gone", ""));
    let [events, orders] = create_both(&brokers);
    people.set("ann", Some("old address"));
    gone.set("bob", Some("a secret"));
    events.write_cold(0..20);
    orders.write_objects(0..20);
    let first = brokers.back_up();
    let replace = || {
        people.set("ann", Some("new address"));
        brokers.run("consume people")
    };
    poll(replace, |text| !text.contains("old"));
    brokers.run("topic alter people -c cleanup.policy=delete");
    brokers.run("topic delete gone");
    for name in ["events", "orders"] {
        brokers.run(&format!(
            "topic delete-records {name} --before 15 --execute"
        ));
    }
    let found = || {
        let all = Vec::from_iter(bucket.files().into_iter().flat_map(fs::read)).concat();
        let all = String::from_utf8_lossy(&all);
        ["old address", "a secret", &value(5), &value(14), &value(15)]
            .map(|text| all.contains(text))
    };
    brokers.try_run("backup erase").expect(0, "add --execute");
    assert_eq!(found(), [true; 5]);

    brokers.run("backup erase --execute");
    assert_eq!(found(), [false, false, false, false, true]);
    assert!(!brokers.run("backup list").contains(&first.time));
    brokers
        .try_run("topic restore gone")
        .expect(1, "no backup of");
    events.assert_has(15..20);
    brokers.kill_all();
    bucket.verify().expect(0, "intact");
    let restored = bucket.start_with_backups(1, &[]);
    restored.run("cluster restore");
    for name in ["events", "orders"] {
        Topic::of(&restored, name).assert_has(15..20);
    }
    assert!(restored.run("consume people").contains("new address"));
}
