//! What Java drops without an error is dropped here too, with one warning.

use std::sync::mpsc::{Receiver, channel};

use klamm_connect::Warnings;
use klamm_schema::protobuf::ProtobufSchema;

use super::server::Server;
use super::*;

fn watch(converter: &mut Converter) -> Receiver<String> {
    let (sender, lines) = channel();
    converter.set_warnings(Warnings::new(move |line| {
        sender.send(line.to_owned()).unwrap()
    }));
    lines
}

/// The JSON of a record, and the warnings when it is read twice.
async fn read(mut converter: Converter, bytes: &[u8]) -> (String, String) {
    let lines = watch(&mut converter);
    decode(&mut converter, bytes).await.unwrap();
    let data = decode(&mut converter, bytes).await.unwrap();
    (
        plain_json(&data),
        Vec::from_iter(lines.try_iter()).join("\n"),
    )
}

#[tokio::test]
async fn members_that_the_schema_lacks() {
    let server = Server::new();
    let prefix = server.register("JsonSchema", r#"{"properties":{"id":{"type":"integer"}}}"#);
    let schema = r#"{"type":"struct","fields":[{"field":"id","type":"int64"}]}"#;
    let payload = r#"{"id":1,"extra":2}"#;
    for (converter, bytes) in [
        (
            converter("Json"),
            format!(r#"{{"schema":{schema},"payload":{payload}}}"#).into_bytes(),
        ),
        (
            converter(&format!("Json;schema.content={schema}")),
            payload.into(),
        ),
        (
            server.converter("JsonSchema"),
            [&prefix, payload.as_bytes()].concat(),
        ),
    ] {
        let (json, warnings) = read(converter, &bytes).await;
        assert_eq!(json, r#"{"id":1}"#);
        assert_eq!(
            warnings,
            "topic orders, field extra: the schema lacks it, so it is skipped"
        );
    }
}

#[tokio::test]
async fn repeated_keys() {
    let with_schema =
        r#"Json;schema.content={"type":"struct","fields":[{"field":"a","type":"int8"}]}"#;
    for description in ["Json;schemas.enable=false", with_schema] {
        let (json, warnings) = read(converter(description), br#"{"a":1,"a":2}"#).await;
        assert_eq!(json, r#"{"a":2}"#);
        assert!(warnings.ends_with("twice, and keeps only its last value"));
        assert_eq!(read(converter(description), br#"{"a":1}"#).await.1, "");
    }
}

#[tokio::test]
async fn unknown_fields_and_nanoseconds_in_protobuf() {
    let schema = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Row { google.protobuf.Timestamp exact = 1; google.protobuf.Timestamp fine = 2; }"#;
    let json = r#"{"exact":"1970-01-01T00:00:00.001Z","fine":"1970-01-01T00:00:00.002500Z"}"#;
    let message = ProtobufSchema::parse(schema, &[]).unwrap().encode(json);
    let server = Server::new();
    let bytes = [
        server.register("Protobuf", schema),
        message.unwrap(),
        vec![7 << 3, 1],
    ];
    let (json, warnings) = read(server.converter("Protobuf"), &bytes.concat()).await;
    assert_eq!(json, r#"{"exact":1,"fine":2}"#);
    assert_eq!(
        warnings,
        "topic orders, field 7 of Row: the message doesn't declare it, so it is skipped\n\
         topic orders, field fine: a time is truncated to milliseconds"
    );
}

#[tokio::test]
async fn nulls_that_protobuf_cannot_keep() {
    let data = record(
        "Row",
        [
            ("count", of(Type::Int32).optional(), Value::Null),
            ("day", Schema::date().optional(), Value::Null),
            (
                "tags",
                of(Type::Array(of(Type::String))).optional(),
                Value::Null,
            ),
        ],
    );
    for (description, fields) in [
        ("Protobuf", &["count", "tags"][..]),
        ("Protobuf;optional.for.nullables=true", &["tags"]),
        ("Protobuf;wrapper.for.nullables=true", &["tags"]),
    ] {
        let mut protobuf = Server::new().converter(description);
        let lines = watch(&mut protobuf);
        for _ in 0..2 {
            encode(&mut protobuf, &data).await.unwrap();
        }
        let lines = Vec::from_iter(lines.try_iter());
        assert_eq!(lines.len(), fields.len(), "{lines:?}");
        for (line, field) in lines.iter().zip(fields) {
            assert!(line.contains(&format!("field {field}: null is written as")));
        }
    }
}

#[tokio::test]
async fn null_that_is_read_as_a_default() {
    let record = br#"{"schema":{"type":"int32","optional":true,"default":5},"payload":null}"#;
    let (json, warnings) = read(converter("Json"), record).await;
    assert_eq!(json, "5");
    assert!(warnings.contains("replace.null.with.default"), "{warnings}");
}
