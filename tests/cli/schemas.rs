//! Records with schemas: `klamm produce --value-schema` and `klamm consume --output json`.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use klamm_harness::http::http_address;
use klamm_harness::node::free_address;
use serde_json::{json, Value};

use super::{data_dir, stderr, Broker};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[
    {"name":"id","type":"long"},
    {"name":"note","type":["null","string"],"default":null}]}"#;

struct Registry<'a> {
    broker: &'a Broker,
    url: String,
}

impl Registry<'_> {
    fn of(broker: &Broker) -> Registry<'_> {
        let url = http_address(&broker.process).to_string();
        Registry { broker, url }
    }

    fn produce(&self, topic: &str, lines: &str, args: &[&str]) -> std::process::Output {
        let args = [args, &["--registry", &self.url]].concat();
        self.broker.produce(topic, lines.as_bytes(), &args)
    }

    /// Keys and values of all records, and what is on stderr.
    fn consume(&self, topic: &str) -> (Vec<[Value; 2]>, String) {
        let args = [
            "consume",
            topic,
            "--output",
            "json",
            "--registry",
            &self.url,
        ];
        let output = self.broker.run(&args);
        assert!(output.status.success(), "{}", stderr(&output));
        let lines = output.stdout.split(|byte| *byte == b'\n');
        let records = lines.filter(|line| !line.is_empty()).map(|line| {
            let record: Value = serde_json::from_slice(line).unwrap();
            ["key", "value"].map(|part| record[part].clone())
        });
        (records.collect(), stderr(&output))
    }
}

fn schema_file(dir: &Path, name: &str, text: &str) -> String {
    let file = dir.join(name);
    fs::write(&file, text).unwrap();
    file.to_str().unwrap().to_owned()
}

#[test]
fn json_is_written_by_a_schema_and_read_by_it() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "orders"]);
    let schema = schema_file(dir.path(), "order.avsc", ORDER);
    let lines = "{\"id\": 1, \"note\": \"wet\"}\r\n\r\n{\"id\": 2}\r\n";
    let produced = registry.produce("orders", lines, &["--value-schema", &schema]);
    assert!(produced.status.success(), "{}", stderr(&produced));
    let produced = registry.produce("orders", "{\"id\":3}", &["--value-schema", "latest"]);
    assert!(produced.status.success(), "{}", stderr(&produced));
    let (records, message) = registry.consume("orders");
    let values = [
        json!({"id": 1, "note": "wet"}),
        json!({"id": 2, "note": null}),
        json!({"id": 3, "note": null}),
    ];
    assert_eq!(records, values.map(|value| [Value::Null, value]));
    assert_eq!(message, "");

    // A number in 8 bytes, of which the first ones are the id of a schema too.
    broker.stdout(&["topic", "create", "numbers"]);
    let number = "\0\0\0\0\u{1}abc";
    broker.produce("numbers", number.as_bytes(), &[]);
    assert_eq!(
        registry.consume("numbers").0,
        [[json!(null), json!(number)]]
    );

    let wrong = registry.produce(
        "orders",
        "{\"id\":1}\n{\"id\":\"x\"}",
        &["--value-schema", "1"],
    );
    let message = stderr(&wrong);
    let reason =
        "stdin: line 2: the value can't be encoded: expected long, found a string (at /id)";
    assert!(message.contains(reason), "{message}");

    let incompatible = ORDER.replace("long", "string");
    let schema = schema_file(dir.path(), "other.avsc", &incompatible);
    let refused = registry.produce("orders", "", &["--value-schema", &schema]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("(409)"), "{}", stderr(&refused));

    // Records need their schema also after it is deleted.
    let delete = ["schema", "delete", "orders-value", "--registry"];
    broker.stdout(&[&delete[..], &[&registry.url]].concat());
    assert_eq!(registry.consume("orders").0[0][1]["note"], "wet");
}

#[test]
fn keys_and_values_can_have_schemas_of_any_format() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "trips"]);
    let key = schema_file(dir.path(), "key.json", r#"{"type": "string"}"#);
    let proto = "syntax = \"proto3\"; message Trip { string to = 1; repeated int32 stops = 2; }";
    let value = schema_file(dir.path(), "trip.proto", proto);
    let args = [
        "--key-separator",
        "\t",
        "--key-schema",
        &key,
        "--value-schema",
        &value,
    ];
    let produced = registry.produce("trips", "\"a\"\t{\"to\":\"Bern\",\"stops\":[3]}", &args);
    assert!(produced.status.success(), "{}", stderr(&produced));
    let (records, _) = registry.consume("trips");
    assert_eq!(records, [[json!("a"), json!({"to": "Bern", "stops": [3]})]]);
}

#[test]
fn bytes_are_shown_when_no_registry_answers() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "bytes"]);
    broker.produce("bytes", b"\0\0\0\0\x01x\n\0\0\0\0\x02x\n", &[]);
    let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    let registry = Registry {
        broker: &broker,
        url: format!("http://{}", closed.unwrap()),
    };
    let (records, message) = registry.consume("bytes");
    assert_eq!(records[0][1], "\0\0\0\0\u{1}x");
    assert_eq!(records.len(), 2);
    assert_eq!(message.lines().count(), 1, "{message}");
    assert!(message.contains("bytes are shown instead"), "{message}");
}

#[test]
fn the_next_registry_is_asked_if_one_is_down() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let urls = format!("{}, {}", free_address(), Registry::of(&broker).url);
    let schema = schema_file(dir.path(), "order.avsc", ORDER);
    broker.stdout(&["schema", "register", "orders", &schema, "--registry", &urls]);
    let listed = broker.stdout(&["schema", "list", "--registry", &urls]);
    let listed = String::from_utf8(listed).unwrap();
    assert!(listed.contains("orders"), "{listed}");
}

#[test]
fn records_are_decoded_if_their_subject_is_their_name() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "events"]);
    let schema = schema_file(dir.path(), "order.avsc", ORDER);
    let args = ["--value-schema", &schema, "--value-subject", "Order"];
    let produced = registry.produce("events", r#"{"id": 7}"#, &args);
    assert!(produced.status.success(), "{}", stderr(&produced));
    assert_eq!(
        registry.consume("events").0[0][1],
        json!({"id": 7, "note": null})
    );
}

#[test]
fn files_may_begin_with_a_byte_order_mark_and_mistyped_names_are_refused() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "orders"]);
    let schema = schema_file(dir.path(), "order.avsc", &format!("\u{feff}{ORDER}"));
    for (topic, exists) in [("orders", true), ("ordrs", false)] {
        let produced = registry.produce(topic, "\u{feff}{\"id\": 1}", &["--value-schema", &schema]);
        assert_eq!(produced.status.success(), exists, "{}", stderr(&produced));
        let subject = format!("{topic}-value");
        let checked = broker.run(&[
            "schema",
            "check",
            &subject,
            &schema,
            "--registry",
            &registry.url,
        ]);
        assert_eq!(checked.status.success(), exists, "{}", stderr(&checked));
    }
}
