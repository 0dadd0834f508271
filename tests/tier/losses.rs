//! The bucket has lost something: no command hides that, `backup now` repairs it, and a restore can do without it.

use std::fs;
use std::path::Path;

use klamm::model::Outcome::Commit;
use klamm_harness::damage::{Backup, Damage};

use crate::brokers::HOURLY;
use crate::bucket::{Bucket, name_of};
use crate::topic::*;
use crate::{PROBLEMS, poll};

const NO_SCRUBS: (&str, &str) = ("KLAMM__REMOTE__GARBAGE_DELAY_MS", "600000");

fn harm(object: &Path, damage: Damage) {
    let middle = object.metadata().unwrap().len() / 2;
    damage.apply(object, middle).unwrap();
}

#[test]
fn the_status_notices_what_verify_finds_and_the_next_backup_repairs_it() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[HOURLY, NO_SCRUBS]);
    let topics = [
        original.create_tiered("events", ""),
        original.create("orders", ""),
    ];
    topics.iter().for_each(|topic| topic.write_recent(0..10));
    original.run("backup now");
    for damage in [Damage::MissingFile, Damage::LostTail, Damage::FlippedBit] {
        let [events, orders] = &topics;
        let kinds = [(None, ".metadata"), (None, ".point")].into_iter();
        let in_topics = [(events, ".data"), (orders, ".data"), (orders, ".manifest")];
        for (topic, ending) in kinds.chain(in_topics.map(|(topic, ending)| (Some(topic), ending))) {
            let mut objects = match topic {
                Some(topic) => bucket.objects(topic, ending),
                None => bucket.files_ending(ending),
            };
            let object = objects.pop().unwrap();
            harm(&object, damage);
            if matches!(damage, Damage::FlippedBit) {
                bucket.verify().expect(PROBLEMS, name_of(&object));
            }
            original
                .try_run("backup status")
                .expect(PROBLEMS, name_of(&object));
            original.run("backup now");
            bucket.verify().expect(0, "intact");
            original.run("backup status");
        }
    }
    original.kill_all();
    let restored = bucket.start_with_backups(1, &[]);
    restored.run("cluster restore");
    for name in ["events", "orders"] {
        Topic::of(&restored, name).assert_has(0..10);
    }
}

#[test]
fn a_backup_replaces_deleted_metadata_without_being_told() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY]);
    brokers.create("orders", "").write_recent(0..10);
    brokers.run("backup now");
    for ending in [".metadata", ".point"] {
        (bucket.files_ending(ending).iter()).for_each(|file| fs::remove_file(file).unwrap());
    }
    brokers.run("backup now");
    bucket.verify().expect(0, "intact");
}

#[test]
fn a_backup_fails_while_a_record_has_no_intact_copy() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[NO_SCRUBS]);
    let events = brokers.create_tiered("events", "");
    events.write_cold(0..10);
    brokers.run("backup now");
    let object = bucket.objects(&events, ".data").remove(0);
    let intact = Backup::of(&object);
    harm(&object, Damage::FlippedBit);
    bucket.verify().expect(PROBLEMS, name_of(&object));
    brokers
        .try_run("backup now")
        .expect(PROBLEMS, name_of(&object));

    intact.restore();
    bucket.verify().expect(0, "intact");
    brokers.run("backup now");
}

#[test]
fn a_partial_restore_has_all_other_records_and_names_each_gap() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[]);
    let topics = [
        original.create_tiered("events", ""),
        original.create("orders", ""),
    ];
    topics.iter().for_each(|topic| topic.write_objects(0..50));
    original.run("backup now");
    original.kill_all();
    for topic in &topics {
        let objects = bucket.objects(topic, ".data");
        harm(&objects[1], Damage::MissingFile);
        harm(&objects[3], Damage::FlippedBit);
    }

    let restored = bucket.start_with_backups(1, &[]);
    let refused = restored.try_run("cluster restore");
    refused.expect(1, "orders-0 lacks offsets 10 to 19");
    refused.expect(1, "events-0 lacks offsets 30 to 39");
    assert!(!restored.run("topic list").contains("orders"));
    let text = restored.run("cluster restore --partial");
    let intact = (0..10).chain(20..30).chain(40..60);
    let expected = String::from_iter(intact.map(|offset| format!("{offset}\n")));
    for name in ["events", "orders"] {
        for offsets in ["10 to 19", "30 to 39"] {
            assert!(
                text.contains(&format!("{name}-0 lacks offsets {offsets}")),
                "{text}"
            );
        }
        Topic::of(&restored, name).write_recent(50..60);
        assert_eq!(restored.run(&format!("consume {name} -f %o")), expected);
    }
    restored
        .try_run("cluster restore")
        .expect(1, "was restored with --partial");
    restored
        .try_run("cluster restore --partial")
        .expect(0, "with 4 gaps");
    let cluster = restored.back_up().cluster;
    restored.run(&format!(
        "topic restore events --as again --cluster {cluster}"
    ));
    assert_eq!(restored.run("consume again -f %o"), expected);
}

#[test]
fn a_download_that_meets_a_flipped_bit_ends_the_restore_with_the_objects_name() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[]);
    let orders = brokers.create("orders", "");
    orders.write_objects(0..20);
    brokers.run("topic delete orders");
    let object = bucket.objects(&orders, ".data").remove(1);
    harm(&object, Damage::FlippedBit);
    let failed = brokers.try_run("topic restore orders");
    failed.expect(1, name_of(&object));
    failed.expect(1, "--partial");
}

#[test]
fn the_status_fails_from_the_repair_of_a_points_object_until_the_next_point() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[HOURLY]);
    let orders = brokers.create("orders", "");
    brokers.create("payments", "");
    orders.write_recent(0..10);
    let mut producer = brokers.producer("slow");
    brokers.run("backup now");
    // It delays the next point.
    producer.write(&["payments"], "late");
    let object = bucket.objects(&orders, ".data").remove(0);
    harm(&object, Damage::MissingFile);
    brokers.await_problem(name_of(&object));
    let status = poll(
        || brokers.try_run("backup status"),
        |status| !status.text.contains(name_of(&object)),
    );
    status.expect(PROBLEMS, "the latest may be damaged");
    bucket.verify().expect(PROBLEMS, name_of(&object));

    producer.end(Commit);
    brokers.await_no_problem();
    bucket.verify().expect(0, "intact");
}
