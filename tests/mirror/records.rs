//! Records arrive at their offsets, whatever the source's log looks like, and a log that can't be continued is noticed.

use std::process::Command;

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm::model::{ErrorCode, Isolation, Timestamp};
use klamm::protocol::produce;
use klamm::record::{Batch, Header};
use klamm_harness::requests::only_result;
use klamm_harness::shapes;

use super::broker::{copy_request, set_config};
use super::*;

#[tokio::test]
async fn logs_of_every_shape_arrive_at_their_offsets_and_stay_after_a_restart() {
    let mut pair = Pair::start();
    let (source, target) = pair.clients().await;
    let shapes = shapes::write_all(&source).await;
    let mirror = pair.mirror(".*");
    mirror.copy();
    mirror.expect(&["verify"], 0, "7 topics equal");
    pair.target.kill_and_restart();
    mirror.cut_over();
    for shape in &shapes {
        let records = assert_same(&source, &target, shape.topic).await;
        let values = Vec::from_iter(records.iter().filter_map(|it| it.value.as_deref()));
        assert_eq!(
            values,
            shape.values(Isolation::ReadCommitted),
            "{}",
            shape.topic
        );
    }
    // The target gives out the same producer ids as the source has, and their sequences begin again.
    for _ in 0..3 {
        let producer = target.producer(ProducerConfig::default());
        let record = ProducerRecord::to("compacted-records")
            .key(b"new")
            .value(b"new");
        producer.send(record).await.unwrap().await.unwrap();
        let record = ProducerRecord::to("several-producers").value(b"new");
        producer.send(record).await.unwrap().await.unwrap();
    }
    let before = read(&source, "several-producers").await.len();
    assert_eq!(read(&target, "several-producers").await.len(), before + 3);
}

#[tokio::test]
async fn append_times_headers_and_batches_above_every_limit_of_the_topic_are_kept() {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    let configs = [
        ("message.timestamp.type", "LogAppendTime"),
        ("max.message.bytes", "9000000"),
    ];
    create(&source, "stamped", 1, &configs).await;
    let producer = source.producer(ProducerConfig::default());
    let headers = [("a", Some(&b"1"[..])), ("a", None)].map(|(key, value)| Header { key, value });
    let record = ProducerRecord::to("stamped").key(b"k").headers(&headers);
    producer
        .send(record.timestamp(Timestamp(5)))
        .await
        .unwrap()
        .await
        .unwrap();
    let (mut at_source, _) = pair.wires();
    for size in [6_000_000, 10, 5_000_000] {
        at_source.append("stamped", &["x".repeat(size)]);
    }
    set_config(&source, "stamped", "max.message.bytes", "1000").await;

    let mirror = pair.mirror("stamped");
    let running = mirror.run();
    mirror.await_copied(&running);
    // By now the target has the timestamp type too.
    await_output(&running, "lag 0");
    at_source.append("stamped", &["later"]);
    mirror.await_copied(&running);
    let records = assert_same(&source, &target, "stamped").await;
    assert_eq!((records.len(), records[0].headers.len()), (5, 2));
}

#[tokio::test]
async fn gaps_and_a_start_of_billions_are_copied() {
    const FAR: i64 = 5_000_000_000;
    let mut pair = Pair::start();
    let (source, target) = pair.clients().await;
    let (mut at_source, _) = pair.wires();
    for topic in ["gap", "start"] {
        create(&source, topic, 1, &[]).await;
        at_source.append(topic, &["first"]);
        set_config(&source, topic, "klamm.mirror.source", "seed").await;
        for gap in Batch::gap(Offset(1), Offset(FAR)) {
            let request = copy_request(topic, "seed", &gap);
            let mut code = || only_result(at_source.call::<produce::Api>(&request)).error_code;
            eventually("the source takes the gap", || code() == ErrorCode::None);
        }
        set_config(&source, topic, "klamm.mirror.cut.over", "true").await;
        let producer = source.producer(ProducerConfig::default());
        let sent = producer.send(ProducerRecord::to(topic).value(b"far")).await;
        assert_eq!(sent.unwrap().await.unwrap().offset, Offset(FAR));
    }
    source
        .admin()
        .delete_records("start", 0, Offset(FAR))
        .await
        .unwrap();
    pair.mirror(".*").cut_over();
    pair.target.kill_and_restart();
    for (topic, expected) in [("gap", &[0, FAR][..]), ("start", &[FAR])] {
        let records = assert_same(&source, &target, topic).await;
        assert_eq!(Vec::from_iter(records.iter().map(|it| it.offset)), expected);
    }
}

#[tokio::test]
async fn the_target_follows_the_sources_start_even_beyond_its_own_end() {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    let (mut at_source, _) = pair.wires();
    at_source.create_topic("orders", 1, &[]);
    at_source.append("orders", &["0", "1", "2"]);
    let mirror = pair.mirror("orders");
    let running = mirror.run();
    mirror.await_copied(&running);
    source
        .admin()
        .delete_records("orders", 0, Offset(2))
        .await
        .unwrap();
    mirror.await_copied(&running);
    assert_eq!(assert_same(&source, &target, "orders").await.len(), 1);
    drop(running);

    at_source.append("orders", &["3", "4", "5", "6"]);
    source
        .admin()
        .delete_records("orders", 0, Offset(5))
        .await
        .unwrap();
    let running = mirror.run();
    await_output(
        &running,
        "the source deleted offsets 3 to 4 before they were copied",
    );
    mirror.await_copied(&running);
    assert_eq!(assert_same(&source, &target, "orders").await.len(), 2);
}

#[tokio::test]
async fn a_tombstone_that_the_mirror_has_missed_prevents_the_cut_over_until_the_topic_is_copied_again()
 {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "1"),
    ];
    create(&source, "users", 1, &configs).await;
    let producer = source.producer(ProducerConfig::default());
    let send = async |record| _ = producer.send(record).await.unwrap().await.unwrap();
    let user = |key: &'static str| ProducerRecord::to("users").key(key.as_bytes());
    send(user("ann").value(b"1")).await;
    let mirror = pair.mirror("users");
    mirror.copy();

    send(user("ann")).await;
    let deadline = Instant::now() + WAIT_MAX;
    while (read(&source, "users").await.iter()).any(|it| it.key.as_deref() == Some("ann")) {
        assert!(Instant::now() < deadline, "the tombstone stays");
        send(user("bob").value(b"1")).await;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let running = mirror.run();
    let found = "the target still has 1 key that the source has deleted";
    await_output(&running, found);
    mirror.expect(&["verify", "--quick"], 3, found);
    mirror.expect(&["cutover", "--quiet", "0s", "--quick"], 3, found);

    target.admin().delete_topic("users").await.unwrap();
    mirror.await_copied(&running);
    mirror.cut_over();
    let keys = read(&target, "users")
        .await
        .into_iter()
        .map(|it| it.key.unwrap());
    assert_eq!(
        std::collections::BTreeSet::from_iter(keys),
        ["bob".to_owned()].into()
    );
}

#[test]
fn a_source_that_has_lost_records_is_not_continued() {
    let mut pair = Pair::start();
    let (mut at_source, mut at_target) = pair.wires();
    at_source.create_topic("orders", 1, &[]);
    at_source.append("orders", &["kept"]);
    // An old backup does to the log what an unclean election does.
    let backup = tempfile::tempdir().unwrap();
    let copy = |from: &std::path::Path, to: &std::path::Path| {
        let status = Command::new("cp")
            .arg("-a")
            .arg(from.join("."))
            .arg(to)
            .status();
        assert!(status.unwrap().success());
    };
    pair.source.stop();
    copy(pair.source.data_dir(), backup.path());
    pair.source.restart();
    wire(&pair.source).append("orders", &["lost", "lost"]);
    let mirror = pair.mirror("orders");
    let running = mirror.run();
    mirror.await_copied(&running);
    pair.source.stop();
    pair.source.wipe();
    copy(backup.path(), pair.source.data_dir());
    pair.source.restart();
    await_output(&running, "the source ends at offset 1, and the target at 3");
    drop(running);

    wire(&pair.source).append("orders", &["other", "other", "more"]);
    await_output(&mirror.run(), "different records at offset 1");
    assert_eq!(at_target.read_all("orders", 0).len(), 3);
    mirror.expect(
        &["cutover", "--quiet", "0s"],
        3,
        "different records at offset 1",
    );
}
