//! The columns of each format.

use klamm::client::ProducerRecord;
use klamm::record::Header;
use klamm_harness::sql::assert_mentions;
use serde_json::{Value, json};

use crate::server::{Server, numbers, record};

pub fn avro(fields: Value) -> String {
    json!({"type": "record", "name": "Row", "fields": fields}).to_string()
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn avro_keeps_its_types_in_queries_and_in_their_topics() {
    let server = Server::start();
    let schema = avro(json!([
        {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 20, "scale": 2}},
        {"name": "due", "type": {"type": "int", "logicalType": "date"}},
        {"name": "paid", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "id", "type": {"type": "string", "logicalType": "uuid"}},
        {"name": "size", "type": {"type": "enum", "name": "Size", "symbols": ["S", "L"]}},
        {"name": "items", "type": {"type": "array", "items": "int"}},
        {"name": "tags", "type": {"type": "map", "values": "string"}},
        {"name": "buyer", "type": {"type": "record", "name": "Buyer", "fields": [{"name": "name", "type": "string"}]}},
        {"name": "note", "type": ["null", "string"]},
        {"name": "either", "type": ["long", "string"]},
    ]));
    let order = json!({
        "price": "123456789012345678.91", "due": "2024-02-29", "paid": "2024-01-31T14:30:00.123+02:00",
        "id": "123e4567-e89b-12d3-a456-426614174000", "size": "L", "items": [7, 8], "tags": {"a": "b"},
        "buyer": {"name": "Zoë"}, "note": null, "either": 5,
    });
    server.create("orders", 1);
    server.send_encoded("orders", "a.avsc", &schema, &order);
    server.run("CREATE STREAM copied AS SELECT * FROM orders");
    let _worker = server.worker("state");
    let expected = "246913578024691357.82,2024-03-01T00:00:00Z,true,123e4567-e89b-12d3-a456-426614174000,L,8,b,Zoë,true,5";
    for topic in ["orders", "copied"] {
        server.await_rows(
            &format!(
                "SELECT price + price, due + INTERVAL '1 day', paid = TIMESTAMP '2024-01-31 \
                 12:30:00.123', id, size,
                    items[2], tags['a'], buyer.name, note IS NULL, either FROM {topic}"
            ),
            &[expected],
        );
    }
    // Skips a field of each type.
    assert_eq!(server.rows("SELECT either FROM orders"), ["5"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn fields_of_avro_are_added_removed_and_widened() {
    let server = Server::start();
    let first = avro(json!([{"name": "n", "type": "int"}, {"name": "removed", "type": "string"}]));
    let second = avro(
        json!([{"name": "added", "type": ["null", "string"], "default": null}, {"name": "n", "type": "long"}]),
    );
    server.create("t", 1);
    server.send_encoded("t", "a.avsc", &first, &json!({"n": 1, "removed": "a"}));
    server.send_encoded(
        "t",
        "a.avsc",
        &second,
        &json!({"n": 5_000_000_000_i64, "added": "b"}),
    );
    let query = "SELECT n + 1, removed, added FROM t ORDER BY n";
    assert_eq!(server.rows(query), ["2,a,", "5000000001,,b"]);

    server.send("t", &["\0\0\0\0\x01\x02\x7e is cut short"]);
    server.sql(&[query]).assert_refused(&["offset 2"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn protobuf_and_json_schema_give_typed_columns() {
    let server = Server::start();
    let protobuf = r#"syntax = "proto3";
        message Order { int64 total_cents = 1; repeated string items = 2; Buyer buyer = 3; optional string note = 4; bool gift = 5; }
        message Buyer { string name = 1; }"#;
    let json_schema = json!({"type": "object", "properties": {
        "total_cents": {"type": "integer"},
        "items": {"type": "array", "items": {"type": "string"}},
        "buyer": {"type": "object", "properties": {"name": {"type": "string"}}},
        "note": {"type": "string"},
        "gift": {"type": "boolean"},
    }});
    let order = json!({"total_cents": 9_007_199_254_740_993_i64, "items": ["tea"], "buyer": {"name": "Ana"}, "gift": false});
    for (topic, file, schema) in [
        ("p", "a.proto", protobuf),
        ("j", "a.json", &json_schema.to_string()),
    ] {
        server.create(topic, 1);
        server.send_encoded(topic, file, schema, &order);
        let query = format!(
            "SELECT total_cents + 2, items[1], buyer.name, note IS NULL, gift FROM {topic}"
        );
        assert_eq!(
            server.rows(&query),
            ["9007199254740995,tea,Ana,true,false"],
            "{file}"
        );
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn protobuf_skips_the_fields_that_a_query_does_not_use() {
    let server = Server::start();
    let schema = r#"syntax = "proto3"; message Row { int64 n = 1; string text = 2; oneof side { int64 a = 3; int64 b = 4; } }"#;
    server.create("p", 1);
    server.send_encoded("p", "a.proto", schema, &json!({"n": 1, "a": 2}));
    // The first message of schema 1, with n = 7, text that isn't UTF-8, and b after a.
    let value = b"\0\0\0\0\x01\0\x08\x07\x12\x01\xff\x18\x05\x20\x06";
    server.write([ProducerRecord::to("p").value(value)]);
    assert_eq!(server.rows("SELECT n, a FROM p ORDER BY n"), ["1,2", "7,"]);
    server
        .sql(&["SELECT max(text) FROM p"])
        .assert_refused(&["offset 1"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_declared_column_finds_a_later_protobuf_field_in_any_case() {
    let server = Server::start();
    server.create("p", 1);
    server.run("CREATE STREAM users AS SELECT userid FROM p AS t (userid BIGINT)");
    let schema = r#"syntax = "proto3"; message Row { int64 userId = 1; }"#;
    server.send_encoded("p", "a.proto", schema, &json!({"userId": 7}));
    let _worker = server.worker("state");
    server.await_rows("SELECT userid FROM users", &["7"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn json_has_the_fields_of_all_sampled_records() {
    let server = Server::start();
    server.fill(
        "page-views",
        &[
            r#"k|{"userId": 1, "took": 1, "mixed": 7, "page": {"path": "/\u00e4"}, "_key": "own"}"#,
            r#"{"took": 2.5, "mixed": "seven", "userId": null, "tags": ["a", "b"]}"#,
        ],
    );
    let select = r#"SELECT USERID, took + 0.25, mixed, page.path, tags[2], _key, "value._key" FROM "page-views" ORDER BY _offset"#;
    assert_eq!(
        server.rows(select),
        ["1,1.25,7,/ä,,k,own", ",2.75,seven,,b,,"]
    );
    assert_mentions(
        &server.run(r#"SHOW TABLES; DESCRIBE "page-views""#),
        &["page-views", "userId", "tags", "_offset"],
    );
    server
        .sql(&["SELECT * FROM absent"])
        .assert_refused(&["absent"]);
    assert!(!server.topics().contains(&"absent".into()));
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn json_outside_of_the_sample_is_read_correctly_or_named_by_its_offset() {
    let server = Server::start();
    for (topic, odd) in [
        ("changed", r#"{"n":0.5}"#),
        ("added", r#"{"n":1,"extra":"x"}"#),
        ("broken", r#"{"n":"#),
    ] {
        let mut lines = numbers([1; 100]);
        lines[57] = odd.into();
        server.fill(topic, &lines);
    }
    let sampled = |size, query| server.csv(&["--sample", size, query]);
    sampled("5", "SELECT sum(n) FROM changed").assert_refused(&["offset 57"]);
    assert_eq!(
        sampled("all", "SELECT sum(n) FROM changed").rows(),
        ["99.5"]
    );
    assert_eq!(
        sampled("5", "SELECT sum(n) FROM changed AS c (n DOUBLE)").rows(),
        ["99.5"]
    );

    sampled("5", "SELECT * FROM added").assert_refused(&["offset 57", "extra"]);
    assert_eq!(sampled("5", "SELECT sum(n) FROM added").rows(), ["100"]);
    assert_eq!(
        sampled("all", "SELECT * FROM added WHERE extra = 'x'").rows(),
        ["1,x"]
    );

    sampled("all", "SELECT sum(n) FROM broken").assert_refused(&["offset 57"]);
    let skipping = server.csv(&["--skip-malformed", "SELECT sum(n) FROM broken"]);
    assert_eq!(skipping.rows(), ["99"]);
    assert_mentions(&skipping.stderr(), &["1 malformed"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn other_values_keys_and_headers_are_text() {
    let server = Server::start();
    let headers = [Header {
        key: "trace-id",
        value: Some(b"abc"),
    }];
    server.create("t", 1);
    server.write([
        record("t", "k|plain words").headers(&headers),
        ProducerRecord::to("t").key(b"\xfe").value(b"\xff\x01"),
    ]);
    assert_eq!(
        server.rows("SELECT _key, _value, _headers['trace-id'] FROM t ORDER BY _offset"),
        ["k,plain words,abc", r"\xfe,\xff01,"]
    );
    assert_eq!(
        server.objects("SELECT * FROM t WHERE _offset = 0"),
        [json!({"_value": "plain words", "_offset": 0})]
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn an_overflow_is_an_error() {
    let server = Server::start();
    server.fill("t", &numbers([i64::MAX, 1]));
    for query in ["SELECT n + 1 FROM t", "SELECT n * 2 FROM t"] {
        server.sql(&[query]).assert_refused(&["verflow"]);
    }
    server
        .sql(&["SELECT sum(n) FROM t"])
        .assert_refused(&["out of range"]);
}
