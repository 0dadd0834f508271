//! `klamm produce`, Confluent's serializers, the PostgreSQL source with each converter, and a continuous query.

use std::fs::File;
use std::process::Command;

use klamm::client::ProducerRecord;
use klamm::serdes::PlainFormat;
use klamm_harness::Connect;
use serde_json::{Value, json};

use super::{ROW, Topic};
use crate::formats::avro;
use crate::postgres::start_source;
use crate::postgresql::PostgreSql;
use crate::server::Server;

pub fn write_all(server: &Server, database: &PostgreSql) -> Vec<Topic> {
    let mut topics = from_postgres(server, database);
    for (format, converter, versions) in [
        ("avsc", "AvroConverter", avro_versions()),
        ("proto", "ProtobufConverter", protobuf_versions()),
        ("json", "JsonSchemaConverter", json_versions()),
    ] {
        let names = ["produce", "confluent"].map(|writer| format!("{writer}_{format}"));
        names.iter().for_each(|it| server.create(it, 1));
        for (schema, row) in versions {
            server.send_encoded(&names[0], &format!("a.{format}"), &schema, &row);
        }
        copy_with_confluent(server, &names[0], &names[1]);
        topics.extend(names.map(|name| Topic { name, converter }));
    }
    server.run("CREATE STREAM result AS SELECT * FROM produce_proto");
    server.await_rows("SELECT count(*) FROM result", &["2"]);
    topics.push(Topic {
        name: "result".into(),
        converter: "AvroConverter",
    });
    topics
}

fn row(price_field: &str, price: Value, due: Value) -> Value {
    json!({
        "id": 1, "big": 9_007_199_254_740_993_i64, price_field: price, "due": due, "placed": "2026-07-01T02:00:00.25Z",
        "ratio": 0.1, "is_paid": true, "name": "Zoë",
    })
}

/// The second version renames a field, widens one, and adds one whose default the first record needs.
fn avro_versions() -> [(String, Value); 2] {
    let mut fields = vec![
        json!({"name": "id", "type": "int"}),
        json!({"name": "cost", "type": {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}}),
        json!({"name": "big", "type": "long"}),
        json!({"name": "due", "type": {"type": "int", "logicalType": "date"}}),
        json!({"name": "placed", "type": {"type": "long", "logicalType": "timestamp-millis"}}),
        json!({"name": "ratio", "type": "double"}),
        json!({"name": "is_paid", "type": "boolean"}),
    ];
    let [mut old, new] = ["cost", "price"].map(|it| row(it, json!("-19.99"), json!("1969-12-31")));
    old.as_object_mut().unwrap().remove("name");
    let first = avro(json!(fields));
    fields[0]["type"] = json!("long");
    (fields[1]["name"], fields[1]["aliases"]) = (json!("price"), json!(["cost"]));
    fields.push(json!({"name": "name", "type": "string", "default": "Zoë"}));
    [(first, old), (avro(json!(fields)), new)]
}

fn protobuf_schema(id: &str, price: &str, added: &str) -> String {
    format!(
        r#"syntax = "proto3";
            import "confluent/meta.proto"; import "confluent/type/decimal.proto";
            import "google/protobuf/timestamp.proto"; import "google/type/date.proto";
            message Row {{
              {id} id = 1; int64 big = 2; google.type.Date due = 3; google.protobuf.Timestamp placed = 4;
              confluent.type.Decimal {price} = 5 [(confluent.field_meta) = {{ params: [{{ key: "scale", value: "2" }}] }}];
              double ratio = 6; bool is_paid = 7; string name = 8; {added}
            }}"#
    )
}

fn protobuf_versions() -> [(String, Value); 2] {
    [
        ("int32", "cost", ""),
        ("int64", "price", "string note = 9;"),
    ]
    .map(|(id, price, added)| {
        let schema = protobuf_schema(id, price, added);
        let decimal = json!({"value": "+DE=", "scale": 2});
        let date = json!({"year": 1969, "month": 12, "day": 31});
        (schema, row(price, decimal, date))
    })
}

fn json_versions() -> [(String, Value); 2] {
    let mut schema = json!({"title": "Row", "type": "object", "additionalProperties": false, "properties": {
        "id": {"type": "integer"}, "big": {"type": "integer"}, "price": {"type": "number"}, "ratio": {"type": "number"},
        "due": {"type": "string", "format": "date"}, "placed": {"type": "string", "format": "date-time"},
        "is_paid": {"type": "boolean"}, "name": {"type": "string"},
    }});
    let first = schema.to_string();
    schema["properties"]["note"] = json!({"type": "string"});
    [first, schema.to_string()].map(|it| (it, row("price", json!(-19.99), json!("1969-12-31"))))
}

/// Its deserializers read the records, and its serializers register the schemas and write them again.
fn copy_with_confluent(server: &Server, from: &str, to: &str) {
    server.write_file(
        "hex",
        &server
            .klamm(&["consume", from, "--value-format=hex"], "")
            .stdout(),
    );
    let output = Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/connect/converters/peer.sh"
    ))
    .args([&format!("http://{}", server.node.http), to])
    .stdin(File::open(server.home.path().join("hex")).unwrap())
    .output()
    .unwrap();
    for line in klamm_harness::sql::Ended(output).stdout().lines() {
        let value = PlainFormat::Hex
            .encode(line.split_once('\t').unwrap().1)
            .unwrap();
        server.write([ProducerRecord::to(to).value(&value)]);
    }
}

/// With Kafka Connect's own types for times. `postgres.rs` has Debezium's.
fn from_postgres(server: &Server, database: &PostgreSql) -> Vec<Topic> {
    database.sql(&format!(
        "CREATE TABLE t (id int PRIMARY KEY, big bigint, price numeric(10, 2), due date,
            placed timestamp(3), ratio float8, is_paid boolean, name text);
        INSERT INTO t VALUES ('{}')",
        ROW.map(|it| it.1).join("', '")
    ));
    let converters = [
        "JsonConverter",
        "AvroConverter",
        "JsonSchemaConverter",
        "ProtobufConverter",
    ];
    let topics = converters.map(|converter| {
        let mut settings = json!({
            "value.converter": converter, "time.precision.mode": "connect",
            // Otherwise the change of the key's type would delete the row and copy it again.
            "klamm.exact": "false",
            "transforms": "row",
            "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
        });
        if converter == "JsonSchemaConverter" {
            settings["value.converter.object.additional.properties"] = json!("false");
        }
        let prefix = converter.to_lowercase();
        start_source(server, database, &prefix, settings);
        Topic {
            name: format!("{prefix}.public.t"),
            converter,
        }
    });
    let await_records = |count| {
        topics
            .iter()
            .for_each(|it| drop(Connect::of(&server.node).await_records(&it.name, count)))
    };
    await_records(1);
    database.sql("ALTER TABLE t ADD note text, ALTER id TYPE bigint; UPDATE t SET note = 'new'");
    await_records(2);
    topics.into()
}
