//! Clients see one log, wherever its records are.

use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{ErrorCode, Isolation, Timestamp};
use klamm::protocol::fetch;
use klamm_harness::batches::split;
use klamm_harness::cluster::RACK_AWARE;
use klamm_harness::damage::files_below;
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::requests::only_partition;

use crate::brokers::{SLEEPS, UPLOAD_INTERVAL};
use crate::bucket::Bucket;
use crate::poll;
use crate::topic::*;

#[test]
fn records_offsets_and_times_are_found_in_both_tiers() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    assert_eq!(
        [START, NEWEST, LOCAL_START, LAST_UPLOADED].map(|it| topic.offset(it)),
        [0, -1, 0, -1]
    );
    topic.write_objects(0..10);
    topic.write(10..20, |it| old(if it == 14 { 100 } else { it }));
    topic.write_cold(20..30);
    assert_eq!([NEWEST, old(101)].map(|it| topic.offset(it)), [14, -1]);

    topic.write_recent(30..40);
    topic.await_uploaded();
    brokers.node(1).configure(&[(UPLOAD_INTERVAL, "3600000")]);
    brokers.node(1).kill_and_restart();
    topic.write(40..50, old);

    topic.assert_has(0..50);
    let special = [NEWEST, LOCAL_START, LAST_UPLOADED, FIRST_PENDING];
    assert_eq!(special.map(|it| topic.offset(it)), [30, 30, 39, 40]);
    let times = [0, old(7), old(9) + 1, old(25), old(45), old(101), i64::MAX];
    assert_eq!(times.map(|it| topic.offset(it)), [0, 7, 10, 14, 14, 30, -1]);
    assert_eq!(
        topic
            .wire()
            .offset_at("events", Timestamp(old(25)))
            .timestamp
            .0,
        old(100)
    );
    for from in [9, 10, 15, 29, 30] {
        assert_eq!(offsets(&topic.fetch(from))[0], from / 10 * 10);
    }
    assert_eq!(topic.fetch(51).error_code, ErrorCode::OffsetOutOfRange);
}

#[test]
fn full_segments_do_not_wait_for_the_upload_interval() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[(UPLOAD_INTERVAL, "3600000")]);
    let topic = brokers.create_tiered(
        "events",
        "-c segment.bytes=1MiB -c local.retention.bytes=1MiB",
    );
    topic.write_objects(0..10);
    // A segment for each batch, and several chunks in an object.
    for first in (10..5410).step_by(900) {
        topic.write_recent(first..first + 900);
    }
    topic.await_offset(LOCAL_START, 3610);
    topic.assert_has(0..5410);
}

#[test]
fn aborted_records_stay_hidden_when_their_marker_is_in_another_object() {
    let bucket = Bucket::new();
    let brokers = bucket.start(3, &[RACK_AWARE]);
    let topic = brokers.create_tiered("payments", "--replicas 1,2");
    let [mut first, mut second] = ["first", "second"].map(|it| brokers.producer(it));
    first.write(&["payments"], "aborted");
    second.write(&["payments"], "remote");
    first.end(Abort);
    topic.await_state(|it| (it.uploaded_to.0, it.end.0) == (1, 3));
    brokers
        .try_run("backup status")
        .expect(0, "open transactions in 1 partition, such as payments-0");
    second.end(Commit);
    let raw = RawCluster::of(&brokers);
    raw.await_stable("payments", 0);
    brokers.evict(&topic);
    for (value, outcome) in [("local", Commit), ("aborted", Abort)] {
        first.write(&["payments"], value);
        first.end(outcome);
    }
    assert_eq!(raw.read_stable("payments", 0).values(), ["remote", "local"]);

    let request = fetch::Request {
        isolation_level: Isolation::ReadCommitted.code(),
        ..topic.fetch_request(0)
    };
    let fetch = || only_partition(brokers.wire(2).call::<fetch::Api>(&request));
    // A read from the bucket ends with its object.
    let aborted = poll(fetch, |it| split(&it.records.0).len() == 1)
        .aborted_transactions
        .unwrap();
    assert_eq!(
        Vec::from_iter(aborted.iter().map(|it| (it.producer_id, it.first_offset.0))),
        [(first.identity.id, 0)]
    );
}

#[test]
fn leader_epochs_end_at_the_same_offsets_after_their_records_have_left_the_replica() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    for first in [0, 10] {
        topic.write_cold(first..first + 10);
        brokers.node(1).kill_and_restart();
    }
    topic.write_cold(20..30);
    topic.write_recent(30..40);
    let epochs = [0, 10, 20].map(|it| {
        topic
            .wire()
            .offset_at("events", Timestamp(old(it)))
            .leader_epoch
    });
    assert!(epochs.is_sorted_by(|a, b| a < b), "{epochs:?}");
    assert_eq!(
        topic
            .wire()
            .offset_at("events", Timestamp(START))
            .leader_epoch,
        epochs[0]
    );
    for (epoch, end) in epochs.into_iter().zip([10, 20, 40]) {
        assert_eq!(topic.end_of_epoch(epoch), (epoch, end));
    }
}

#[test]
fn a_follower_reads_from_the_bucket_and_follows_a_deletion() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(3, &[RACK_AWARE]);
    let topic = brokers.create_tiered("events", "--replicas 1,2,3");
    topic.write_cold(0..20);
    topic.write_recent(20..30);
    let local = || files_below(&brokers.nodes()[1].logs_of_partition(0)[0]);
    poll(local, |files| {
        !files
            .iter()
            .any(|it| it.ends_with(format!("{:020}.log", 0)))
    });
    topic.assert_serves(|| brokers.wire(2), 0..30);

    brokers.run("topic delete-records events --before 15 --execute");
    poll(
        || topic.fetch_from(|| brokers.wire(2), 14).error_code,
        |it| *it == ErrorCode::OffsetOutOfRange,
    );
    topic.assert_serves(|| brokers.wire(2), 15..30);
    brokers.node(1).kill();
    topic.write_recent(30..40);
    topic.await_uploaded();
    topic.assert_has(15..40);
}

/// The follower can't know that tiering hasn't just been turned on.
#[test]
fn only_the_leader_of_an_untiered_topic_says_that_a_record_is_deleted() {
    let bucket = Bucket::new();
    let brokers = bucket.start(3, &[RACK_AWARE]);
    let topic = brokers.create("orders", "--replicas 1,2");
    topic.write(0..20, old);
    brokers.run("topic delete-records orders --before 15 --execute");
    let errors = [1, 2].map(|node| {
        let fetch = || {
            brokers
                .wire(node)
                .call::<fetch::Api>(&topic.fetch_request(14))
        };
        poll(|| only_partition(fetch()).error_code, |code| !code.is_ok())
    });
    assert_eq!(
        errors,
        [ErrorCode::OffsetOutOfRange, ErrorCode::OffsetNotAvailable]
    );
}

#[test]
fn a_sleeping_partition_is_read_without_waking_up() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[SLEEPS]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..10);
    brokers.node(1).kill_and_restart();
    topic.write_cold(10..20);
    brokers.wire(1).await_sleeping("events", 1);
    let handled = || {
        let actor = brokers.wire(1).actor("partition_leader", "events-0");
        (actor.state, actor.messages_handled)
    };
    let before = handled();

    topic.assert_has(0..20);
    assert_eq!(
        brokers
            .run("consume events --isolation committed")
            .lines()
            .count(),
        20
    );
    assert_eq!(handled(), before, "Fetch");
    for (time, offset) in [
        (LOCAL_START, 20),
        (LAST_UPLOADED, 19),
        (FIRST_PENDING, 20),
        (NEWEST, 19),
        (old(12), 12),
    ] {
        assert_eq!(
            (topic.offset(time), &handled()),
            (offset, &before),
            "ListOffsets at {time}"
        );
    }
    let epoch = topic
        .wire()
        .offset_at("events", Timestamp(START))
        .leader_epoch;
    assert_eq!(topic.end_of_epoch(epoch), (epoch, 10));
    assert_eq!(handled(), before, "OffsetForLeaderEpoch");

    topic.write_recent(20..30);
    assert_ne!(handled(), before);
}
