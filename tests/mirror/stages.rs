//! What is cut over belongs to the target, whatever happens at the source afterwards.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm::protocol::list_offsets::EARLIEST_TIMESTAMP;
use klamm_harness::http::{self, register_schema};

use super::state::{await_value, record_schema};
use super::*;

#[tokio::test]
async fn a_mirror_that_has_not_seen_the_cut_over_deletes_nothing() {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    let (mut at_source, _) = pair.wires();
    for topic in ["orders", "witness"] {
        at_source.create_topic(topic, 1, &[]);
        at_source.append(topic, &["a"; 10]);
    }
    let mirror = pair.mirror(".*");
    let running = Process::start(mirror.command(&["run", "--interval", "1h"]), false);
    mirror.await_copied(&running);
    pair.mirror("orders").cut_over();
    source
        .admin()
        .delete_records("orders", 0, Offset(10))
        .await
        .unwrap();
    // The same Fetch tells the mirror about both topics.
    for start in (1..=3).map(Offset) {
        source
            .admin()
            .delete_records("witness", 0, start)
            .await
            .unwrap();
        await_value(start, async || {
            target
                .admin()
                .list_offsets("witness", EARLIEST_TIMESTAMP)
                .await
                .unwrap()[0]
                .1
        })
        .await;
    }
    assert_eq!(read(&target, "orders").await.len(), 10);
}

#[tokio::test]
async fn each_command_names_late_writes_and_verify_says_when_it_cannot_tell() {
    let pair = Pair::start();
    let (_, target) = pair.clients().await;
    let (mut at_source, mut at_target) = pair.wires();
    at_source.create_topic("orders", 1, &[]);
    let mirror = pair.mirror("orders");
    mirror.cut_over();
    at_source.append("orders", &["forgotten"]);
    let late = "orders-0: written to at the source after the cut-over";
    mirror.expect(&["cutover", "--quiet", "0s"], 3, late);
    mirror.expect(&["cutover", "--quiet", "0s", "--check"], 3, late);
    mirror.expect(&["status"], 0, late);

    at_target.append("orders", &["new"; 3]);
    target
        .admin()
        .delete_records("orders", 0, Offset(2))
        .await
        .unwrap();
    mirror.expect(&["verify"], 1, "orders-0: not compared");
    at_source.delete_topic("orders");
    mirror.expect(&["verify"], 1, "topic orders: not compared");
}

#[test]
fn a_later_stage_leaves_the_registry_writable() {
    let pair = Pair::start();
    let (source, target) = (pair.source.http, pair.target.http);
    let register = |registry, name| register_schema(registry, name, &record_schema(name));
    let stage = |topic| {
        wire(&pair.source).create_topic(topic, 1, &[]);
        let [source, target] = [source, target].map(|it| it.to_string());
        pair.mirror(topic)
            .with(&["--source-registry", &source, "--registry", &target])
    };
    register(source, "first");
    stage("first").cut_over();
    register(source, "second");
    let (second, check) = (stage("second"), ["cutover", "--quiet", "0s", "--check"]);
    second.expect(&check, 0, "It is safe");
    assert_eq!(http::get(target, "/schemas"), http::get(source, "/schemas"));
    assert_eq!(http::get(target, "/mode").1, r#"{"mode":"READWRITE"}"#);
    assert_eq!(http::get(target, "/mode/second").0, 404);

    // Both registries give out the same id.
    assert_eq!(register(target, "moved"), register(source, "third"));
    second.expect(&check, 3, "schemas: third");
    assert!(http::get(target, "/schemas/ids/3").1.contains("moved"));
    assert_eq!(http::get(target, "/mode/third").0, 404);
}

#[test]
fn a_write_at_the_last_moment_leaves_the_registry_as_it_is() {
    let pair = Pair::start();
    let (mut at_source, registry) = (wire(&pair.source), pair.source.http);
    at_source.create_topic("orders", 1, &[]);
    register_schema(registry, "first", &record_schema("first"));
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let [source, target] = [proxy.local_addr().unwrap(), pair.target.http].map(|it| it.to_string());
    // The registry's config is read only after the verdict.
    std::thread::spawn(move || {
        for mut stream in proxy.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head[0].split(' ').nth(1).unwrap();
            if path.starts_with("/config") {
                at_source.append("orders", &["late"]);
            }
            let (status, body) = http::get(registry, path);
            let length = body.len();
            write!(
                stream,
                "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
            )
            .unwrap();
        }
    });
    let mirror = pair
        .mirror("orders")
        .with(&["--source-registry", &source, "--registry", &target]);
    mirror.expect(&["cutover", "--quiet", "0s"], 1, "nothing was cut over");
    assert_eq!(
        http::get(pair.target.http, "/mode").1,
        r#"{"mode":"IMPORT"}"#
    );
}

#[tokio::test]
async fn a_late_write_is_not_taken_for_a_record_that_the_target_has_compacted() {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    create(&source, "prices", 1, &[("cleanup.policy", "compact")]).await;
    let mirror = pair.mirror("prices");
    mirror.cut_over();
    let record = || ProducerRecord::to("prices").key(b"tea").value(b"3");
    let producer = target.transactional_producer(ProducerConfig::default(), "aborter");
    let transaction = producer.begin().await.unwrap();
    transaction.send(record()).await.unwrap().await.unwrap();
    transaction.abort().await.unwrap();
    let forgotten = source.producer(ProducerConfig::default());
    forgotten.send(record()).await.unwrap().await.unwrap();
    // Until the abort's marker is written, the target can't be read.
    await_value(true, async || {
        mirror
            .output(&["verify"])
            .1
            .contains("prices-0: not compared")
    })
    .await;
}
