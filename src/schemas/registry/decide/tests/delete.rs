//! Deletion, soft and for good.

use super::Topic;
use crate::{Registry, Settings};

const INT: &str = r#"{"id":1,"version":1,"schema":"\"int\""}"#;
const LONG: &str = r#"{"id":2,"version":2,"schema":"\"long\""}"#;

fn two_versions() -> Topic {
    Topic::with(&[
        ("POST /subjects/a/versions", r#""int""#, INT),
        ("POST /subjects/a/versions", r#""long""#, LONG),
    ])
}

#[test]
fn a_subject_goes_in_two_steps() {
    let mut topic = two_versions();
    topic.play(&[
        ("DELETE /subjects/b", "", "40401"),
        ("DELETE /subjects/a?permanent=true", "", "40405"),
        ("DELETE /subjects/a", "", "[1,2]"),
    ]);
    let expected = (
        r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#.to_owned(),
        r#"{"subject":"a","version":2}"#.to_owned(),
    );
    assert_eq!(topic.written(1), [expected]);
    topic.play(&[
        ("DELETE /subjects/a", "", "40404"),
        ("GET /subjects", "", "[]"),
        ("GET /subjects?deleted=true", "", r#"["a"]"#),
        ("GET /subjects?deletedOnly=true", "", r#"["a"]"#),
        ("GET /subjects/a/versions", "", "40401"),
        ("GET /subjects/a/versions?deleted=true", "", "[1,2]"),
        (
            "GET /subjects/a/versions?deleted=true&deletedAsNegative=true",
            "",
            "[-1,-2]",
        ),
        ("GET /subjects/a/versions/1", "", "40401"),
        (
            "GET /subjects/a/versions/1?deleted=true",
            "",
            r#"{"subject":"a","version":1,"id":1,"schema":"\"int\"","deleted":true}"#,
        ),
        ("POST /subjects/a", r#""int""#, "40401"),
        (
            "GET /schemas/ids/1",
            "",
            r#"{"schema":"\"int\"","deleted":true}"#,
        ),
        (
            "PUT /mode/a",
            r#"{"mode":"READWRITE"}"#,
            r#"{"mode":"READWRITE"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"normalize":true}"#,
            r#"{"normalize":true}"#,
        ),
        ("DELETE /subjects/a?permanent=true", "", "[1,2]"),
        ("GET /subjects?deleted=true", "", "[]"),
        ("GET /schemas/ids/1", "", "40403"),
        ("GET /mode/a", "", "40409"),
        ("GET /config/a", "", "40408"),
    ]);
    let keys: Vec<String> = topic.written(4).into_iter().map(|(key, _)| key).collect();
    let expected = [
        r#"{"keytype":"SCHEMA","subject":"a","version":2,"magic":1}"#,
        r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
        r#"{"keytype":"MODE","subject":"a","magic":0}"#,
        r#"{"keytype":"CONFIG","subject":"a","magic":0}"#,
    ];
    assert_eq!(keys, expected);
}

#[test]
fn a_version_goes_in_two_steps() {
    let mut topic = two_versions();
    topic.play(&[
        ("DELETE /subjects/a/versions/3", "", "40402"),
        ("DELETE /subjects/b/versions/3", "", "40401"),
        ("DELETE /subjects/a/versions/0", "", "42202"),
        ("DELETE /subjects/a/versions/2?permanent=true", "", "40407"),
        ("DELETE /subjects/a/versions/latest", "", "2"),
    ]);
    let value = r#"{"subject":"a","version":2,"id":2,"schema":"\"long\"","deleted":true}"#;
    assert_eq!(topic.written(1)[0].1, value);
    topic.play(&[
        ("DELETE /subjects/a/versions/2", "", "40406"),
        ("GET /subjects/a/versions", "", "[1]"),
        ("GET /subjects/a/versions/2", "", "40402"),
        ("GET /subjects/a/versions?deletedOnly=true", "", "[2]"),
        (
            "GET /subjects/a/versions?deletedAsNegative=true",
            "",
            "[1,-2]",
        ),
        ("DELETE /subjects/a/versions/2?permanent=true", "", "2"),
        ("DELETE /subjects/a/versions/2?permanent=true", "", "40402"),
        ("DELETE /subjects/a/versions/1", "", "1"),
        ("DELETE /subjects/a/versions/1?permanent=true", "", "1"),
        ("GET /subjects?deleted=true", "", "[]"),
    ]);
}

#[test]
fn a_deleted_schema_comes_back_with_its_id() {
    let mut topic = two_versions();
    topic.play(&[
        ("DELETE /subjects/a", "", "[1,2]"),
        (
            "POST /subjects/a/versions",
            r#""int""#,
            r#"{"id":1,"version":3,"schema":"\"int\""}"#,
        ),
        ("GET /subjects/a/versions?deleted=true", "", "[2,3]"),
        (
            "GET /schemas/ids/1/versions?deleted=true",
            "",
            r#"[{"subject":"a","version":3}]"#,
        ),
    ]);
    let (key, value) = topic.written(2).remove(0);
    assert_eq!(
        key,
        r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#
    );
    assert_eq!(value, "null");
}

#[test]
fn ids_are_not_given_twice() {
    two_versions().play(&[
        ("DELETE /subjects/a", "", "[1,2]"),
        ("DELETE /subjects/a?permanent=true", "", "[1,2]"),
        (
            "POST /subjects/a/versions",
            r#""string""#,
            r#"{"id":3,"version":1,"schema":"\"string\""}"#,
        ),
    ]);
}

/// The tombstones of all versions don't fit into one batch.
#[test]
fn many_versions_go_in_parts() {
    let settings = Settings {
        record_bytes_max: 1000,
        ..Settings::default()
    };
    let mut topic = Topic {
        registry: Registry::new(settings),
        ..Topic::default()
    };
    let numbers: Vec<u32> = (1..=50).collect();
    let numbers = serde_json::to_string(&numbers).unwrap();
    let add_and_delete = |topic: &mut Topic| {
        topic.ask("PUT /config/a", r#"{"compatibility":"NONE"}"#);
        for size in 1..=50 {
            let text = format!(r#"{{"type":"fixed","name":"F","size":{size}}}"#);
            let (status, answer) =
                topic.ask("POST /subjects/a/versions", &super::schema(&text, ""));
            assert_eq!(status, 200, "{answer}");
        }
        topic.play(&[("DELETE /subjects/a", "", &numbers)]);
    };

    add_and_delete(&mut topic);
    topic.play(&[
        ("DELETE /subjects/a?permanent=true", "", &numbers),
        ("GET /subjects?deleted=true", "", "[]"),
        ("GET /config/a", "", "40408"),
    ]);
    let keys: Vec<String> = topic.written(51).into_iter().map(|(key, _)| key).collect();
    assert!(keys[0].contains(r#""version":50,"#), "{}", keys[0]);
    assert!(keys[49].contains(r#""version":1,"#), "{}", keys[49]);

    add_and_delete(&mut topic);
    let import = r#"{"mode":"IMPORT"}"#;
    topic.play(&[
        ("PUT /mode", import, import),
        ("GET /mode", "", import),
        ("GET /subjects?deleted=true", "", "[]"),
    ]);
}

#[test]
fn the_id_of_a_removed_schema_is_not_given_again_after_compaction() {
    let mut topic = Topic::default();
    for (subject, version) in [("a", ""), (":.other:a", "/versions/1")] {
        topic.ask(&format!("POST /subjects/{subject}/versions"), r#""int""#);
        topic.ask(&format!("DELETE /subjects/{subject}{version}"), "");
        topic.ask(
            &format!("DELETE /subjects/{subject}{version}?permanent=true"),
            "",
        );
    }
    let mut compacted = Topic::default();
    for (at, record) in topic.records.iter().enumerate() {
        if topic.records[at + 1..]
            .iter()
            .all(|later| later.key != record.key)
        {
            compacted.append(record.clone());
        }
    }
    for subject in ["b", ":.other:b"] {
        let (_, answer) = compacted.ask(&format!("POST /subjects/{subject}/versions"), r#""long""#);
        assert!(answer.contains(r#""id":2"#), "{answer}");
    }
}
