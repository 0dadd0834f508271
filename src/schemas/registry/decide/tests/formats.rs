//! Schemas of the formats other than Avro.

use super::{Topic, schema};

const PROTOBUF: &str = r#","schemaType":"PROTOBUF""#;
const JSON: &str = r#","schemaType":"JSON""#;

#[test]
fn the_type_is_answered() {
    let text = r#"{"type":"object"}"#;
    let body = schema(text, r#","schemaType":"JSON""#);
    let quoted = serde_json::to_string(text).unwrap();
    let registered = format!(r#"{{"id":1,"version":1,"schemaType":"JSON","schema":{quoted}}}"#);
    let found =
        format!(r#"{{"subject":"a","version":1,"id":1,"schemaType":"JSON","schema":{quoted}}}"#);
    let by_id = format!(r#"{{"schemaType":"JSON","schema":{quoted}}}"#);
    let mut topic = Topic::with(&[
        ("POST /subjects/a/versions", &body, &registered),
        ("POST /subjects/a", &body, &found),
        ("GET /subjects/a/versions/1", "", &found),
        ("GET /schemas/ids/1", "", &by_id),
        ("POST /subjects/a", &schema(text, ""), "42201"),
    ]);
    let value = format!(
        r#"{{"subject":"a","version":1,"id":1,"schemaType":"JSON","schema":{quoted},"deleted":false}}"#
    );
    assert_eq!(topic.written(1)[0].1, value);
    topic.play(&[(
        "POST /subjects/b/versions",
        &schema(r#"{"type":"#, r#","schemaType":"JSON""#),
        "42201",
    )]);
}

/// Clients in Python and JavaScript send and read descriptors.
#[test]
fn a_descriptor_is_the_same_schema() {
    let text = "syntax = \"proto3\";\npackage shop;\n\nmessage Order {\n  int64 id = 1;\n}\n";
    let mut topic = Topic::default();
    let (status, answer) = topic.ask("POST /subjects/a/versions", &schema(text, PROTOBUF));
    assert_eq!(status, 200, "{answer}");
    let (_, descriptor) = topic.ask("GET /subjects/a/versions/1/schema?format=serialized", "");
    assert!(!descriptor.contains("syntax"), "{descriptor}");
    assert_eq!(
        topic.ask("GET /schemas/ids/1/schema", ""),
        (200, text.to_owned())
    );
    for request in ["POST /subjects/a", "POST /subjects/a/versions"] {
        let (status, answer) = topic.ask(request, &schema(&descriptor, PROTOBUF));
        assert!(
            status == 200 && answer.contains(r#""id":1,"#),
            "{request}: {answer}"
        );
    }
    topic.play(&[("GET /subjects/a/versions", "", "[1]")]);
}

/// Clients remember a schema from the answer, and couldn't read another form of it.
#[test]
fn a_registered_descriptor_is_not_answered_as_text() {
    let text = "syntax = \"proto3\";\n\nmessage Order {\n  int64 id = 1;\n}\n";
    let mut topic = Topic::default();
    topic.ask("POST /subjects/a/versions", &schema(text, PROTOBUF));
    let (_, descriptor) = topic.ask("GET /subjects/a/versions/1/schema?format=serialized", "");
    let body = schema(&descriptor, PROTOBUF);
    let without_text = r#"{"id":1,"version":1,"schemaType":"PROTOBUF"}"#;
    let with_descriptor =
        format!(r#"{{"id":1,"version":1,"schemaType":"PROTOBUF","schema":"{descriptor}"}}"#);
    topic.play(&[
        ("POST /subjects/a/versions", &body, without_text),
        ("POST /subjects/b/versions", &body, without_text),
        (
            "POST /subjects/b/versions?format=serialized",
            &body,
            &with_descriptor,
        ),
    ]);
}

/// The version in the answer, or the error's code.
fn outcome(topic: &mut Topic, request: &str, body: &str) -> (u64, u64) {
    let (_, answer) = topic.ask(request, body);
    let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
    let number = |name: &str| answer[name].as_u64().unwrap_or_default();
    (number("version"), number("error_code"))
}

#[test]
fn reserved_names_of_json_schemas_are_checked_on_demand() {
    let body = schema(r#"{"properties":{"$$a":{"type":"string"}}}"#, JSON);
    let mut topic = Topic::default();
    let mut ask = |request: &str, body: &str| outcome(&mut topic, request, body);
    assert_eq!(ask("POST /subjects/a/versions", &body), (1, 0));
    ask("PUT /config/b", r#"{"validateFields":true}"#);
    assert_eq!(ask("POST /subjects/b/versions", &body), (0, 42201));
}

/// Confluent's registry takes any JSON as a schema that comes with an id.
#[test]
fn imported_json_schemas_are_not_checked() {
    let bad = r#"{"type":"any","required":true}"#;
    let remote = r#"{"properties":{"a":{"$ref":"http://x/a"}}}"#;
    let more = |id: u32| format!(",\"schemaType\":\"JSON\",\"id\":{id}");
    let mut topic = Topic::default();
    let mut ask = |request: &str, body: &str| outcome(&mut topic, request, body);
    ask("PUT /mode", r#"{"mode":"IMPORT"}"#);
    for (subject, text, id) in [("a", bad, 1), ("b", remote, 2)] {
        let request = format!("POST /subjects/{subject}/versions");
        assert_eq!(ask(&request, &schema(text, &more(id))), (1, 0), "{text}");
        let spaced = text.replace(':', " : ").replace("http : ", "http:");
        assert_eq!(ask(&request, &schema(&spaced, &more(id))), (1, 0), "{text}");
    }
    let no_json = schema("{", &more(3));
    assert_eq!(ask("POST /subjects/a/versions", &no_json), (0, 42201));

    ask("PUT /mode", r#"{"mode":"READWRITE"}"#);
    let spaced = remote.replace(",", ", ").replace("{\"$", "{ \"$");
    assert_eq!(ask("POST /subjects/b", &schema(&spaced, JSON)), (1, 0));
    let next = r#"{"properties":{"a":true,"b":{"type":"string"}},"additionalProperties":true}"#;
    assert_eq!(
        ask("POST /subjects/a/versions", &schema(next, JSON)),
        (0, 42201),
        "the first version can't be compared"
    );
    let next = r#"{"properties":{"a":{}}}"#;
    assert_eq!(
        ask("POST /subjects/b/versions", &schema(next, JSON)),
        (2, 0)
    );
}
