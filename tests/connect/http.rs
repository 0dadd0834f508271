//! Webhooks into a topic, and records out as requests.

use std::io::{Read, Write};
use std::net::TcpStream;

use klamm_harness::connect::STRING_CONVERTER;
use klamm_harness::node::{free_address, Node};
use klamm_harness::Connect;
use serde_json::{json, Value};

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
fn the_sink_delivers_in_order_and_a_refused_record_becomes_a_dead_letter() {
    let node = Node::start();
    let connect = Connect::of(&node);
    let address = start_source(&connect, "received");
    connect.create_topic("orders", 1);
    connect.produce("orders", [r#"{"id":1}"#, "no JSON", r#"{"id":3}"#]);
    let config = json!({
        "connector.class": "io.confluent.connect.http.HttpSinkConnector",
        "topics": "orders",
        "http.api.url": format!("http://{address}/${{topic}}"),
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
}
