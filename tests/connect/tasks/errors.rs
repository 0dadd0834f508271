//! A record that can't be handled fails its task, or is skipped with a trace.

use klamm::client::ProducerRecord;
use klamm::model::Timestamp;
use klamm::record::Header;
use klamm_harness::connect::append;
use klamm_harness::{eventually, http};
use serde_json::{Value, json};

use super::{Site, numbers, sink_offset};

const JSON_CONVERTER: &str = "org.apache.kafka.connect.json.JsonConverter";

/// A sink for the topic `t`, whose values are JSON.
fn json_sink(site: &Site, mut more: Value) -> Value {
    more["topics"] = "t".into();
    more["value.converter"] = JSON_CONVERTER.into();
    more["value.converter.schemas.enable"] = false.into();
    more["key.converter"] = "StringConverter".into();
    site.sink(more)
}

#[test]
fn a_dead_letter_has_the_bytes_of_its_record_and_the_headers_of_kafka_connect() {
    let site = Site::start();
    site.create_topic("t", &[]);
    let headers = [Header {
        key: "origin",
        value: Some(b"shop"),
    }];
    let invalid = ProducerRecord::to("t")
        .key(b"k")
        .value(b"{\xff")
        .headers(&headers)
        .timestamp(Timestamp::now());
    site.connect.produce_records([
        ProducerRecord::to("t").value(b"1"),
        invalid,
        ProducerRecord::to("t").value(b"2"),
    ]);
    let config = json!({
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "dead",
        "errors.deadletterqueue.context.headers.enable": true,
    });
    site.connect.start("c", &json_sink(&site, config));
    site.await_offset("c", 3);
    assert_eq!(site.await_output(2), ["1", "2"]);
    let [letter] = &site.connect.await_records("dead", 0)[..] else {
        panic!("the letter is written before the offset moves");
    };
    assert_eq!(
        (letter.key.as_deref(), letter.value.as_deref()),
        (invalid.key, invalid.value)
    );
    assert_eq!(letter.header("origin"), Some("shop"));
    let context = |name| letter.header(&format!("__connect.errors.{name}")).unwrap();
    assert_eq!(
        [
            "topic",
            "partition",
            "offset",
            "connector.name",
            "task.id",
            "stage",
            "class.name"
        ]
        .map(context),
        ["t", "0", "1", "c", "0", "VALUE_CONVERTER", JSON_CONVERTER]
    );
    assert!(context("exception.stacktrace").contains(context("exception.message")));
    site.brokers.wait_for_log(
        "the record at offset 1 of partition t-0 has a value that can't be converted with \
         value.converter=JsonConverter: ",
    );
    eventually("the metrics count the record", || {
        let (_, metrics) = http::get(site.brokers.http, "/metrics");
        metrics.lines().any(|line| {
            line.starts_with("kafka_connect_task_error_total_records_skipped")
                && line.ends_with(" 1")
        })
    });
}

#[test]
fn the_log_tells_what_converters_and_transforms_lose_without_failing() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.connect.produce("t", [r#"{"a":1,"a":2,"b":{}}"#]);
    let config = json!({ "transforms": "flat", "transforms.flat.type": "Flatten$Value" });
    site.connect.start("c", &json_sink(&site, config));
    for warning in [
        "topic t: a map has the same key twice",
        "topic t, field b: Flatten leaves out",
    ] {
        site.brokers.wait_for_log(&format!("task c-0: {warning}"));
    }
}

#[test]
fn a_sink_fails_at_the_offset_of_the_record_so_that_it_can_be_skipped_alone() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.connect.produce("t", ["1", "{", "2"]);
    site.connect.apply("c", &json_sink(&site, json!({})));
    let trace = site.connect.await_failure("c");
    assert!(
        trace.contains("offset 1 of partition t-0") && trace.contains("errors.tolerance"),
        "{trace}"
    );
    assert_eq!(site.offsets("c"), sink_offset("t", 1)["offsets"]);
    site.change_offsets("c", "PATCH", &sink_offset("t", 2));
    assert_eq!(site.await_output(2), ["1", "2"]);
}

#[test]
fn a_record_is_not_skipped_if_the_dead_letter_topic_refuses_it() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.create_topic("dead", &[("cleanup.policy", "compact")]);
    site.connect.produce("t", ["1", "{", "2"]);
    let config = json!({ "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead" });
    site.connect.apply("c", &json_sink(&site, config));
    let trace = site.connect.await_failure("c");
    assert!(
        trace.contains("can't become a dead letter") && trace.contains("no key"),
        "{trace}"
    );
    assert_eq!(site.offsets("c"), sink_offset("t", 1)["offsets"]);
}

#[test]
fn a_record_that_is_too_large_for_its_topic_fails_alone() {
    let site = Site::start();
    site.create_topic("t", &[("max.message.bytes", "1000")]);
    let (mut lines, mut expected) = (numbers(0..2000), numbers(0..2000));
    lines.insert(1500, "x".repeat(1000));
    lines.push("y".repeat(900));
    expected.push("y".repeat(900));
    site.append("t", &lines);
    site.connect
        .apply("c", &site.source("t", json!({ "batch.size": 1000 })));
    let trace = site.connect.await_failure("c");
    assert!(
        trace.contains(r#"record 501 of the 1000 before offset {"position":"#)
            && trace.contains("max.message.bytes allows 1000"),
        "{trace}"
    );
    assert_eq!(
        site.connect.await_records("t", 1000).len(),
        1000,
        "earlier batches are committed"
    );
    let tolerant = json!({ "errors.tolerance": "all", "errors.log.include.messages": true, "producer.override.compression.type": "zstd" });
    site.connect.start("c", &site.source("t", tolerant));
    assert!(site.connect.await_texts("t", 2001) == expected);
    site.brokers.wait_for_log("value: \"xxxx");
}

#[test]
fn a_record_that_fails_the_schema_validation_of_its_topic_fails_alone() {
    let site = Site::start();
    site.create_topic("t", &[("confluent.value.schema.validation", "true")]);
    let prefix = http::register_schema(site.brokers.http, "t-value", r#""string""#);
    let valid = format!("{}\u{2}a", String::from_utf8(prefix).unwrap());
    site.append("t", &["plain", &valid, "\0\0\0\0\u{7}unknown", &valid]);
    site.connect
        .start("c", &site.source("t", json!({ "errors.tolerance": "all" })));
    assert_eq!(site.connect.await_texts("t", 2), [&*valid, &*valid]);
    site.brokers.wait_for_log("topic t refuses it: its value");
}

#[test]
fn a_record_waits_for_an_unreachable_registry_until_the_retry_timeout() {
    let site = Site::start();
    site.append("t", &["a"]);
    let mut config = json!({
        "value.converter": "io.confluent.connect.avro.AvroConverter",
        "value.converter.schema.registry.url": format!("http://{}", klamm_harness::node::free_address()),
        "errors.tolerance": "all",
    });
    site.connect.start("c", &site.source("t", config.clone()));
    site.brokers.wait_for_log("will be retried");
    config["errors.tolerance"] = "none".into();
    config["errors.retry.timeout"] = 1.into();
    site.connect.apply("c", &site.source("t", config));
    let trace = site.connect.await_failure("c");
    assert!(
        trace.contains("for longer than errors.retry.timeout"),
        "{trace}"
    );
}

#[test]
fn neither_a_dead_letter_nor_the_log_has_a_secret_that_the_error_quotes() {
    let site = Site::start_with(&[
        ("KLAMM__CONNECT__SECRET_VARIABLES", "FIELD"),
        ("FIELD", "correct\nhorse"),
    ]);
    site.create_topic("t", &[]);
    site.connect.produce("t", ["a"]);
    let config = json!({
        "topics": "t",
        "transforms": "h,k",
        "transforms.h.type": "org.apache.kafka.connect.transforms.HoistField$Value",
        "transforms.h.field": "line",
        "transforms.k.type": "org.apache.kafka.connect.transforms.ValueToKey",
        "transforms.k.fields": "${env:FIELD}",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "dead",
        "errors.deadletterqueue.context.headers.enable": true,
    });
    site.connect.start("c", &site.sink(config));
    let letter = &site.connect.await_records("dead", 1)[0];
    let logged = site.brokers.wait_for_log("can't be transformed");
    for message in [
        letter.header("__connect.errors.exception.message").unwrap(),
        &logged,
    ] {
        assert!(message.contains("there is no field [hidden]"), "{message}");
    }
}

#[test]
fn the_status_shows_that_records_are_skipped_but_not_their_contents() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.connect
        .produce_records([ProducerRecord::to("t").key(b"confidential").value(b"{")]);
    let config = json!({ "errors.tolerance": "all", "errors.log.enable": true, "errors.log.include.messages": true });
    site.connect.start("c", &json_sink(&site, config));
    let status = || site.klamm("connect status c");
    eventually("the status has the warning", || {
        status().contains("it is skipped (1 so far)")
    });
    assert!(!status().contains("confidential"), "{}", status());
    assert_eq!(site.connect.status("c")["tasks"][0].get("warning"), None);

    site.klamm("connect restart c");
    assert!(!status().contains("skipped"), "{}", status());
}

#[test]
fn a_config_that_would_not_work_as_intended_is_refused() {
    let site = Site::start();
    let secrets = site.brokers.data_dir().join("secrets/names");
    append(
        secrets,
        Vec::from_iter(
            "\u{feff}topic=a b"
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        ),
    );
    let source = |more| site.source("t", more);
    for (config, cause) in [
        (source(json!({ "topic": "my topic" })), "topic name"),
        (
            source(json!({ "topic": "${file:names:topic}" })),
            "topic name",
        ),
        (source(json!({ "file": "~/app.log" })), "~ isn't expanded"),
    ] {
        let (status, answer) = site.connect.request("PUT", "/connectors/c/config", &config);
        assert!(
            status == 400 && answer.to_string().contains(cause),
            "{answer}"
        );
    }
}
