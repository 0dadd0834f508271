//! Tags in the texts of schemas.

use serde_json::{Value, json};

use super::Topic;

const AVRO: &str = r#"{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"int"},
    {"name":"to","type":["null",{"type":"record","name":"Person","fields":[{"name":"mail","type":"string"}]}]}]}"#;

const PROTOBUF: &str = r#"syntax = "proto3"; package shop;
    message Order { int32 id = 1 [(confluent.field_meta).doc = "kept"]; message Person { oneof way { string mail = 1; } } }"#;

const JSON: &str = r#"{"type":"object","properties":{"id":{"type":"integer"},
    "to":{"oneOf":[{"type":"object","properties":{"mail":{"type":"string"}}},{"type":"null"}]},
    "notes":{"type":["null","array"],"items":{"type":"object","properties":{"text":{}}}}}}"#;

fn tags(entity_type: &str, path: &str, tags: &[&str]) -> Value {
    json!({"schemaEntity": {"entityPath": path, "entityType": entity_type}, "tags": tags})
}

impl Topic {
    fn with_schema(schema_type: &str, text: &str) -> Topic {
        let mut topic = Topic::default();
        topic.json(
            "POST /subjects/a/versions",
            json!({"schemaType": schema_type, "schema": text}),
        );
        topic
    }

    fn json(&mut self, request: &str, body: Value) -> Value {
        let (status, answer) = self.ask(request, &body.to_string());
        assert_eq!(status, 200, "{request} {body}: {answer}");
        serde_json::from_str(&answer).unwrap()
    }

    fn latest_tags(&mut self, query: &str) -> Value {
        let request = format!("GET /subjects/a/versions/latest?findTags={query}");
        self.json(&request, Value::Null)["schemaTags"].take()
    }
}

#[test]
fn tags_are_added_found_and_removed_in_each_format() {
    for (schema_type, text, record, written, field) in [
        (
            "AVRO",
            AVRO,
            "shop.Order",
            "Person.mail",
            "shop.Person.mail",
        ),
        (
            "PROTOBUF",
            PROTOBUF,
            "Order",
            ".Order.Person.way.mail",
            "Order.Person.mail",
        ),
        (
            "JSON",
            JSON,
            "object",
            "object.to.oneof.1.object.mail",
            "object.to.oneof.1.object.mail",
        ),
        (
            "JSON",
            JSON,
            "object",
            "object.notes.array.object.text",
            "object.notes.anyof.0.array.object.text",
        ),
    ] {
        let mut topic = Topic::with_schema(schema_type, text);
        let first = topic.json("GET /subjects/a/versions/1", Value::Null);
        let of_record = tags("sr_record", record, &["OWNED"]);
        let added = json!([of_record, tags("sr_field", written, &["PII", "PRIVATE"])]);
        // A repeated request adds no third version.
        for _ in 0..2 {
            let second = topic.json(
                "POST /subjects/a/versions/1/tags",
                json!({"tagsToAdd": added}),
            );
            assert_eq!((&second["id"], &second["version"]), (&json!(2), &json!(2)));
            assert_eq!(second["metadata"]["properties"]["confluent:version"], "2");
        }
        let of_field = tags("sr_field", field, &["PII", "PRIVATE"]);
        assert_eq!(topic.latest_tags("*"), json!([of_record, of_field]));
        assert_eq!(topic.latest_tags("PII"), json!([of_field]));
        let by_id = topic.json("GET /schemas/ids/2?findTags=OWNED", Value::Null);
        assert_eq!(by_id["schemaTags"], json!([of_record]));

        let removal = json!({"newVersion": 3, "tagsToRemove": added});
        let third = topic.json("POST /subjects/a/versions/latest/tags", removal);
        assert_eq!(third["schema"], first["schema"]);
    }
}

#[test]
fn tags_are_written_where_confluents_serialisers_look_for_them() {
    for (schema_type, text, path, expected) in [
        (
            "AVRO",
            AVRO,
            "shop.Order.id",
            r#"{"name":"id","type":"int","confluent:tags":["PII"]}"#,
        ),
        (
            "JSON",
            JSON,
            "object.id",
            r#""id":{"type":"integer","confluent:tags":["PII"]}"#,
        ),
        (
            "PROTOBUF",
            PROTOBUF,
            "Order.id",
            r#"[(confluent.field_meta)={doc:"kept",tags:["PII"]}]"#,
        ),
    ] {
        let change = json!({"tagsToAdd": [tags("sr_field", path, &["PII"])]});
        let changed =
            Topic::with_schema(schema_type, text).json("POST /subjects/a/versions/1/tags", change);
        let text = changed["schema"].as_str().unwrap().replace([' ', '\n'], "");
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_registration_can_add_tags_and_keep_those_of_the_latest_version() {
    let mut topic = Topic::default();
    let id = json!([tags("sr_field", "shop.Order.id", &["KEY"])]);
    topic.json(
        "POST /subjects/a/versions",
        json!({"schema": AVRO, "schemaTagsToAdd": id}),
    );
    let next = AVRO.replace("int", "long");
    let second = topic.json(
        "POST /subjects/a/versions",
        json!({"schema": next, "propagateSchemaTags": true}),
    );
    assert_eq!(second["version"], 2);
    assert_eq!(topic.latest_tags("*"), id);
}

#[test]
fn rules_are_merged_and_removed() {
    let mut topic = Topic::with_schema("AVRO", AVRO);
    let rule = |name| json!({"domainRules": [{"name": name, "type": "ENCRYPT"}]});
    let path = "POST /subjects/a/versions/latest/tags";
    topic.json(path, json!({"ruleSet": rule("one")}));
    topic.json(path, json!({"rulesToMerge": rule("two")}));
    let changed = topic.json(
        path,
        json!({"rulesToMerge": rule("three"), "rulesToRemove": ["one"]}),
    );
    let rules = changed["ruleSet"]["domainRules"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(rules.iter().map(|rule| &rule["name"])),
        ["two", "three"]
    );
}

#[test]
fn wrong_changes_are_refused() {
    let unknown = json!({"tagsToAdd": [tags("sr_field", "shop.Order.nothing", &["PII"])]});
    Topic::with_schema("AVRO", AVRO).play(&[
        (
            "POST /subjects/a/versions/1/tags",
            &unknown.to_string(),
            "42201",
        ),
        (
            "POST /subjects/a/versions/1/tags",
            r#"{"newVersion":3}"#,
            "42201",
        ),
        (
            "POST /subjects/a/versions/1/tags",
            r#"{"ruleSet":{},"rulesToRemove":[]}"#,
            "42210",
        ),
        ("POST /subjects/a/versions/2/tags", "{}", "40402"),
        ("POST /subjects/b/versions/1/tags", "{}", "40401"),
        ("GET /subjects/a/versions/1/tags", "", "405"),
        (
            "PUT /mode/a",
            r#"{"mode":"READONLY"}"#,
            r#"{"mode":"READONLY"}"#,
        ),
        ("POST /subjects/a/versions/1/tags", "{}", "42205"),
    ]);
}
