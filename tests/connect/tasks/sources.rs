//! Each record of a source arrives exactly once.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use klamm::client::{
    NewTopic, ProducerConfig, ProducerRecord, Resource, Transaction, TransactionError,
};
use klamm::model::BrokerId;
use klamm_harness::connect::append;
use klamm_harness::eventually;
use serde_json::{Value, json};

use super::{Site, numbers, text_of};

#[test]
fn no_line_is_lost_or_doubled_when_the_node_is_killed_in_the_middle_of_a_stream() {
    let mut site = Site::start();
    site.connect
        .start("c", &site.source("t", json!({ "batch.size": 7 })));
    let (file, is_done) = (site.file("t"), AtomicBool::new(false));
    let written = thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut written = 0;
            while !is_done.load(Ordering::Relaxed) && written < 200_000 {
                append(&file, text_of(&numbers(written..written + 10)));
                written += 10;
                thread::sleep(Duration::from_millis(5));
            }
            written
        });
        let mut seen = 0;
        for _ in 0..4 {
            seen = site.connect.await_records("t", seen + 300).len();
            site.brokers.kill_and_restart();
        }
        is_done.store(true, Ordering::Relaxed);
        writer.join().unwrap()
    });
    assert!(site.connect.await_texts("t", written) == numbers(0..written));
}

/// An open transaction with the id of connector `c`'s task, as a task on a node that is cut off would have it.
fn zombie(site: &Site) -> Transaction {
    site.runtime.block_on(async {
        let producer = site
            .client
            .transactional_producer(ProducerConfig::default(), "_klamm-connect-c-0");
        let transaction = producer.begin().await.unwrap();
        let sent = transaction
            .send(ProducerRecord::to("t").value(b"zombie"))
            .await;
        sent.unwrap().await.unwrap();
        transaction
    })
}

#[test]
fn a_successor_and_a_change_of_the_offsets_fence_the_previous_task() {
    let site = Site::start();
    let assert_fenced = |transaction: Transaction| {
        let committed = site.runtime.block_on(transaction.commit());
        assert_matches!(committed, Err(TransactionError::Fenced { .. }));
    };
    site.create_topic("t", &[]);
    site.append("t", &["a", "b"]);
    let predecessor = zombie(&site);
    site.connect.start("c", &site.source("t", json!({})));
    assert_fenced(predecessor);
    assert_eq!(site.connect.await_texts("t", 2), ["a", "b"]);

    // A task that is fenced by mistake takes its id back.
    let usurper = zombie(&site);
    site.append("t", &["c"]);
    assert_eq!(site.connect.await_texts("t", 3), ["a", "b", "c"]);
    assert_fenced(usurper);

    let partition = site.offsets("c")[0]["partition"].clone();
    let unstopped = zombie(&site);
    site.connect.act("c", "stop");
    let body = json!({ "offsets": [{ "partition": partition, "offset": { "position": 4 } }] });
    site.connect.ok("PATCH", "/connectors/c/offsets", &body);
    assert_fenced(unstopped);
    assert_eq!(site.offsets("c"), body["offsets"]);
    site.connect.act("c", "resume");
    assert_eq!(site.connect.await_texts("t", 4), ["a", "b", "c", "c"]);
}

#[test]
fn the_open_transaction_of_one_source_neither_hides_nor_delays_the_offsets_of_another() {
    let mut site = Site::start_cluster();
    let offline = NewTopic {
        name: "stuck".into(),
        assignments: vec![vec![BrokerId(3)]],
        ..NewTopic::default()
    };
    site.admin(async |admin| admin.create_topic(&offline).await);
    let patient = json!({ "klamm.node": 1, "producer.override.transaction.timeout.ms": 600_000 });
    site.connect.start("stuck", &site.source("stuck", patient));
    site.append("t", &["a"]);
    site.connect
        .start("c", &site.source("t", json!({ "klamm.node": 1 })));
    site.connect.await_texts("t", 1);
    site.brokers.node(BrokerId(3)).kill();
    site.append("stuck", &["late"]);
    eventually("a transaction has written its offset", || {
        let described = site.runtime.block_on(
            site.client
                .admin()
                .describe_transaction("_klamm-connect-stuck-0"),
        );
        described.is_ok_and(|it| it.is_some_and(|it| it.is_open()))
    });
    site.append("t", &["b"]);
    site.connect.await_texts("t", 2);
    site.connect
        .start("c", &site.source("t", json!({ "klamm.node": 2 })));
    site.append("t", &["c"]);
    assert_eq!(site.connect.await_texts("t", 3), ["a", "b", "c"]);
    assert_eq!(
        site.offsets("stuck")
            .pointer("/0/offset/position")
            .map_or(0, |it| it.as_i64().unwrap()),
        0
    );

    // The aborted offset must not count.
    site.klamm("txn abort _klamm-connect-stuck-0");
    site.brokers.restart(&[BrokerId(3)]);
    assert_eq!(site.connect.await_texts("stuck", 1), ["late"]);
}

#[test]
fn offsets_and_their_removal_outlast_compaction() {
    let mut site = Site::start_with(&[("KLAMM__LOG__CLEANER_BACKOFF_MS", "50")]);
    for name in ["kept", "reset", "filler"] {
        site.append(name, &["a"]);
        site.connect.start(name, &site.source(name, json!({})));
        site.connect.await_texts(name, 1);
        site.connect.act(name, "stop");
    }
    site.connect
        .ok("DELETE", "/connectors/reset/offsets", &Value::Null);
    let before = site.brokers.logs_bytes();
    let large = json!({ "position": 0, "padding": "x".repeat(200_000) });
    let body = json!({ "offsets": [{ "partition": { "filename": "other" }, "offset": large }] });
    for _ in 0..24 {
        site.connect
            .ok("PATCH", "/connectors/filler/offsets", &body);
    }
    eventually("the first segment is compacted", || {
        site.brokers.logs_bytes() < before + 2_000_000
    });
    site.brokers.kill_and_restart();
    for name in ["kept", "reset"] {
        site.append(name, &["b"]);
        site.connect.act(name, "resume");
    }
    assert_eq!(site.connect.await_texts("kept", 2), ["a", "b"]);
    assert_eq!(site.connect.await_texts("reset", 3), ["a", "a", "b"]);
}

#[test]
fn a_missing_topic_is_created_by_the_rules_and_again_after_its_deletion() {
    let site = Site::start();
    let rules = json!({ "topic.creation.default.partitions": 3, "topic.creation.default.retention.ms": 12_345_678 });
    site.connect.start("c", &site.source("t", rules));
    for line in ["before", "after"] {
        site.append("t", &[line]);
        assert_eq!(site.connect.await_texts("t", 1), [line]);
        assert_eq!(
            site.admin(async |admin| admin.describe_topic("t").await)
                .partitions
                .len(),
            3
        );
        let configs =
            site.admin(async |admin| admin.describe_configs(&Resource::Topic("t".into())).await);
        assert!(
            configs
                .iter()
                .any(|it| it.name == "retention.ms" && it.value.as_deref() == Some("12345678"))
        );
        site.admin(async |admin| admin.delete_topic("t").await);
    }
    site.append("u", &["a"]);
    site.connect.apply(
        "c",
        &site.source(
            "u",
            json!({ "topic.creation.default.replication.factor": 3 }),
        ),
    );
    assert!(
        site.connect
            .await_failure("c")
            .contains("can't create topic u")
    );
}

#[test]
fn a_source_starts_over_when_the_offsets_topic_is_deleted() {
    let site = Site::start();
    site.append("t", &["a"]);
    site.connect.start("c", &site.source("t", json!({})));
    site.connect.await_texts("t", 1);
    site.klamm("topic delete --force _klamm_connect_offsets");
    assert_eq!(site.connect.await_texts("t", 2), ["a", "a"]);
}
