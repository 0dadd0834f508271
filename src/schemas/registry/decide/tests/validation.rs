//! Which keys and values a topic with schema validation accepts.

use klamm_model::SchemaRule;
use klamm_model::SchemaValidation::{self, Id, Payload};
use klamm_model::SubjectNameStrategy::{self, RecordName, TopicName, TopicRecordName};
use klamm_schema::{RecordPart, SchemaIdentifier};
use serde_json::Value;

use super::{Topic, schema};
use crate::Validator;

const AVRO: &str =
    r#"{"type":"record","name":"shop.Order","fields":[{"name":"note","type":"string"}]}"#;
const JSON: &str = r#"{"title":"shop.Order","type":"object"}"#;
const PROTOBUF: &str = r#"syntax = "proto2"; package shop;
    message Order { required string note = 1; }
    message Refund { repeated Order orders = 1; }"#;

impl Topic {
    fn register(&mut self, subject: &str, schema_type: &str, text: &str) -> SchemaIdentifier {
        let body = schema(text, &format!(r#","schemaType":"{schema_type}""#));
        let (_, answer) = self.ask(&format!("POST /subjects/{subject}/versions"), &body);
        let id = serde_json::from_str::<Value>(&answer).unwrap()["id"].as_u64();
        SchemaIdentifier::Id(id.expect(&answer) as u32)
    }

    /// Checks values of the topic `orders` as one batch. Each comes with a part of its violation, or with `ok`.
    #[track_caller]
    fn expect(
        &self,
        validation: SchemaValidation,
        strategy: SubjectNameStrategy,
        values: &[(Vec<u8>, &str)],
    ) {
        let rule = SchemaRule {
            validation,
            strategy,
        };
        let mut validator = Validator::new(|| &self.registry, "orders", RecordPart::Value, rule);
        assert_eq!(validator.check(None, [].into_iter()), Ok(()));
        for (value, expected) in values {
            let checked = validator.check(Some(value), [].into_iter());
            let found = checked.map_or_else(|violation| violation.to_string(), |()| "ok".into());
            assert!(found.contains(expected), "{value:?} {found}");
        }
    }
}

#[test]
fn a_value_needs_a_schema_of_its_subject() {
    let mut topic = Topic::default();
    let own = topic.register("orders-value", "AVRO", AVRO);
    let of_keys = topic.register("orders-key", "AVRO", r#""long""#);
    let values = [
        (own.frame(b"anything"), "ok"),
        (
            of_keys.frame(&[2]),
            "schema 2, which isn't registered under the subject orders-value",
        ),
        (of_keys.frame(&[2]), "schema 2"),
        (
            SchemaIdentifier::Id(u32::MAX).frame(&[]),
            "isn't registered",
        ),
        (b"text".into(), "no schema id"),
        (Vec::new(), "no schema id"),
    ];
    topic.expect(Id, TopicName, &values);
    topic.ask("DELETE /subjects/orders-value/versions/1", "");
    topic.expect(Id, TopicName, &[(own.frame(&[0]), "isn't registered")]);
}

#[test]
fn schemas_are_found_by_guid_and_through_an_alias() {
    let mut topic = Topic::default();
    let id = topic.register(":.shop:all", "AVRO", AVRO);
    let (_, answer) = topic.ask("GET /subjects/:.shop:all/versions/1", "");
    let answer: Value = serde_json::from_str(&answer).unwrap();
    let guid = SchemaIdentifier::Guid(answer["guid"].as_str().unwrap().parse().unwrap());
    let both = |verdict| [id, guid].map(|schema| (schema.frame(&[0]), verdict));
    topic.expect(Payload, TopicName, &both("isn't registered"));
    topic.ask("PUT /config/orders-value", r#"{"alias":":.shop:all"}"#);
    topic.expect(Payload, TopicName, &both("ok"));
}

#[test]
fn the_subject_can_be_named_after_the_record() {
    for (schema_type, text) in [("AVRO", AVRO), ("JSON", JSON), ("PROTOBUF", PROTOBUF)] {
        let mut topic = Topic::default();
        let value = topic
            .register("orders-value", schema_type, text)
            .frame(&[0]);
        for (strategy, subject) in [
            (RecordName, "shop.Order"),
            (TopicRecordName, "orders-shop.Order"),
        ] {
            topic.expect(Id, strategy, &[(value.clone(), subject)]);
            topic.register(subject, schema_type, text);
            topic.expect(Id, strategy, &[(value.clone(), "ok")]);
        }
    }
}

#[test]
fn each_protobuf_message_has_a_subject_of_its_own() {
    let mut topic = Topic::default();
    let id = topic.register("shop.Order", "PROTOBUF", PROTOBUF);
    let values = [
        (id.frame(&[0]), "ok"),
        (id.frame(&[2, 2]), "subject shop.Refund"),
        (id.frame(&[2, 4]), "no record name"),
    ];
    topic.expect(Id, RecordName, &values);
}

#[track_caller]
fn expect_payloads(schema_type: &str, text: &str, payloads: &[(&[u8], &str)]) {
    let mut topic = Topic::default();
    let id = topic.register("orders-value", schema_type, text);
    let values = payloads
        .iter()
        .map(|(data, verdict)| (id.frame(data), *verdict));
    topic.expect(Payload, TopicName, &values.collect::<Vec<_>>());
}

#[test]
fn an_avro_payload_must_fit_its_schema() {
    expect_payloads(
        "AVRO",
        AVRO,
        &[
            (b"\x02a", "ok"),
            (b"\x04a", "is truncated (at /note)"),
            (b"\x02\xff", "isn't UTF-8"),
            (b"\x02ab", "1 extra byte"),
        ],
    );
    expect_payloads("AVRO", r#""bytes""#, &[(b"without a length", "ok")]);
}

#[test]
fn a_protobuf_payload_must_fit_its_message() {
    expect_payloads(
        "PROTOBUF",
        PROTOBUF,
        &[
            (b"\0\x0a\x01a", "ok"),
            (b"\0\x0a\x02a", "doesn't match"),
            (b"\x02\x02\x0a\0", "required field shop.Order.note"),
            (b"\x02\x04", "no message [2]"),
        ],
    );
}

#[test]
fn all_encodings_of_protobuf_fields_are_understood() {
    let text = r#"syntax = "proto2"; message M {
        repeated fixed32 numbers = 1; optional string text = 2; map<string, M> more = 3;
        optional group G = 4 { required bool flag = 1; } }"#;
    expect_payloads(
        "PROTOBUF",
        text,
        &[
            (b"\0\x0d1234\x0a\x0812345678", "ok"),
            (b"\0\x0a\x03123", "(at M.numbers)"),
            (b"\0\x12\x01\xff", "isn't UTF-8"),
            (b"\0\x10\x01", "(at M.text)"),
            (b"\0\x1a\x05\x0a\x01k\x12\0", "ok"),
            (b"\0\x1a\x04\x12\x02\x10\x01", "(at M.text)"),
            (b"\0\x23\x08\x01\x24", "ok"),
            (b"\0\x23\x24", "required field M.G.flag"),
            (b"\0\x23\x08\x01", "doesn't match"),
            (b"\0\x78\x01", "ok"),
        ],
    );
}

#[test]
fn a_json_payload_must_fit_its_schema() {
    expect_payloads(
        "JSON",
        JSON,
        &[
            (b"{}", "ok"),
            (b"{", "doesn't match"),
            (b"[]", "doesn't match"),
        ],
    );
}

#[test]
fn the_work_for_a_payload_is_limited() {
    let nulls = r#"{"type":"array","items":"null"}"#;
    expect_payloads(
        "AVRO",
        nulls,
        &[(b"\xfe\xff\xff\xff\xff\x01\0", "zero-length values")],
    );
    expect_payloads(
        "JSON",
        JSON,
        &[(&vec![b' '; (4 << 20) + 1], "at most 4194304")],
    );
    let list = r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#;
    expect_payloads("AVRO", list, &[(&[2; 10_000], "levels deep")]);
}
