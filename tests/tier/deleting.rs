//! Retention, DeleteRecords and deleted topics: what clients see, and what is left in the bucket.

use std::fs;

use klamm::model::{ErrorCode, Timestamp};

use crate::brokers::{ONE_POINT, SCRUBS, SLEEPS};
use crate::bucket::Bucket;
use crate::poll;
use crate::topic::*;

const DAY_MS: i64 = 86_400_000;

/// Waits until the topic has so many data objects, one manifest, and nothing else.
#[track_caller]
fn await_objects(bucket: &Bucket, topic: &Topic, count: usize) {
    poll(
        || [".data", ""].map(|it| bucket.objects(topic, it)),
        |[data, all]| (data.len(), all.len()) == (count, count + 1),
    );
}

#[test]
fn retention_by_time_deletes_objects_of_a_sleeping_partition() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[SLEEPS]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..20);
    topic.write(20..30, |_| Timestamp::now().0 - 10 * DAY_MS);
    topic.await_offset(LOCAL_START, 30);
    topic.write_recent(30..40);
    topic.await_uploaded();
    for (options, start, objects) in [
        ("30d", 20, 2),
        ("5d", 30, 1),
        ("1 --default local.retention.ms", 40, 0),
    ] {
        brokers.wire(1).await_sleeping("events", 1);
        brokers.run(&format!("topic alter events -c retention.ms={options}"));
        await_objects(&bucket, &topic, objects);
        topic.assert_has(start..40);
        assert_eq!(
            topic.fetch(start - 1).error_code,
            ErrorCode::OffsetOutOfRange
        );
    }
}

#[test]
fn retention_by_size_counts_a_record_in_both_tiers_once() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..30);
    topic.write_recent(30..50);
    topic.await_uploaded();
    brokers.run(&format!(
        "topic alter events -c retention.bytes={}",
        35 * VALUE_BYTES
    ));
    await_objects(&bucket, &topic, 3);
    topic.assert_has(10..50);
}

#[test]
fn delete_records_moves_the_start_within_an_object_and_past_all_of_them() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..30);
    brokers.run("topic delete-records events --before 15 --execute");
    brokers.node(1).kill_and_restart();
    topic.assert_has(15..30);
    assert_eq!(topic.offset(old(3)), 15);
    assert_eq!(topic.fetch(14).error_code, ErrorCode::OffsetOutOfRange);

    bucket.while_down(|| {
        topic.write(30..40, old);
        brokers.run("topic delete-records events --before 35 --execute");
        topic.assert_has(35..40);
    });
    topic.await_offset(LOCAL_START, 40);
    await_objects(&bucket, &topic, 1);
    topic.assert_has(35..40);
}

#[test]
fn abandoned_objects_are_deleted_but_not_unknown_ones_or_those_of_a_later_commit() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[SCRUBS]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..20);
    await_objects(&bucket, &topic, 2);
    let mut kept = bucket.objects(&topic, "");
    let folder = kept[0].parent().unwrap().to_owned();
    for name in ["0000000099-0-0123456789abcdef.data", "notes.txt"] {
        fs::write(folder.join(name), "kept").unwrap();
        kept.push(folder.join(name));
    }
    for ending in ["data", "manifest", "data#1"] {
        fs::write(
            folder.join(format!("0000000001-0-0123456789abcdef.{ending}")),
            "abandoned",
        )
        .unwrap();
    }
    poll(|| bucket.objects(&topic, ""), |it| *it == kept);
    topic.assert_has(0..20);
}

#[test]
fn topics_that_are_deleted_during_an_outage_leave_nothing() {
    let bucket = Bucket::new();
    let mut brokers =
        bucket.start_with_backups(1, &[("KLAMM__REMOTE__DELETE_DELAY_MS", "0"), ONE_POINT]);
    let deleted = [
        brokers.create_tiered("events", ""),
        brokers.create("orders", ""),
    ];
    deleted.iter().for_each(|it| it.write_objects(0..10));
    let folders = deleted.map(|it| {
        bucket.objects(&it, "")[0]
            .ancestors()
            .nth(2)
            .unwrap()
            .to_owned()
    });
    bucket.while_down(|| {
        brokers.run("topic delete events orders");
        brokers.node(1).kill_and_restart();
    });
    poll(|| brokers.refusal_of_tiering(), Option::is_none);
    let namesake = brokers.create_tiered("events", "");
    namesake.write_cold(0..20);
    poll(|| bucket.files(), |_| !folders.iter().any(|it| it.exists()));
    namesake.assert_has(0..20);
    // An empty topic would look like a successful restore.
    brokers.try_run("topic restore orders").expect(1, "orders");
    bucket.verify().expect(0, "intact");
}

#[test]
fn a_timestamp_in_the_future_delays_retention_but_not_local_retention() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    brokers.run("topic alter events -c local.retention.ms=1 -c retention.ms=1");
    topic.write(0..10, |_| Timestamp::now().0 + DAY_MS / 48);
    topic.await_offset(LOCAL_START, 10);
    brokers.await_retention(1);
    topic.assert_has(0..10);
}

#[test]
fn a_value_that_compaction_must_remove_leaves_the_backup_too() {
    let bucket = Bucket::new();
    let brokers =
        bucket.start_with_backups(1, &[("KLAMM__LOG__CLEANER_BACKOFF_MS", "100"), ONE_POINT]);
    let topic = brokers.create(
        "people",
        "-c cleanup.policy=compact -c max.compaction.lag.ms=100 -c segment.ms=1",
    );
    let has = |value: &str| {
        let mut objects = bucket
            .objects(&topic, ".data")
            .into_iter()
            .flat_map(fs::read);
        objects.any(|it| String::from_utf8_lossy(&it).contains(value))
    };
    for value in ["old address", "new address", "last address"] {
        topic.set("ann", Some(value));
        poll(|| has(value), |it| *it);
    }
    poll(
        || ["old address", "last address"].map(has),
        |it| *it == [false, true],
    );
}
