//! The actor that works in the bucket fails or hangs.

use klamm_harness::eventually;

use crate::brokers::Brokers;
use crate::bucket::Bucket;
use crate::topic::*;

const ARCHIVER: &str = "archiver";

/// Waits until another archiver has taken its place.
fn kill_archiver(brokers: &Brokers, fault: &str) {
    let mut wire = brokers.wire(1);
    let restarts = wire.actor(ARCHIVER, ARCHIVER).restarts;
    assert!(wire.inject(ARCHIVER, ARCHIVER, fault, 0).is_ok());
    eventually("another archiver runs", || {
        let archiver = wire.actor(ARCHIVER, ARCHIVER);
        archiver.restarts > restarts && archiver.state == "running"
    });
}

#[test]
fn uploads_continue_after_the_archiver_has_failed() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[]);
    let topic = brokers.create_tiered("events", "");
    for (first, fault) in [(0, "panic"), (10, "stop")] {
        topic.write(first..first + 10, old);
        kill_archiver(&brokers, fault);
    }
    brokers.run("backup now");
    brokers.evict(&topic);
    topic.assert_has(0..20);
    bucket.verify().expect(0, "The backup is intact");
}

#[test]
fn the_status_answers_while_the_archiver_hangs() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[]);
    let topic = brokers.create("orders", "");
    topic.write(0..10, old);
    brokers.run("backup now");
    let mut wire = brokers.wire(1);
    assert!(wire.inject(ARCHIVER, ARCHIVER, "stall", i32::MAX).is_ok());
    topic.write(10..20, old);
    let status = brokers.run("backup status");
    assert!(status.contains("would lose up to 10 records"), "{status}");

    wire.kill_service(ARCHIVER);
    brokers.run("backup now");
    let status = brokers.run("backup status");
    assert!(status.contains("would lose no records"), "{status}");
}

#[test]
fn a_problem_outlasts_the_archiver_that_found_it_until_it_is_solved() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..10);
    let object = bucket.objects(&topic, ".data").remove(0);
    let contents = std::fs::read(&object).unwrap();
    std::fs::remove_file(&object).unwrap();
    // Only an upload leads to a check of the objects within this test.
    topic.write_cold(10..20);
    brokers.await_problem("is missing from the bucket");

    kill_archiver(&brokers, "panic");
    brokers.await_problem("is missing from the bucket");
    std::fs::write(&object, contents).unwrap();
    brokers.await_no_problem();
}
