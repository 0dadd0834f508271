//! Levels, and what a test says.

use super::{Topic, schema};
use crate::Record;

const YES: &str = r#"{"is_compatible":true}"#;
const NO: &str = r#"{"is_compatible":false}"#;

/// Three versions that were registered without a check.
fn int_long_string(level: &str) -> Topic {
    let mut topic = Topic::default();
    topic.ask("PUT /config", r#"{"compatibility":"NONE"}"#);
    for text in [r#""int""#, r#""long""#, r#""string""#] {
        assert_eq!(topic.ask("POST /subjects/a/versions", text).0, 200);
    }
    topic.ask("PUT /config", &format!("{{\"compatibility\":\"{level}\"}}"));
    topic
}

#[test]
fn levels_say_which_versions_count() {
    // A double reads an int and a long; bytes and strings read each other.
    for (level, subject, text, is_compatible) in [
        ("NONE", "a", r#""null""#, true),
        ("BACKWARD", "a", r#""bytes""#, true),
        ("BACKWARD", "a", r#""double""#, false),
        ("BACKWARD_TRANSITIVE", "a", r#""bytes""#, false),
        ("FORWARD", "a", r#""bytes""#, true),
        ("FORWARD", "a", r#""double""#, false),
        ("FORWARD_TRANSITIVE", "a", r#""bytes""#, false),
        ("FULL", "a", r#""bytes""#, true),
        ("FULL_TRANSITIVE", "a", r#""bytes""#, false),
        ("FULL_TRANSITIVE", "new", r#""null""#, true),
    ] {
        let mut topic = int_long_string(level);
        let test = format!("POST /compatibility/subjects/{subject}/versions");
        topic.play(&[(&test, text, if is_compatible { YES } else { NO })]);
        let (status, answer) = topic.ask(&format!("POST /subjects/{subject}/versions"), text);
        assert_eq!(
            status,
            if is_compatible { 200 } else { 409 },
            "{level} {text}: {answer}"
        );
    }
}

#[test]
fn one_version_can_be_compared() {
    let test = |version| format!("POST /compatibility/subjects/a/versions/{version}");
    int_long_string("BACKWARD").play(&[
        (&test("1"), r#""double""#, YES),
        (&test("2"), r#""double""#, YES),
        (&test("3"), r#""double""#, NO),
        (&test("latest"), r#""double""#, NO),
        (&test("4"), r#""double""#, "40402"),
        (&test("0"), r#""double""#, "42202"),
        (&test("1"), r#""integer""#, "42201"),
        (
            "POST /compatibility/subjects/new/versions/latest",
            r#""double""#,
            YES,
        ),
        (
            "POST /compatibility/subjects/new/versions/1",
            r#""double""#,
            "40402",
        ),
    ]);
}

#[test]
fn says_why_not() {
    let mut topic = int_long_string("BACKWARD");
    let test = "POST /compatibility/subjects/a/versions?verbose=true";
    let (_, answer) = topic.ask(test, r#""double""#);
    for part in [
        r#"{"is_compatible":false,"messages":["{errorType:'TYPE_MISMATCH', description:'"#,
        r#""{oldSchemaVersion: 3}","{oldSchema: '\"string\"'}","#,
        r#""{validateFields: 'false', compatibility: 'BACKWARD'}"]}"#,
    ] {
        assert!(answer.contains(part), "{answer}");
    }
    let (_, answer) = topic.ask(test, r#""integer""#);
    assert!(
        answer.starts_with(r#"{"is_compatible":false,"messages":["Invalid schema of type AVRO"#)
    );
    topic.play(&[(
        test,
        r#""string""#,
        r#"{"is_compatible":true,"messages":[]}"#,
    )]);

    let (status, answer) = topic.ask("POST /subjects/a/versions", r#""double""#);
    let start = concat!(
        r#"{"error_code":409,"message":"Schema being registered is incompatible with an earlier "#,
        r#"schema for subject \"a\", details: [{errorType:'TYPE_MISMATCH'"#,
    );
    assert!(status == 409 && answer.starts_with(start), "{answer}");
}

#[test]
fn formats_cannot_change() {
    let mut topic = Topic::default();
    let value =
        r#"{"subject":"a","version":1,"id":1,"schemaType":"JSON","schema":"{}","deleted":false}"#;
    topic.append(Record {
        key: br#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#.to_vec(),
        value: Some(value.into()),
    });
    topic.play(&[
        ("POST /compatibility/subjects/a/versions", r#""int""#, NO),
        ("POST /subjects/a/versions", r#""int""#, "409"),
    ]);
}

#[test]
fn a_group_is_compared_alone() {
    let more = |group| format!(",\"metadata\":{{\"properties\":{{\"major\":\"{group}\"}}}}");
    let mut topic = Topic::default();
    topic.ask(
        "PUT /config/a",
        r#"{"compatibilityGroup":"major","compatibility":"BACKWARD"}"#,
    );
    for (text, group, status) in [
        (r#""int""#, "1", 200),
        (r#""string""#, "1", 409),
        (r#""string""#, "2", 200),
        (r#""long""#, "1", 200),
        (r#""long""#, "2", 409),
    ] {
        let (actual, answer) = topic.ask("POST /subjects/a/versions", &schema(text, &more(group)));
        assert_eq!(actual, status, "{text} {group}: {answer}");
    }
}

#[test]
fn reserved_fields_stay_reserved() {
    let more =
        |names| format!(",\"metadata\":{{\"properties\":{{\"confluent:reserved\":\"{names}\"}}}}");
    let mut topic = Topic::default();
    topic.ask("PUT /config/a", r#"{"validateFields":true}"#);
    for (names, status) in [("x, y", 200), ("x", 409), ("x, y, z", 200)] {
        let text = if names == "x, y" {
            r#""int""#
        } else {
            r#""long""#
        };
        let (actual, answer) = topic.ask("POST /subjects/a/versions", &schema(text, &more(names)));
        assert_eq!(actual, status, "{names}: {answer}");
    }
}

#[test]
fn reserved_fields_are_not_used() {
    let mut topic = Topic::default();
    topic.ask("PUT /config/a", r#"{"validateFields":true}"#);
    let more = r#","metadata":{"properties":{"confluent:reserved":"x"}}"#;
    let json = r#","schemaType":"JSON","metadata":{"properties":{"confluent:reserved":"x"}}"#;
    let protobuf: &str = &json.replace("JSON", "PROTOBUF");
    for (text, more, status) in [
        (
            "syntax = \"proto3\"; message M { int32 x = 1; }",
            protobuf,
            409,
        ),
        (
            r#"{"type":"record","name":"R","fields":[{"name":"x","type":"int"}]}"#,
            more,
            409,
        ),
        (
            r#"{"type":"object","properties":{"x":{"type":"string"}}}"#,
            json,
            409,
        ),
        (
            r#"{"type":"record","name":"R","fields":[{"name":"y","type":"int"}]}"#,
            more,
            200,
        ),
    ] {
        let (actual, answer) = topic.ask("POST /subjects/a/versions", &schema(text, more));
        assert_eq!(actual, status, "{text}: {answer}");
    }
}

#[test]
fn a_check_can_be_skipped() {
    let mut topic = int_long_string("BACKWARD");
    topic.play(&[
        ("POST /subjects/a/versions", r#""double""#, "409"),
        (
            "POST /subjects/a/versions?force=true",
            r#""double""#,
            r#"{"id":4,"version":4,"schema":"\"double\""}"#,
        ),
    ]);
}
