//! The topic configs of tiered storage.

use klamm::model::{ErrorCode, Timestamp};
use klamm_harness::Setup;

use crate::brokers::{Brokers, ONE_POINT};
use crate::bucket::Bucket;
use crate::poll;
use crate::topic::*;

const TIERED: (&str, &str) = ("remote.storage.enable", "true");

/// By the time another topic has uploaded twice and deleted its records, all topics have had their turn.
fn await_a_round(brokers: &Brokers) {
    brokers.create_tiered("witness", "").write_cold(0..20);
}

#[test]
fn a_broker_without_a_bucket_refuses_tiered_topics() {
    let setup = Setup::new();
    let broker = setup.start();
    let result = broker
        .connect_kafka()
        .try_create_topic("events", 1, &[TIERED]);
    assert_eq!(result.error_code, ErrorCode::InvalidConfig);
    assert!(result.error_message.unwrap().contains("remote.url"));
}

#[test]
fn contradictory_configs_are_refused_for_new_and_existing_topics() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[]);
    brokers.wire(1).create_topic("events", 1, &[TIERED]);
    for (configs, reason) in [
        ("cleanup.policy=compact", "compacted"),
        ("cleanup.policy=compact,delete", "compacted"),
        (
            "retention.ms=1000 local.retention.ms=1001",
            "must not exceed retention.ms",
        ),
        ("local.retention.ms=-1", "must not exceed retention.ms"),
        (
            "retention.bytes=1000 local.retention.bytes=1001",
            "must not exceed retention.bytes",
        ),
        ("local.retention.ms=-3", "local.retention.ms"),
        (
            "local.retention.ms=1000 remote.copy.lag.ms=1001",
            "must not exceed local.retention.ms",
        ),
        (
            "local.retention.bytes=1000 remote.copy.lag.bytes=1001",
            "must not exceed local.retention.bytes",
        ),
        (
            "local.retention.ms=1000 remote.log.copy.disable=true",
            "must be -2",
        ),
    ] {
        let pairs = Vec::from_iter(
            configs
                .split(' ')
                .map(|it| it.split_once('=').unwrap())
                .chain([TIERED]),
        );
        assert_eq!(
            brokers
                .wire(1)
                .try_create_topic("new", 1, &pairs)
                .error_code,
            ErrorCode::InvalidConfig,
            "{configs}"
        );
        brokers
            .try_run(&format!(
                "topic alter events -c {}",
                configs.replace(' ', " -c ")
            ))
            .expect(1, reason);
    }
    for off in [
        "-c remote.storage.enable=false",
        "--default remote.storage.enable",
    ] {
        brokers
            .try_run(&format!("topic alter events {off}"))
            .expect(1, "remote.log.delete.on.disable");
    }
}

#[test]
fn a_segment_waits_for_the_copy_lag_in_time_or_in_bytes() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[]);
    let lag = format!(
        "-c segment.ms=1000 -c remote.copy.lag.ms=1h -c remote.copy.lag.bytes={}",
        15 * VALUE_BYTES
    );
    let topic = brokers.create_tiered("events", &lag);
    topic.write_cold(0..10);
    topic.write(10..20, |_| Timestamp::now().0 - 60_000);
    topic.write_recent(20..30);
    await_a_round(&brokers);
    assert_eq!(topic.offset(FIRST_PENDING), 10);
    topic.write_recent(30..40);
    topic.await_offset(FIRST_PENDING, 20);
    brokers.run("topic alter events -c remote.copy.lag.ms=0");
    topic.await_offset(FIRST_PENDING, 40);
    topic.assert_has(0..40);
}

#[test]
fn with_copying_disabled_the_bucket_stays_readable_and_gets_nothing_new() {
    let bucket = Bucket::new();
    let brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..10);
    brokers.run("topic alter events -c remote.log.copy.disable=true --default local.retention.ms");
    topic.write(10..20, old);
    topic.write_recent(20..30);
    await_a_round(&brokers);
    assert_eq!(
        [LOCAL_START, FIRST_PENDING].map(|it| topic.offset(it)),
        [10, 10]
    );
    topic.assert_has(0..30);
    brokers.run("topic alter events -c remote.log.copy.disable=false -c local.retention.ms=1d");
    topic.await_offset(LOCAL_START, 20);
    topic.assert_has(0..30);
}

#[test]
fn turning_tiering_off_deletes_the_remote_records_for_good() {
    for start in [Bucket::start, Bucket::start_with_backups] {
        let bucket = Bucket::new();
        let brokers = start(&bucket, 1, &[ONE_POINT]);
        let topic = brokers.create_tiered("events", "");
        topic.write_cold(0..10);
        let object = bucket.objects(&topic, ".data").remove(0);
        topic.write_recent(10..20);
        topic.await_uploaded();
        brokers.run(
            "topic alter events -c remote.storage.enable=false -c \
             remote.log.delete.on.disable=true",
        );
        topic.assert_has(10..20);
        assert_eq!(topic.offset(LAST_UPLOADED), -1);
        poll(|| bucket.files(), |it| !it.contains(&object));

        topic.write_recent(20..30);
        brokers.run("topic alter events -c remote.storage.enable=true");
        brokers.evict(&topic);
        topic.assert_has(10..30);
        assert_eq!(topic.fetch(0).error_code, ErrorCode::OffsetOutOfRange);
    }
}
