//! Records of other registries, old and new ones.

use std::assert_matches;

use super::Topic;
use crate::{Record, RecordError, Registry};

fn replay(records: &[(&str, Option<&str>)]) -> Topic {
    let mut topic = Topic::default();
    for (key, value) in records {
        topic.append(Record {
            key: key.as_bytes().to_vec(),
            value: value.map(|value| value.as_bytes().to_vec()),
        });
    }
    topic
}

#[test]
fn old_records_are_deleted_in_all_forms() {
    let old = r#"{"magic":0,"keytype":"SCHEMA","subject":"a","version":1}"#;
    let usual = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    let value = r#"{"subject":"a","version":1,"id":4,"schema":"\"int\""}"#;
    let mut topic = replay(&[
        (r#"{"magic":0,"keytype":"NOOP"}"#, None),
        (
            r#"{"magic":0,"keytype":"CONFIG","subject":null}"#,
            Some(r#"{"compatibilityLevel":"FULL"}"#),
        ),
        (old, Some(value)),
    ]);
    topic.play(&[
        ("GET /config", "", r#"{"compatibilityLevel":"FULL"}"#),
        (
            "GET /subjects/a/versions/1",
            "",
            r#"{"subject":"a","version":1,"id":4,"schema":"\"int\""}"#,
        ),
        ("DELETE /subjects/a/versions/1", "", "1"),
        ("DELETE /subjects/a/versions/1?permanent=true", "", "1"),
    ]);
    let deleted = |key: &str| (key.to_owned(), "null".to_owned());
    assert_eq!(topic.written(2), [deleted(usual), deleted(old)]);
    topic.play(&[("DELETE /config", "", r#"{"compatibilityLevel":"FULL"}"#)]);
    assert_eq!(
        topic.written(2)[1],
        deleted(r#"{"magic":0,"keytype":"CONFIG","subject":null}"#)
    );
}

#[test]
fn unknown_fields_are_written_again() {
    let key = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    let value = concat!(
        r#"{"subject":"a","version":1,"id":1,"schemaType":"XML","references":null,"#,
        r#""metadata":{"properties":{"a":"b"},"new":1},"ruleSet":null,"schema":"<a/>","#,
        r#""deleted":false,"offset":5,"ts":6,"newer":{"b":[2]}}"#,
    );
    let config = r#"{"subject":"a","compatibilityLevel":"NONE","newer":true}"#;
    let mut topic = replay(&[
        (key, Some(value)),
        (
            r#"{"keytype":"CONFIG","subject":"a","magic":0}"#,
            Some(config),
        ),
        (r#"{"keytype":"FUTURE","name":"x","magic":0}"#, Some("{}")),
    ]);
    topic.ask("DELETE /subjects/a/versions/1", "");
    let expected = concat!(
        r#"{"subject":"a","version":1,"id":1,"schemaType":"XML","#,
        r#""metadata":{"properties":{"a":"b"},"new":1},"schema":"<a/>","#,
        r#""deleted":true,"newer":{"b":[2]}}"#,
    );
    assert_eq!(topic.written(1)[0].1, expected);
    topic.ask("PUT /config/a", r#"{"normalize":true}"#);
    let expected = r#"{"subject":"a","normalize":true,"compatibilityLevel":"NONE","newer":true}"#;
    assert_eq!(topic.written(1)[0].1, expected);
}

#[test]
fn a_text_is_held_once() {
    let mut topic = Topic::default();
    for subject in 0..100 {
        topic.ask(&format!("POST /subjects/s{subject}/versions"), r#""int""#);
    }
    topic.ask("DELETE /subjects/s7/versions/1", "");
    let texts = |subject: &str| {
        topic.registry.state.versions(subject)[0]
            .content
            .text
            .as_ptr()
    };
    assert!((0..100).all(|subject| texts(&format!("s{subject}")) == texts("s0")));
}

#[test]
fn unusable_records_are_skipped() {
    let key = |subject: &str| {
        format!("{{\"keytype\":\"SCHEMA\",\"subject\":\"{subject}\",\"version\":1,\"magic\":1}}")
    };
    let value =
        |text: &str| format!("{{\"subject\":\"a\",\"version\":1,\"id\":1,\"schema\":\"{text}\"}}");
    let mut registry = Registry::default();
    let mut replay = |key: &str, value: &str| {
        let offset = registry.next_offset();
        let result = registry.replay(offset, key.as_bytes(), Some(value.as_bytes()));
        assert_eq!(registry.next_offset(), offset + 1);
        result.map_err(|error| error.to_string())
    };
    assert_eq!(replay(&key("a"), &value("x")), Ok(()));
    for (key, value, expected) in [
        ("", "{}", "its key can't be read: "),
        ("{}", "{}", "its key can't be read: missing field `keytype`"),
        (
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":2}"#,
            "{}",
            "its key can't be read: its magic byte is 2",
        ),
        (&key("b"), "{}", "its value can't be read: missing field"),
        (&key("b"), "\u{feff}{}", "its value can't be read: "),
        (
            &key("b"),
            &value("y"),
            "version 1 of subject 'b' has the id 1 of another schema",
        ),
    ] {
        let result = replay(key, value).unwrap_err();
        assert!(result.starts_with(expected), "{result}");
    }
    let deep = "[".repeat(10_000);
    assert_matches!(
        registry.replay(99, deep.as_bytes(), None),
        Err(RecordError::Unreadable { part: "key", .. })
    );
    assert_eq!(registry.next_offset(), 100);
}
