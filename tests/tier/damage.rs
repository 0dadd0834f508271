//! Missing and damaged objects are errors. No reader skips them, and operators get their names.

use klamm::model::{BrokerId, ErrorCode, Timestamp};
use klamm_harness::damage::{Backup, Damage};

use crate::brokers::{ONE_POINT, SCRUBS};
use crate::bucket::{Bucket, name_of};
use crate::topic::*;
use crate::{PROBLEMS, poll};

#[test]
fn reads_fail_until_the_object_is_repaired() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[ONE_POINT]);
    let cases = [
        ("missing", ".data", Damage::MissingFile),
        ("flipped", ".data", Damage::FlippedBit),
        ("truncated", ".data", Damage::LostTail),
        ("missing-manifest", ".manifest", Damage::MissingFile),
        ("flipped-manifest", ".manifest", Damage::FlippedBit),
    ];
    let cases = cases.map(|(name, kind, damage)| {
        let topic = brokers.create_tiered(name, "");
        topic.write_cold(0..20);
        topic.write_recent(20..30);
        (topic, kind, damage)
    });
    brokers.run("backup now");
    for (topic, ..) in &cases {
        poll(|| bucket.objects(topic, ".manifest"), |it| it.len() == 1);
    }
    brokers.node(1).stop();
    bucket.verify().expect(0, "intact");
    let damaged = cases.map(|(topic, kind, damage)| {
        let object = bucket.objects(&topic, kind).remove(0);
        let intact = Backup::of(&object);
        damage
            .apply(&object, object.metadata().unwrap().len() / 2)
            .unwrap();
        (topic, object, intact)
    });
    let verified = bucket.verify();
    brokers.node(1).restart();
    for (topic, object, intact) in damaged {
        verified.expect(PROBLEMS, name_of(&object));
        let data = topic.fetch(0);
        assert_eq!(
            (data.error_code, offsets(&data)),
            (ErrorCode::KafkaStorageError, vec![]),
            "{}",
            topic.name
        );
        let found = topic.wire().offset_at(topic.name, Timestamp(old(5)));
        assert_eq!(
            found.error_code,
            ErrorCode::KafkaStorageError,
            "{}",
            topic.name
        );
        brokers
            .try_run("backup status")
            .expect(PROBLEMS, name_of(&object));
        assert_eq!(offsets(&topic.fetch(20)), Vec::from_iter(20..30));
        intact.restore();
        poll(|| topic.fetch(0).error_code, |it| it.is_ok());
        topic.assert_has(0..30);
    }
    assert_eq!(brokers.quarantined(BrokerId(1)), 0);
}

#[test]
fn the_scrub_reports_a_lost_object_and_replaces_it_if_it_was_a_backup() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[SCRUBS, ONE_POINT]);
    let (tiered, plain) = (
        brokers.create_tiered("events", ""),
        brokers.create("orders", ""),
    );
    tiered.write_cold(0..20);
    plain.write_objects(0..20);
    let [lost, replaced] = [&tiered, &plain].map(|it| bucket.objects(it, ".data"));
    for object in [&lost[0], &replaced[0]] {
        std::fs::remove_file(object).unwrap();
    }
    brokers.await_problem(name_of(&lost[0]));
    brokers
        .try_run("topic restore events --as copy")
        .expect(1, name_of(&lost[0]));

    brokers.run("topic delete-records events --before 10 --execute");
    tiered.assert_has(10..20);
    poll(|| bucket.files(), |it| !it.contains(&replaced[1]));
    plain.await_uploaded();
    brokers.await_no_problem();
    brokers.run("topic restore orders --as copy");
    Topic::of(&brokers, "copy").assert_has(0..20);
}

#[test]
fn a_tier_gets_its_lost_objects_back_from_the_leaders_log() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[SCRUBS, ONE_POINT]);
    let cases = [
        ("missing", ".data", Damage::MissingFile),
        ("truncated", ".data", Damage::LostTail),
        ("missing-manifest", ".manifest", Damage::MissingFile),
        ("flipped-manifest", ".manifest", Damage::FlippedBit),
    ];
    let cases = cases.map(|(name, kind, damage)| {
        let topic = brokers.create_tiered(name, "");
        for first in [0, 10, 20] {
            topic.write_recent(first..first + 10);
            topic.await_uploaded();
        }
        poll(
            || bucket.objects(&topic, ".manifest"),
            |names| names.len() == 1,
        );
        (topic, kind, damage)
    });
    // The leader forgets the manifests.
    brokers.node(1).stop();
    let damaged = cases.map(|(topic, kind, damage)| {
        let (objects, manifests) = (
            bucket.objects(&topic, kind),
            bucket.objects(&topic, ".manifest"),
        );
        let object = &objects[objects.len() / 2];
        damage
            .apply(object, object.metadata().unwrap().len() / 2)
            .unwrap();
        (topic, manifests)
    });
    brokers.node(1).restart();
    for (topic, earlier) in damaged {
        poll(
            || bucket.objects(&topic, ".manifest"),
            |names| names.len() == 1 && *names != earlier,
        );
        brokers.evict(&topic);
        topic.assert_has(0..30);
    }
    brokers.await_no_problem();
    brokers.run("backup now");
    bucket.verify().expect(0, "intact");
}

#[test]
fn the_local_part_of_a_lost_object_is_saved_and_the_rest_is_reported() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[SCRUBS]);
    let topic = brokers.create_tiered("events", "");
    // So that one object gets the records of two segments.
    bucket.while_down(|| {
        topic.write(0..10, old);
        topic.write_recent(10..20);
    });
    topic.await_offset(LOCAL_START, 10);
    topic.await_uploaded();
    let [lost] = bucket.objects(&topic, ".data").try_into().unwrap();
    let intact = Backup::of(&lost);
    std::fs::remove_file(&lost).unwrap();
    poll(|| bucket.objects(&topic, ".data"), |names| names.len() == 1);

    brokers.evict(&topic);
    assert_eq!(offsets(&topic.fetch(10)), Vec::from_iter(10..20));
    brokers.await_problem(name_of(&lost));
    assert_eq!(topic.fetch(0).error_code, ErrorCode::KafkaStorageError);
    intact.restore();
    poll(|| topic.fetch(0).error_code, |code| code.is_ok());
    topic.assert_has(0..20);
}
