//! Restore points: what is in one, what delays one, and how long one is kept.

use std::fs;
use std::process::Command;

use klamm::model::Outcome::Commit;
use klamm::model::Timestamp;
use klamm::protocol::{restore_backup, start_backup};
use klamm_harness::raw_cluster::RawCluster;

use crate::brokers::{Brokers, HOURLY, ONE_POINT};
use crate::bucket::{Bucket, KEY_FILE, name_of};
use crate::poll;
use crate::topic::*;

/// Begins a point, and waits until it is delayed for this reason.
fn delay_point(brokers: &Brokers, reason: &str) {
    let delayed = format!("The next restore point is delayed: {reason}");
    let request = start_backup::Request {};
    brokers.wire(1).call::<start_backup::Api>(&request);
    poll(
        || brokers.try_run("backup status").text,
        |text| text.lines().any(|line| line.starts_with(&delayed)),
    );
}

fn now() -> String {
    let date = Command::new("date").args(["-u", "+%FT%T.%3NZ"]).output();
    String::from_utf8(date.unwrap().stdout).unwrap()
}

#[test]
fn a_transaction_that_commits_after_the_cut_is_missing_everywhere_with_its_offsets() {
    const PAYMENTS: [&str; 2] = ["payments", "tiered-payments"];
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[HOURLY]);
    original.create(PAYMENTS[0], "");
    original.create_tiered(PAYMENTS[1], "");
    let orders = original.create("orders", "");
    orders.write_recent(0..10);
    original.run("consume orders --group cashier --from beginning --max 1");
    let [mut slow, mut quick] = ["slow", "quick"].map(|id| original.producer(id));
    original.run("backup now");
    slow.write(&PAYMENTS, "late");
    slow.send_offset("cashier", "orders", 7);
    quick.write(&PAYMENTS, "early");
    quick.end(Commit);
    orders.write_recent(10..20);
    delay_point(&original, "");
    poll(
        || original.run("backup status"),
        |text| text.contains("has an open transaction."),
    );
    let during = now();
    // The other partitions don't wait.
    orders.await_uploaded();
    slow.end(Commit);
    original.run("backup now");
    original.kill_all();

    let mut restored = bucket.start_with_backups(1, &[]);
    restored.run(&format!("cluster restore --at {during}"));
    let assert_restored = |brokers: &Brokers| {
        for topic in PAYMENTS {
            assert_eq!(
                brokers.run(&format!("consume {topic}")),
                "early\n",
                "{topic}"
            );
        }
        Topic::of(brokers, "orders").assert_has(0..20);
    };
    assert_restored(&restored);
    let next = restored.run("consume orders --group cashier --max 1 -f %o");
    assert_eq!(next, "1\n");

    // The tier's objects still have the records, so the next backup must know that they don't count.
    let point = restored.back_up();
    restored.kill_all();
    let again = bucket.start_with_backups(1, &[]);
    again.run(&format!("cluster restore --cluster {}", point.cluster));
    assert_restored(&again);
}

#[test]
fn compaction_after_the_cut_takes_no_key_from_the_point() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY, ("KLAMM__LOG__CLEANER_BACKOFF_MS", "50")]);
    let eager = "-c cleanup.policy=compact -c min.cleanable.dirty.ratio=0 -c segment.ms=1";
    let people = brokers.create("people", eager);
    people.set("bob", Some("first"));
    brokers.run("backup now");
    let mut producer = brokers.producer("blocker");
    producer.write(&["people"], "late");
    people.set("ann", Some("old"));
    delay_point(&brokers, "people-0 has an open transaction");
    let during = now();
    // The cleaner gets its chance before the upload does.
    let stalled = brokers
        .wire(1)
        .inject("archiver", "archiver", "stall", 1500);
    assert!(stalled.is_ok());
    producer.end(Commit);
    let replace = || {
        people.set("ann", Some("new"));
        brokers.run("consume people")
    };
    poll(replace, |text| !text.contains("old"));
    brokers.run("backup now");

    brokers.run(&format!("topic restore people --as earlier --at {during}"));
    assert_eq!(brokers.run("consume earlier"), "first\nold\n");
}

#[test]
fn an_offline_partition_delays_the_point_and_the_others_can_still_be_restored() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[]);
    let node = original.join().0;
    poll(|| original.refusal_of_tiering(), Option::is_none);
    original.create("stranded", &format!("--replicas {node}"));
    let orders = original.create("orders", "--replicas 1");
    orders.write_recent(0..10);
    let cluster = original.back_up().cluster;
    original.node(node).stop();
    delay_point(&original, "stranded-0 has no leader");
    orders.write_objects(10..20);
    (original.try_run("backup status")).expect(3, "would lose up to 10 records");
    original.kill_all();

    for (option, end) in [("", 10), ("--latest", 20)] {
        let restored = bucket.start_with_backups(1, &[]);
        let text = restored.run(&format!("cluster restore --cluster {cluster} {option}"));
        assert_eq!(
            text.contains("isn't consistent"),
            option == "--latest",
            "{text}"
        );
        Topic::of(&restored, "orders").assert_has(0..end);
    }
}

#[test]
fn a_new_topic_and_its_records_get_a_point_long_before_the_interval() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[HOURLY]);
    original.run("backup now");
    original.create("orders", "");
    poll(
        || original.run("backup status"),
        |text| text.contains("It has all current topics"),
    );
    original.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    restored.run("cluster restore");
    assert!(restored.run("topic list").contains("orders"));
}

#[test]
fn an_interrupted_restore_continues_with_the_point_that_it_began_with() {
    let bucket = Bucket::new();
    let original = bucket.start_with_backups(1, &[HOURLY]);
    let orders = original.create("orders", "");
    orders.write_recent(0..10);
    original.run("consume orders --group shop --from beginning --max 3");
    let first = original.back_up();

    let restored = bucket.start_with_backups(1, &[]);
    let request = restore_backup::Request {
        at: Timestamp::NONE,
        until: Timestamp::NONE,
        ..Default::default()
    };
    let begun = restored.wire(1).call::<restore_backup::Api>(&request);
    assert_eq!(begun.remaining_topics, 1, "{begun:?}");
    original.run("consume orders --group shop --max 3");
    let second = original.back_up();
    (restored.try_run(&format!("cluster restore --at {}", second.time))).expect(1, &first.time);
    restored.try_run("cluster restore").expect(0, &first.time);
    assert_eq!(
        restored.run("consume orders --group shop --max 1 -f %o"),
        "3\n"
    );
}

#[test]
fn a_lost_point_is_never_replaced_by_an_earlier_one_unasked() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[]);
    let orders = original.create("orders", "");
    orders.write_recent(0..10);
    let first = original.back_up();
    orders.write_recent(10..20);
    original.run("backup now");
    original.kill_all();
    fs::write(bucket.files_ending(".point").pop().unwrap(), "damaged").unwrap();

    let restored = bucket.start_with_backups(1, &[]);
    restored
        .try_run("cluster restore")
        .expect(1, "choose an earlier one with --at");
    (restored.try_run("cluster restore --at 2020-01-01T00:00:00Z")).expect(1, "restore point");
    restored.run(&format!("cluster restore --at {}", first.time));
    Topic::of(&restored, "orders").assert_has(0..10);
}

#[test]
fn expired_points_take_only_their_own_objects_with_them() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[ONE_POINT]);
    let orders = brokers.create("orders", "");
    orders.write_objects(0..30);
    brokers.run("topic delete-records orders --before 20 --execute");
    let counts = || {
        [
            bucket.files_ending(".point").len(),
            bucket.objects(&orders, "").len(),
        ]
    };
    poll(counts, |counts| *counts == [1, 2]);
    brokers.run(&format!("topic restore orders --as copy --at {}", now()));
    Topic::of(&brokers, "copy").assert_has(20..30);
}

#[test]
fn a_look_at_the_groups_of_a_new_cluster_does_not_prevent_its_restore() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[]);
    original.create("orders", "").write_recent(0..10);
    original.run("consume orders --group shop --from beginning --max 3");
    original.run("backup now");
    original.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    restored.try_run("group describe shop");
    RawCluster::of(&restored).await_stable("__consumer_offsets", 0);
    restored.run("cluster restore");
    assert_eq!(
        restored.run("consume orders --group shop --max 1 -f %o"),
        "3\n"
    );
}

#[test]
fn a_restore_is_repeated_only_with_the_options_that_it_had() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[]);
    original.create("orders", "").write(0..10, old);
    original.run("backup now");
    original.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    let first = "cluster restore --until 2019-01-01T00:00:00Z";
    restored
        .try_run(first)
        .expect(0, "all its records are after --until");
    restored.run(first);
    for options in [
        "",
        "--latest",
        "--until 2021-01-01T00:00:00Z",
        "--include-removed",
    ] {
        let repeated = restored.try_run(&format!("cluster restore {options}"));
        repeated.expect(1, "was restored with --cluster");
    }
}

#[test]
fn a_backup_ends_only_when_the_loss_of_its_point_would_be_noticed() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[HOURLY]);
    brokers.create("orders", "");
    brokers.run("backup now");
    let mut producer = brokers.producer("slow");
    brokers.run("backup now");
    producer.write(&["orders"], "late");
    std::thread::scope(|scope| {
        scope.spawn(|| brokers.run("backup now"));
        poll(
            || brokers.run("backup status"),
            |text| text.contains("has an open transaction."),
        );
        producer.end(Commit);
    });
    brokers.kill_all();
    let point = bucket.files_ending(".point").pop().unwrap();
    fs::remove_file(&point).unwrap();
    bucket.verify().expect(3, name_of(&point));
}

#[test]
fn attempts_that_keep_failing_do_not_stop_retention() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[]);
    let node = brokers.join().0;
    poll(|| brokers.refusal_of_tiering(), Option::is_none);
    brokers.create("elsewhere", &format!("--replicas {node}"));
    let events = brokers.create_tiered("events", "--replicas 1");
    brokers.node(node).unset(KEY_FILE);
    brokers.node(node).kill_and_restart();
    delay_point(
        &brokers,
        &format!("broker {node}: it has no remote.backup_key_file"),
    );
    events.write_cold(0..10);
    brokers.run("topic alter events -c retention.ms=1d");
    events.await_offset(START, 10);
}

#[test]
fn a_point_with_records_whose_uploads_are_turned_off_is_not_called_intact() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[]);
    let options = "-c remote.storage.enable=true -c remote.log.copy.disable=true";
    brokers.create("events", options).write_recent(0..10);
    poll(
        || bucket.verify().text,
        |text| text.contains("offsets 0 to 9"),
    );
    (brokers.try_run(&format!("topic restore events --as copy --at {}", now())))
        .expect(1, "lacks offsets 0 to 9");
}
