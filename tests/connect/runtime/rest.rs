//! The answers of the REST API, which `cases.txt` shares with Kafka Connect, and its limits.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use klamm_harness::connect::{append, start_java_worker};
use klamm_harness::{Connect, WAIT_MAX, http};
use serde_json::{Value, json};

use super::{file_source, start_node, wire, with};

const MORE: &str = "…";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq)]
enum Implementation {
    Java,
    Klamm,
}

#[test]
fn klamm_passes_the_cases() {
    let node = start_node(&[]);
    run_cases(
        Implementation::Klamm,
        node.http,
        &node.data_dir().join("files"),
    );
}

#[test]
#[ignore = "needs Java"]
fn apache_kafka_passes_the_cases() {
    let (node, files) = (start_node(&[]), tempfile::tempdir().unwrap());
    let (_worker, address) = start_java_worker(files.path(), &node);
    run_cases(Implementation::Java, address, files.path());
}

fn run_cases(implementation: Implementation, address: SocketAddr, files: &Path) {
    let input = files.join("input");
    append(&input, "one\ntwo\n");
    let cases = include_str!("cases.txt")
        .replace(
            "$source",
            r#""connector.class":"FileStreamSource","file":"$input","topic":"lines""#,
        )
        .replace(
            "$sink",
            r#""connector.class":"FileStreamSink","file":"$input.copy","topics":"lines""#,
        )
        .replace("$input", input.to_str().unwrap());
    let lines = Vec::from_iter(
        cases
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#')),
    );
    for case in lines.chunks(2) {
        run_case(implementation, address, case[0], case[1]);
    }
}

/// States change in the background, so reads are repeated. Java also answers 409 while it rebalances.
fn run_case(implementation: Implementation, address: SocketAddr, request: &str, expected: &str) {
    let mut words = request.splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let (status, pattern) = expected.split_once(' ').unwrap_or((expected, "null"));
    let (in_java, in_klamm) = status.split_once('/').unwrap_or((status, status));
    let is_java = implementation == Implementation::Java;
    let status: u16 = if is_java { in_java } else { in_klamm }.parse().unwrap();
    let (pattern, began) = (
        serde_json::from_str(pattern).expect(pattern),
        Instant::now(),
    );
    loop {
        let answer = http::request_with(
            address,
            method,
            path,
            &["Content-Type: application/json"],
            body,
        )
        .unwrap();
        if answer.0 == status
            && matches(
                &pattern,
                &serde_json::from_str(&answer.1).unwrap_or_default(),
            )
        {
            return;
        }
        let may_change = method == "GET" || (is_java && answer.0 == 409);
        assert!(
            may_change && began.elapsed() < WAIT_MAX,
            "{request}\nexpected {expected}\nbut got {answer:?}"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn matches(pattern: &Value, value: &Value) -> bool {
    match (pattern, value) {
        (Value::String(pattern), _) if pattern == "*" => true,
        (Value::String(pattern), Value::String(text)) => match pattern.strip_suffix(MORE) {
            Some(prefix) => text.starts_with(prefix),
            None => text == pattern,
        },
        (Value::Array(patterns), Value::Array(values)) => match patterns.split_last() {
            Some((last, some)) if last == MORE => some
                .iter()
                .all(|it| values.iter().any(|value| matches(it, value))),
            _ => {
                patterns.len() == values.len()
                    && patterns
                        .iter()
                        .zip(values)
                        .all(|(it, value)| matches(it, value))
            }
        },
        (Value::Object(patterns), Value::Object(values)) => {
            let has = |(key, pattern): (&String, _)| {
                key == MORE || values.get(key).is_some_and(|it| matches(pattern, it))
            };
            patterns.iter().all(has)
                && (patterns.contains_key(MORE) || patterns.len() == values.len())
        }
        _ => pattern == value,
    }
}

#[test]
fn a_refusal_names_its_cause_and_creates_no_topic() {
    let node = start_node(&[]);
    let (connect, valid) = (Connect::of(&node), file_source("input", "lines"));
    let long_name = "x".repeat(201);
    for (name, config, status, cause) in [
        (
            "a",
            json!({ "connector.class": "MongoSink" }),
            400,
            "Java workers",
        ),
        (&long_name, valid.clone(), 400, "at most 200 bytes"),
        (
            "a",
            with(valid.clone(), "file", "x".repeat(200_000)),
            400,
            "larger than 131072 bytes",
        ),
        (
            "a",
            with(valid.clone(), "file", "x".repeat(2_000_000)),
            413,
            "larger than 1048576 bytes",
        ),
        (
            "a",
            with(valid.clone(), "klamm.node", 2),
            400,
            "klamm.node: must be any, or the id of a node: 1",
        ),
        (
            "a",
            with(valid.clone(), "batchsize", 2),
            400,
            "did you mean batch.size?",
        ),
    ] {
        let answer = connect.request("PUT", &format!("/connectors/{name}/config"), &config);
        assert!(
            answer.0 == status && answer.1["message"].as_str().unwrap().contains(cause),
            "{answer:?}"
        );
    }
    assert_eq!(connect.ok("GET", "/connectors", &Value::Null), json!([]));
    assert!(!wire(&node).topic("_klamm_connect").error_code.is_ok());
}

#[test]
fn clients_of_the_registry_get_its_home_page() {
    let node = start_node(&[]);
    let accept = ["Accept: application/vnd.schemaregistry.v1+json"];
    assert_eq!(
        http::request_with(node.http, "GET", "/", &accept, "").unwrap(),
        (200, "{}".into())
    );
}

#[test]
fn a_node_without_connectors_says_so() {
    let node = start_node(&[("KLAMM__CONNECT__ENABLED", "false")]);
    let (status, answer) = http::get(node.http, "/connectors");
    assert!(
        status == 404 && answer.contains("connect.enabled"),
        "{answer}"
    );
    assert_eq!(http::get(node.http, "/"), (200, "{}".into()));
}
