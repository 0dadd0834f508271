//! What `klamm produce` reads besides plain lines: exports, tables, keys, headers and tombstones.

use std::fs;

use klamm_harness::http::http_address;

use super::{Broker, data_dir, failure, on_terminal, stderr};

#[test]
fn an_export_is_imported_with_all_its_parts() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    for topic in ["from -p 2", "to -p 2", "small"] {
        broker.output_of(&format!("topic create {topic}"));
    }
    broker.produce(
        "from",
        b"\xff\x1b\n\n{\"base64\": \"AA==\"}\n",
        &["-k", "k", "-H", "a=1", "-H", "a: 2", "-p", "1"],
    );
    broker.produce("from", b"gone:\n", &["-K", ":", "-Z", "-p", "1"]);
    broker.output_of("produce from --tombstone x --tombstone y -p 1");
    let shown = broker.output_of("consume from -f %k,%V,%h");
    assert_eq!(
        shown,
        "k,2,a=1,a=2\nk,0,a=1,a=2\nk,18,a=1,a=2\ngone,-1,\nx,-1,\ny,-1,\n"
    );

    let export = broker.output_of("consume from -o json");
    let windows = format!("\u{feff}{}\r\n", export.replace('\n', "\r\n"));
    assert!(
        broker
            .produce("to", windows.as_bytes(), &["--input", "json"])
            .status
            .success()
    );
    assert_eq!(broker.output_of("consume to -o json"), export);

    let refused = broker.produce("small", export.as_bytes(), &["--input", "json"]);
    assert!(
        !refused.status.success() && stderr(&refused).contains("--repartition"),
        "{}",
        stderr(&refused)
    );
    broker.produce(
        "small",
        export.as_bytes(),
        &["--input", "json", "--repartition"],
    );
    assert_eq!(broker.output_of("consume small -f %k,%V,%h"), shown);

    let lines = b"{\"value\": 1}\n{\"value\": 2, \"partition\": 9}\n";
    let half_done = stderr(&broker.produce("small", lines, &["--input", "json"]));
    assert!(
        half_done.contains("another run repeats them"),
        "{half_done}"
    );
}

#[test]
fn a_table_is_encoded_by_a_schema_and_its_export_never_loses_that() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = format!("--registry={}", http_address(&broker.process));
    let files = data_dir();
    let schema = files.path().join("order.avsc");
    let fields = r#"[{"name":"id","type":"long"},{"name":"total","type":"double"}]"#;
    fs::write(
        &schema,
        format!(r#"{{"type":"record","name":"Order","fields":{fields}}}"#),
    )
    .unwrap();
    let with_schema = ["--value-schema", schema.to_str().unwrap(), &registry];
    for topic in ["from", "raw", "encoded"] {
        broker.output_of(&format!("topic create {topic}"));
    }
    let table = "\u{feff}Orders;\r\n;\r\nid;total\r\n7;1.234,5\r\n";
    let produced = broker.produce(
        "from",
        table.as_bytes(),
        &[&["-i", "csv", "--key-column", "id"], &with_schema[..]].concat(),
    );
    assert!(
        stderr(&produced).contains("line 1 is skipped as a title"),
        "{}",
        stderr(&produced)
    );
    let decoded = "{\"id\":7,\"total\":1234.5}\n";
    assert_eq!(
        on_terminal(&broker, &format!("consume from {registry}")),
        decoded
    );
    let bytes = broker.stdout(&["consume", "from", "--filter", "value.id=7", &registry]);
    assert_eq!(bytes[..5], [0, 0, 0, 0, 1]);

    let export = broker.output_of(&format!("consume from -o json {registry}"));
    let refused = broker.produce(
        "encoded",
        export.as_bytes(),
        &["-i", "json", "--transaction"],
    );
    assert!(
        stderr(&refused).contains("line 1: the value was decoded by its schema"),
        "{}",
        stderr(&refused)
    );
    broker.produce(
        "encoded",
        export.as_bytes(),
        &[&["-i", "json"], &with_schema[..]].concat(),
    );
    broker.produce(
        "raw",
        broker.output_of("consume from -o json --raw").as_bytes(),
        &["-i", "json"],
    );
    for topic in ["encoded", "raw"] {
        assert_eq!(broker.stdout(&["consume", topic]), bytes, "{topic}");
    }
    let broken = broker.produce(
        "raw",
        b"a,b\n1,\"open\n",
        &["-i", "csv", "--expect-offset", "1"],
    );
    assert_eq!(
        failure(&broken),
        "klamm: stdin: line 2: a quote is never closed\n"
    );
}

#[test]
fn exported_text_is_encoded_if_a_schema_is_given() {
    let (dir, files) = (data_dir(), data_dir());
    let broker = Broker::start(dir.path());
    let registry = format!("--registry={}", http_address(&broker.process));
    let schema = files.path().join("number.avsc");
    fs::write(&schema, r#""long""#).unwrap();
    broker.output_of("topic create t");
    let args = [
        "-i",
        "json",
        "--value-schema",
        schema.to_str().unwrap(),
        &registry,
    ];
    broker.produce("t", br#"{"offset":0,"value":"7"}"#, &args);
    assert_eq!(broker.stdout(&["consume", "t"]), [0, 0, 0, 0, 1, 14, b'\n']);
}
