//! Records with schemas: `klamm produce --value-schema` and `klamm consume --output json`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use klamm_harness::http::{get, http_address, request};
use klamm_harness::node::free_address;
use serde_json::{Value, json};

use super::{Broker, data_dir, stderr};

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
        self.consume_with(topic, &[])
    }

    fn consume_with(&self, topic: &str, more: &[&str]) -> (Vec<[Value; 2]>, String) {
        let args = [
            "consume",
            topic,
            "--output",
            "json",
            "--registry",
            &self.url,
        ];
        let output = self.broker.run(&[&args, more].concat());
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

#[test]
fn logical_types_are_read_and_printed_as_people_write_them() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "prices"]);
    let schema = r#"{"type":"record","name":"Price","fields":[
        {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
        {"name":"day","type":["null",{"type":"int","logicalType":"date"}],"default":null}]}"#;
    let schema = schema_file(dir.path(), "price.avsc", schema);
    let lines = "{\"price\":\"12.34\"}\n{\"price\":12.345}";
    let refused = stderr(&registry.produce("prices", lines, &["--value-schema", &schema]));
    let reason = "line 2: the value can't be encoded: decimal(9,2) has at most 2 digits after the point: 12.345 (at /price)";
    assert!(refused.contains(reason), "{refused}");
    assert_eq!(
        broker.stdout(&["consume", "prices"]),
        b"\0\0\0\0\x01\x04\x04\xd2\0\n"
    );

    let standard = json!({"price": "û.", "day": {"int": 19782}});
    let args = ["--value-schema", "latest", "--avro-json", "standard"];
    let produced = registry.produce("prices", &standard.to_string(), &args);
    assert!(produced.status.success(), "{}", stderr(&produced));
    let second = |args| registry.consume_with("prices", args).0[1][1].take();
    assert_eq!(second(&[]), json!({"price": "-12.34", "day": "2024-02-29"}));
    assert_eq!(
        second(&["--avro-json", "underlying"]),
        json!({"price": "û.", "day": 19782})
    );
    assert_eq!(second(&["--avro-json", "standard"]), standard);
}

#[test]
fn a_value_that_does_not_fit_is_refused_with_its_line_and_field_in_each_format() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    let avro = r#"{"type":"record","name":"M","fields":[{"name":"weight","type":"float"}]}"#;
    for (file, schema) in [
        ("m.proto", "message M { optional float weight = 1; }"),
        ("m.avsc", avro),
        ("m.json", r#"{"properties":{"weight":{"maximum":1e38}}}"#),
    ] {
        broker.stdout(&["topic", "create", file]);
        let schema = schema_file(dir.path(), file, schema);
        let lines = "{\"weight\":1}\n\n{\"weight\":1e39}";
        let refused = registry.produce(file, lines, &["--value-schema", &schema]);
        let message = stderr(&refused);
        assert_eq!(refused.status.code(), Some(1), "{message}");
        assert!(
            message.contains("line 3: ") && message.contains("(at /weight)"),
            "{message}"
        );
    }
}

#[test]
fn an_any_of_an_unknown_type_does_not_hide_its_record() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "events"]);
    let proto = r#"syntax = "proto3"; import "google/protobuf/any.proto";
        message Event { int32 id = 1; google.protobuf.Any detail = 2; }"#;
    let file = schema_file(dir.path(), "event.proto", proto);
    broker.stdout(&[
        "schema",
        "register",
        "events-value",
        &file,
        "--registry",
        &registry.url,
    ]);
    // No byte of it may be a newline, so the tag of the type's URL has two bytes.
    let record = b"\0\0\0\0\x01\0\x08\x07\x12\x0b\x8a\0\x03t/X\x12\x03abc";
    broker.produce("events", record, &[]);
    let expected = json!({"id": 7, "detail": {"@type": "t/X", "value": "YWJj"}});
    assert_eq!(registry.consume("events").0[0][1], expected);
}

#[test]
fn a_subject_in_a_context_is_written_by_its_own_schema() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "numbers"]);
    // Both have the id 1.
    for (subject, schema) in [("other", r#""float""#), (":.sales:numbers", r#""int""#)] {
        let file = schema_file(dir.path(), "number.avsc", schema);
        for which in [&file, "latest"] {
            let args = ["--value-schema", which, "--value-subject", subject];
            let produced = registry.produce("numbers", "2", &args);
            assert!(produced.status.success(), "{}", stderr(&produced));
        }
    }
    let written = broker.stdout(&["consume", "numbers"]);
    assert!(
        written.ends_with(&b"\0\0\0\0\x01\x04\n".repeat(2)),
        "{written:?}"
    );
}

/// Passes GET requests on to the registry. Returns its own address and their paths.
fn recording_proxy(broker: &Broker) -> (String, mpsc::Receiver<String>) {
    let registry = http_address(&broker.process);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, paths) = mpsc::channel();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head[0].split(' ').nth(1).unwrap();
            sender.send(path.to_owned()).unwrap();
            let (status, body) = get(registry, path);
            write!(
                stream,
                "HTTP/1.1 {status} \r\nConnection: close\r\n\r\n{body}"
            )
            .unwrap();
        }
    });
    (address, paths)
}

#[test]
fn references_are_named_when_registering_and_each_is_fetched_once() {
    const FILES: usize = 6;
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let direct = Registry::of(&broker);
    broker.stdout(&["topic", "create", "deep"]);
    // Each file imports all before it.
    let (mut imports, mut fields, mut references) = (String::new(), String::new(), Vec::new());
    for n in 1..=FILES {
        let text = format!("syntax = \"proto3\"; {imports} message M{n} {{ {fields} }}");
        let file = schema_file(dir.path(), "m.proto", &text);
        for command in ["register", "check"] {
            let subject = format!("m{n}");
            let mut args = vec![
                "schema",
                command,
                &subject,
                &file,
                "--registry",
                &direct.url,
            ];
            args.extend(references.iter().map(String::as_str));
            broker.stdout(&args);
        }
        imports += &format!("import \"lib/{n}.proto\";");
        fields += &format!("M{n} m{n} = {n};");
        references.push(format!(
            "--reference=lib/{n}.proto=m{n}{}",
            [":1", ""][n % 2]
        ));
    }
    let (url, paths) = recording_proxy(&broker);
    let proxied = Registry {
        broker: &broker,
        url,
    };
    let value = json!({"m5": {"m1": {}}});
    let args = [
        "--value-schema",
        "latest",
        "--value-subject",
        &format!("m{FILES}"),
    ];
    let produced = proxied.produce("deep", &value.to_string(), &args);
    assert!(produced.status.success(), "{}", stderr(&produced));
    let paths = Vec::from_iter(paths.try_iter());
    assert_eq!(paths.len(), FILES, "{paths:#?}");
}

/// The second version of x is reached through c, which the first reference, b, has too.
#[test]
fn of_two_versions_of_a_file_the_nearest_reference_counts() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "a"]);
    for (subject, references, message) in [
        ("x", &[][..], "X { int32 old = 1; }"),
        ("x", &[], "X { int32 old = 1; int32 new = 2; }"),
        ("c", &["x:2"], "C { X x = 1; }"),
        ("b", &["c:1"], "B { C c = 1; }"),
        ("d", &["x:1"], "D { X x = 1; }"),
        ("a-value", &["b:1", "c:1", "d:1"], "A { C c = 1; }"),
    ] {
        let imports = String::from_iter(
            references
                .iter()
                .map(|it| format!("import \"{}\";", &it[..1])),
        );
        let text = format!("syntax = \"proto3\"; {imports} message {message}");
        let file = schema_file(dir.path(), "m.proto", &text);
        let named = Vec::from_iter(
            references
                .iter()
                .map(|it| format!("--reference={}={it}", &it[..1])),
        );
        let mut args = vec![
            "schema",
            "register",
            subject,
            &file,
            "--registry",
            &registry.url,
        ];
        args.extend(named.iter().map(String::as_str));
        broker.stdout(&args);
    }
    let value = json!({"c": {"x": {"old": 1, "new": 2}}});
    let produced = registry.produce("a", &value.to_string(), &["--value-schema", "latest"]);
    assert!(produced.status.success(), "{}", stderr(&produced));
    assert_eq!(registry.consume("a").0[0][1], value);
}

#[test]
fn an_invalid_schema_does_not_hide_the_records_of_others() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = Registry::of(&broker);
    broker.stdout(&["topic", "create", "mixed"]);
    let invalid = json!({"id": 1, "schemaType": "PROTOBUF", "schema": "message M {} message M {}"});
    for (method, path, body) in [
        ("PUT", "/mode", json!({"mode": "IMPORT"})),
        ("POST", "/subjects/mixed-value/versions", invalid),
        (
            "POST",
            "/subjects/mixed-value/versions",
            json!({"id": 2, "schema": "\"int\""}),
        ),
    ] {
        let answer = request(
            http_address(&broker.process),
            method,
            path,
            &body.to_string(),
        )
        .unwrap();
        assert_eq!(answer.0, 200, "{}", answer.1);
    }
    broker.produce("mixed", b"\0\0\0\0\x01\0\n\0\0\0\0\x02\x0e", &[]);
    let (records, message) = registry.consume("mixed");
    assert_eq!(records[1][1], 7);
    assert!(message.contains("schema 1 are shown as bytes"), "{message}");
}
