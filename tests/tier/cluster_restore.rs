//! `klamm cluster restore`, after all nodes and their disks are lost.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;

use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{OFFSETS_TOPIC, Timestamp};
use klamm::protocol::restore;
use klamm_harness::connect::STRING_CONVERTER;
use klamm_harness::damage::{Backup, Damage};
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::security::create_user;
use klamm_harness::wire::Wire;
use klamm_harness::{Connect, batches, http};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::{ClientConfig, Message};
use serde_json::{Value, json};

use crate::brokers::{Brokers, HOURLY};
use crate::bucket::{Bucket, KEY_FILE, name_of};
use crate::poll;
use crate::topic::*;

const PASSWORD: &str = "correct-horse-battery";

/// Reads and commits as a member of the group that has the topic's name. Returns the offsets.
fn consume_with_librdkafka(brokers: &Brokers, topic: &str, count: usize) -> Vec<i64> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", brokers.kafka_bootstrap())
        .set("group.id", topic)
        .set("auto.offset.reset", "earliest")
        .set("enable.auto.commit", "false")
        .set("fetch.wait.max.ms", "50")
        .set("isolation.level", "read_uncommitted")
        .create()
        .unwrap();
    consumer.subscribe(&[topic]).unwrap();
    let next = || {
        consumer
            .poll(Duration::from_millis(100))
            .map(|it| it.unwrap().offset())
    };
    let offsets = (0..count)
        .flat_map(|_| poll(next, Option::is_some))
        .collect();
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    offsets
}

fn contents(files: &[PathBuf]) -> Vec<Vec<u8>> {
    files.iter().map(|it| fs::read(it).unwrap()).collect()
}

fn records_and_groups_are_restored(nodes_before: usize, nodes_after: usize) {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(nodes_before, &[]);
    let events = original.create_tiered("events", "");
    events.write_cold(0..20);
    events.write_recent(20..30);
    original
        .create("orders", "-p 3 -c max.message.bytes=54321")
        .write(0..30, old);
    original.run("topic delete-records orders -p 0 --before 5 --execute");
    original.create("payments", "");
    original.create_tiered("tiered-payments", "");
    let (mut producer, payments) = (
        original.producer("cashier"),
        ["payments", "tiered-payments"],
    );
    for (value, outcome) in [
        ("first", Commit),
        ("aborted", Abort),
        ("second", Commit),
        ("aborted", Abort),
    ] {
        producer.write(&payments, value);
        producer.end(outcome);
    }
    assert_eq!(consume_with_librdkafka(&original, "events", 3), [0, 1, 2]);
    payments
        .iter()
        .for_each(|it| RawCluster::of(&original).await_decided(it, 0));
    original.run("backup now");
    // An open transaction isn't uploaded, so this group gets ahead of the backup.
    producer.write(&payments, "open");
    assert_eq!(
        consume_with_librdkafka(&original, "payments", 5),
        [0, 2, 4, 6, 8]
    );
    Topic::of(&original, OFFSETS_TOPIC).await_uploaded();
    original.kill_all();
    let objects = bucket.files();
    let before = contents(&objects);

    let mut restored = bucket.start_with_backups(nodes_after, &[]);
    let warns = restored
        .run("cluster restore --latest")
        .contains("orders has fewer replicas");
    assert_eq!(warns, nodes_after < nodes_before);
    restored
        .try_run("topic describe orders -o json")
        .expect(0, "54321");
    let topics =
        [("events", 0), ("orders", 5)].map(|(name, start)| (Topic::of(&restored, name), start));
    assert_eq!(topics[0].0.id, events.id);
    assert_eq!(topics[1].0.wire().topic("orders").partitions.len(), 3);
    for (topic, start) in &topics {
        topic.assert_has(*start..30);
        assert_eq!(topic.offset(old(12)), 12);
        topic.write_recent(30..40);
    }
    let mut successor = restored.producer("cashier");
    assert!(successor.identity.id > producer.identity.id);
    successor.write(&payments, "third");
    successor.end(Commit);
    for topic in payments {
        RawCluster::of(&restored).await_stable(topic, 0);
        assert_eq!(
            restored.run(&format!("consume {topic} -f %o:%v")),
            "0:first\n4:second\n8:third\n",
            "{topic}"
        );
    }
    assert_eq!(consume_with_librdkafka(&restored, "events", 1), [3]);
    assert_eq!(consume_with_librdkafka(&restored, "payments", 1), [8]);

    restored.run("backup now");
    restored.kill_all();
    assert!(
        contents(&objects) == before,
        "the original's objects have changed"
    );
    objects.iter().for_each(|it| fs::remove_file(it).unwrap());
    bucket.verify().expect(0, "intact");
    let nodes = restored.ids();
    restored.restart(&nodes);
    topics
        .iter()
        .for_each(|(topic, start)| topic.assert_has(*start..40));
}

#[test]
fn three_nodes_are_restored_to_one() {
    records_and_groups_are_restored(3, 1);
}

#[test]
fn one_node_is_restored_to_three() {
    records_and_groups_are_restored(1, 3);
}

#[test]
fn deleted_keys_stay_deleted_even_if_the_backup_has_missed_their_tombstones() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[("KLAMM__LOG__CLEANER_BACKOFF_MS", "100")]);
    let eager = "-c cleanup.policy=compact -c delete.retention.ms=0 -c min.cleanable.dirty.ratio=0 -c segment.ms=1";
    let topics = [
        original.create("kept", "-c cleanup.policy=compact"),
        original.create("missed", eager),
    ];
    let set = |topics: &[Topic], key, value| topics.iter().for_each(|it| it.set(key, value));
    let read =
        |brokers: &Brokers, topic| brokers.run(&format!("consume {topic} -o json --until 5"));
    for key in ["unchanged", "updated", "deleted"] {
        set(&topics, key, Some("old"));
    }
    original.run("backup now");
    bucket.while_down(|| {
        set(&topics, "updated", Some("new"));
        set(&topics, "deleted", None);
        let roll_and_read = || {
            set(&topics[1..], "filler", Some(""));
            read(&original, "missed")
        };
        poll(roll_and_read, |it| !it.contains("deleted"));
    });
    original.run("backup now");
    let before = ["kept", "missed"].map(|it| read(&original, it));
    assert_eq!(before.each_ref().map(|it| it.lines().count()), [5, 2]);
    original.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    restored.run("cluster restore");
    assert_eq!(["kept", "missed"].map(|it| read(&restored, it)), before);
}

#[test]
fn settings_and_secrets_are_restored_only_with_the_key() {
    const LISTS: [&str; 4] = ["user list", "acl list", "role list", "quota list"];
    let settings = [
        HOURLY,
        ("KLAMM__LISTENERS__KAFKA__AUTHENTICATION", "scram"),
        ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
        ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
        ("KLAMM__CONNECT__ALLOW_ANONYMOUS", "true"),
    ];
    let (bucket, receiver) = (Bucket::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut original = bucket.start_with_backups(1, &settings);
    create_user(&mut original.wire(1), "alice-the-user", PASSWORD);
    for line in [
        "topic create orders",
        "topic create payments",
        "acl add --user alice-the-user read topic orders",
        "role add auditors alice-the-user",
        "quota set --user alice-the-user --produce 10MiB",
        "config set message.max.bytes=654321",
    ] {
        original.run(line);
    }
    // Connect's workers are recorded with a metadata version, which the new cluster won't reach.
    for _ in 0..50 {
        original.wire(1).create_topic("temporary", 1, &[]);
        original.wire(1).delete_topic("temporary");
    }
    original.node(1).kill_and_restart();
    let sink = json!({
        "name": "sink",
        "connector.class": "io.confluent.connect.http.HttpSinkConnector",
        "topics": "orders",
        "http.api.url": format!("http://{}/", receiver.local_addr().unwrap()),
        "auth.type": "BASIC",
        "connection.user": "shop",
        "connection.password": PASSWORD,
        "value.converter": STRING_CONVERTER,
    });
    Connect::of_cluster(&original).start("sink", &sink);
    let schema_id = http::register_schema(original.node(1).http, "orders-value", r#""string""#);
    let describe = |brokers: &Brokers| {
        let get = |path| Connect::of_cluster(brokers).ok("GET", path, &Value::Null);
        (
            LISTS.map(|it| brokers.run(it)),
            [
                "/subjects/orders-value/versions/1",
                "/connectors/sink/config",
            ]
            .map(get),
        )
    };
    let before = describe(&original);
    original.run("backup now");
    original.kill_all();
    let everything = String::from_utf8_lossy(&contents(&bucket.files()).concat()).into_owned();
    assert_eq!(
        ["orders-value", PASSWORD, "alice-the-user"].map(|it| everything.contains(it)),
        [true, false, false]
    );

    let other = Bucket::new();
    let mut restored = bucket.start(1, &[&settings[..], &[(KEY_FILE, &other.key_file)]].concat());
    restored.try_run("cluster restore").expect(1, "key");
    assert!(!restored.run("topic list").contains("orders"));
    restored.node(1).configure(&[(KEY_FILE, &bucket.key_file)]);
    restored.node(1).kill_and_restart();
    restored.run("cluster restore");
    assert_eq!(describe(&restored), before);
    restored.try_run("config show -o json").expect(0, "654321");
    assert!(
        http::register_schema(restored.node(1).http, "payments-value", r#""long""#) > schema_id
    );
    let mut alice = Wire::kafka(restored.node(1).kafka.parse().unwrap()).unwrap();
    alice.log_in("alice-the-user", PASSWORD);
    assert_eq!(
        ["orders", "payments"].map(|it| alice.topic(it).error_code.is_ok()),
        [true, false]
    );

    let connect = Connect::of_cluster(&restored);
    let status = poll(
        || connect.status("sink"),
        |it| it["connector"]["state"] != "UNASSIGNED",
    );
    assert_eq!(status["connector"]["state"], "STOPPED");
    connect.act("sink", "resume");
    connect.await_tasks("sink", "RUNNING");
}

#[test]
fn a_restore_needs_an_empty_cluster_and_continues_after_a_crash() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[]);
    original.create_tiered("events", "").write_cold(0..30);
    let orders = original.create("orders", "");
    orders.write_objects(0..30);
    original.run("consume orders --group shop --from beginning --max 25");
    original.run("backup now");
    original.kill_all();

    let mut restored = bucket.start_with_backups(1, &[]);
    restored.create("own", "");
    restored.try_run("cluster restore").expect(1, "isn't empty");
    restored.run("topic delete own");
    // The download stops at this object, and the first request doesn't get to the groups.
    let object = &bucket.objects(&orders, ".data")[1];
    let intact = Backup::of(object);
    Damage::FlippedBit.apply(object, 5000).unwrap();
    let request = restore::Request {
        until: Timestamp::NONE,
        ..Default::default()
    };
    assert_eq!(
        restored
            .wire(1)
            .call::<restore::Api>(&request)
            .remaining_topics,
        1
    );
    restored.await_problem(name_of(object));
    restored.node(1).kill_and_restart();
    restored.await_problem(name_of(object));
    let early = restored
        .wire(1)
        .produce("orders", 0, 1, batches::batch(&["too early"]));
    assert!(early.error_code.is_retriable(), "{early:?}");

    intact.restore();
    restored.run("cluster restore");
    for name in ["events", "orders"] {
        Topic::of(&restored, name).assert_has(0..30);
    }
    restored
        .try_run("consume orders --group shop --max 1")
        .expect(0, &value(25));
}

#[test]
fn a_topic_keeps_the_retention_that_it_inherited_from_the_original_brokers() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(1, &[("KLAMM__LOG__RETENTION_MS", "-1")]);
    original.run("topic create orders");
    Topic::of(&original, "orders").write(0..10, old);
    original.run("backup now");
    original.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    restored.run("cluster restore");
    restored.await_retention(1);
    Topic::of(&restored, "orders").assert_has(0..10);
}

#[test]
fn repeating_a_restore_does_not_pretend_to_keep_expired_records() {
    let bucket = Bucket::new();
    let mut original = bucket.start_with_backups(
        1,
        &[("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "86400000")],
    );
    original.run("topic create orders -c retention.ms=1d");
    Topic::of(&original, "orders").write(0..10, old);
    original.run("backup now");
    original.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    (restored.try_run("cluster restore")).expect(1, "add --keep-expired or --drop-expired");
    let first = restored.run("cluster restore --drop-expired");
    restored
        .try_run("cluster restore --keep-expired")
        .expect(1, "orders was restored without");
    restored.run("topic delete orders");
    let advice = first
        .split('`')
        .find_map(|it| it.strip_prefix("klamm topic restore"))
        .expect(&first);
    restored.run(&format!("topic restore {advice}"));
    restored.await_retention(1);
    Topic::of(&restored, "orders").assert_has(0..10);
}
