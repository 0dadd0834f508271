//! Webhooks into a topic, and records out as requests.

use std::collections::HashSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use klamm_harness::connect::{STRING_CONVERTER, Stored, start_node};
use klamm_harness::node::{Node, free_address};
use klamm_harness::{Connect, eventually};
use serde_json::{Value, json};

const JSON_CONVERTER: &str = "org.apache.kafka.connect.json.JsonConverter";

/// Returns the address of a source that writes JSON objects to the topic of its name.
fn start_source(connect: &Connect, name: &str) -> String {
    let address = free_address();
    let config = json!({
        "connector.class": "klamm.HttpSource",
        "topic": name,
        "listen": address,
        "key.header": "Idempotency-Key",
        "key.converter": STRING_CONVERTER,
        "value.converter": JSON_CONVERTER,
        "value.converter.schemas.enable": "false",
        "transforms": "id",
        "transforms.id.type": "org.apache.kafka.connect.transforms.Cast$Value",
        "transforms.id.spec": "id:int32",
    });
    connect.start(name, &config);
    address
}

fn sink(topic: &str, address: &str) -> Value {
    json!({
        "connector.class": "io.confluent.connect.http.HttpSinkConnector",
        "topics": topic,
        "http.api.url": format!("http://{address}/"),
        "http.request.timeout.ms": 600_000,
        "retry.backoff.ms": 100,
        "key.converter": STRING_CONVERTER,
        "value.converter": STRING_CONVERTER,
    })
}

fn post(address: &str, body: &Value) -> String {
    let (mut socket, body, mut answer) = (
        TcpStream::connect(address).unwrap(),
        body.to_string(),
        String::new(),
    );
    write!(
        socket,
        "POST / HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .unwrap();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn an_accepted_webhook_survives_a_kill_and_a_faulty_one_goes_back_to_its_sender() {
    let mut node = Node::start();
    let connect = Connect::of(&node);
    let address = start_source(&connect, "hooks");

    let answer = post(&address, &json!({"id": "seven"}));
    assert!(
        answer.starts_with("HTTP/1.1 422 ") && answer.contains("field id"),
        "{answer}"
    );
    let answer = post(&address, &json!({"id": "7"}));
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    node.kill_and_restart();

    let stored = connect.await_records("hooks", 1);
    assert_eq!(
        stored.iter().map(|it| it.json()).collect::<Vec<_>>(),
        [json!({"id": 7})]
    );
}

#[test]
fn the_sink_delivers_in_order_with_reports_and_dead_letters() {
    let node = Node::start();
    let connect = Connect::of(&node);
    let address = start_source(&connect, "received");
    connect.create_topic("orders", 1);
    connect.produce("orders", [r#"{"id":1}"#, "no JSON", r#"{"id":3}"#]);
    let config = json!({
        "connector.class": "io.confluent.connect.http.HttpSinkConnector",
        "topics": "orders",
        "http.api.url": format!("http://{address}/${{topic}}/9f86d081884c"),
        "_comment": "as published configs have it",
        "confluent.license": "",
        "reporter.bootstrap.servers": address,
        "reporter.result.topic.name": "${connector}-results",
        "reporter.error.topic.name": "errors",
        "reporter.error.topic.value.format": "string",
        "key.converter": STRING_CONVERTER,
        "value.converter": STRING_CONVERTER,
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "refused",
        "errors.deadletterqueue.topic.replication.factor": "1",
    });
    connect.start("out", &config);

    let stored = connect.await_records("received", 2);
    assert_eq!(
        stored.iter().map(|it| it.text()).collect::<Vec<_>>(),
        [r#"{"id":1}"#, r#"{"id":3}"#]
    );
    assert!(stored[1].key.as_ref().unwrap().starts_with(b"orders:0:2:"));
    assert_eq!(connect.await_texts("refused", 1), ["no JSON"]);

    let header = |record: &Stored, name: &str| {
        let (_, value) = record.headers.iter().find(|it| it.0 == name).unwrap();
        String::from_utf8(value.clone().unwrap()).unwrap()
    };
    let results = connect.await_records("out-results", 2);
    assert_eq!(
        Vec::from_iter(results.iter().map(|it| header(it, "input_record_offset"))),
        ["0", "2"]
    );
    assert!(results[0].json().is_string());
    let error = &connect.await_records("errors", 1)[0];
    assert!(error.text().starts_with("the server answered 400"));
    assert_eq!(
        ["input_record_offset", "status_code", "payload", "url"].map(|name| header(error, name)),
        [
            "1",
            "400",
            "no JSON",
            &format!("http://{address}/orders/[hidden]")
        ]
    );
}

#[test]
fn the_sink_loses_nothing_when_its_node_or_its_target_is_killed() {
    const COUNT: usize = 100;
    let mut nodes = [start_node(&[]), start_node(&[])];
    let [sender, target] = nodes.each_ref().map(Connect::of);
    let address = start_source(&target, "received");
    sender.create_topic("orders", 1);
    sender.start("out", &sink("orders", &address));
    let order = |id| json!({"id": id}).to_string();

    for (round, victim) in nodes.iter_mut().enumerate() {
        let (first, end) = (round * COUNT, (round + 1) * COUNT);
        let await_order = |id| {
            target.read_until("received", |all| {
                all.iter().any(|it| it.text() == order(id))
            })
        };
        sender.produce("orders", (first..end).map(order));
        await_order(first);
        victim.kill_and_restart();

        // A request that is repeated has the same idempotency key.
        let (received, mut keys) = (await_order(end - 1), HashSet::new());
        let distinct = received.iter().filter(|it| keys.insert(&it.key));
        assert_eq!(
            Vec::from_iter(distinct.map(|it| it.text())),
            Vec::from_iter((0..end).map(order))
        );
    }
}

#[test]
fn a_target_that_hangs_holds_up_only_its_own_sink_which_stops_fetching() {
    const MIB: usize = 1024 * 1024;
    let node = start_node(&[]);
    let connect = Connect::of(&node);
    connect.create_topic("backlog", 1);
    connect.produce("backlog", std::iter::repeat_n(&vec![b'x'; MIB / 2], 200));
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    connect.start(
        "stuck",
        &sink("backlog", &silent.local_addr().unwrap().to_string()),
    );
    let mut unanswered = None;
    eventually("the sink has connected", || {
        unanswered = silent.accept().ok();
        unanswered.is_some()
    });

    connect.create_topic("orders", 1);
    connect.start("out", &sink("orders", &start_source(&connect, "received")));
    connect.produce("orders", [r#"{"id":1}"#]);
    assert_eq!(connect.await_texts("received", 1), [r#"{"id":1}"#]);

    let (_, metrics) = klamm_harness::http::request(node.http, "GET", "/metrics", "").unwrap();
    let name = r#"kafka_server_brokertopicmetrics_bytesout_total{topic="backlog"} "#;
    let fetched = metrics.lines().find_map(|line| line.strip_prefix(name));
    let fetched: usize = fetched.unwrap().parse().unwrap();
    assert!((1..=16 * MIB).contains(&fetched), "{fetched}");
    connect.ok("DELETE", "/connectors/stuck", &Value::Null);
    eventually("the task has ended", || {
        let tasks = connect
            .klamm(&["actors", "--kind", "connector_task"])
            .output()
            .unwrap();
        tasks.status.success() && !String::from_utf8_lossy(&tasks.stdout).contains("stuck")
    });
}

#[test]
fn a_value_that_two_protobuf_enums_have_keeps_its_name_in_a_sink() {
    let node = Node::start();
    let connect = Connect::of(&node);
    let text = "enum A { UNKNOWN = 0; } enum B { UNKNOWN = 1; } message M { optional B b = 1; }";
    let schema = json!({"schemaType": "PROTOBUF", "schema": text});
    connect.ok("POST", "/subjects/orders-value/versions", &schema);
    connect.create_topic("orders", 1);
    connect.produce("orders", ["\0\0\0\0\x01\0\x08\x01"]);
    let mut config = sink("orders", &start_source(&connect, "received"));
    config["value.converter"] = "ProtobufConverter".into();
    connect.start("out", &config);
    assert_eq!(
        connect.await_records("received", 1)[0].json()["b"],
        "UNKNOWN"
    );
}
