//! Ids, numbers and records of new versions.

use super::{Topic, schema};
use crate::{Registry, Settings};

const INT_1: &str = r#"{"id":1,"version":1,"schema":"\"int\""}"#;

#[test]
fn a_schema_has_one_id_under_all_subjects() {
    Topic::with(&[
        ("POST /subjects/a/versions", r#""int""#, INT_1),
        ("POST /subjects/a/versions", r#""int""#, INT_1),
        (
            "POST /subjects/a/versions",
            r#""long""#,
            r#"{"id":2,"version":2,"schema":"\"long\""}"#,
        ),
        (
            "POST /subjects/b/versions",
            r#""long""#,
            r#"{"id":2,"version":1,"schema":"\"long\""}"#,
        ),
        (
            "POST /subjects/b/versions",
            r#""double""#,
            r#"{"id":3,"version":2,"schema":"\"double\""}"#,
        ),
        ("GET /subjects", "", r#"["a","b"]"#),
        ("GET /subjects/a/versions", "", "[1,2]"),
        ("GET /subjects/a/versions?offset=1&limit=5", "", "[2]"),
    ]);
}

#[test]
fn the_text_is_normal() {
    Topic::with(&[
        (
            "POST /subjects/a/versions",
            &schema(r#" { "type" : "int" } "#, ""),
            INT_1,
        ),
        ("POST /subjects/a/versions", r#""int""#, INT_1),
    ]);
}

#[test]
fn writes_what_confluent_writes() {
    let mut topic = Topic::with(&[("POST /subjects/a/versions", r#""int""#, INT_1)]);
    let key = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    let value = r#"{"subject":"a","version":1,"id":1,"schema":"\"int\"","deleted":false}"#;
    assert_eq!(topic.written(1), [(key.to_owned(), value.to_owned())]);

    let more = r#","metadata":{"properties":{"owner":"me"}},"ruleSet":{"domainRules":[
        {"name":"check","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"true"}]}"#;
    topic.ask("POST /subjects/a/versions", &schema(r#""long""#, more));
    let value = concat!(
        r#"{"subject":"a","version":2,"id":2,"metadata":{"properties":{"owner":"me"}},"#,
        r#""ruleSet":{"domainRules":[{"name":"check","kind":"CONDITION","mode":"WRITE","#,
        r#""type":"CEL","expr":"true","disabled":false}]},"schema":"\"long\"","deleted":false}"#,
    );
    assert_eq!(topic.written(1)[0].1, value);
}

#[test]
fn rules_have_a_kind_and_a_mode() {
    let rule_set = |rules: &str| format!(",\"ruleSet\":{{{rules}}}");
    let without = rule_set(
        r#""domainRules":[{"name":"x","type":"CEL"},{"name":"y","kind":null,"mode":null,"type":"CEL"}]"#,
    );
    let rule = |name| {
        format!(
            r#"{{"name":"{name}","kind":"TRANSFORM","mode":"WRITEREAD","type":"CEL","disabled":false}}"#
        )
    };
    let expected = format!(
        r#"{{"id":1,"version":1,"ruleSet":{{"domainRules":[{},{}]}},"schema":"\"int\""}}"#,
        rule("x"),
        rule("y")
    );
    let migration = rule_set(r#""migrationRules":[{"name":"x","type":"CEL"}]"#);
    Topic::with(&[
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, &without),
            &expected,
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, &migration),
            "42210",
        ),
    ]);
}

#[test]
fn metadata_and_rules_stay_with_later_versions() {
    let metadata = r#","metadata":{"tags":{"x":["PII"]},"properties":{"owner":"me"}}"#;
    let answer = |id, version, text| {
        format!(
            "{{\"id\":{id},\"version\":{version},\"metadata\":{{\"tags\":{{\"x\":[\"PII\"]}},\
             \"properties\":{{\"owner\":\"me\"}}}},\"schema\":\"\\\"{text}\\\"\"}}"
        )
    };
    Topic::with(&[
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, metadata),
            &answer(1, 1, "int"),
        ),
        (
            "POST /subjects/a/versions",
            r#""long""#,
            &answer(2, 2, "long"),
        ),
        (
            "POST /subjects/a/versions",
            r#""long""#,
            &answer(2, 2, "long"),
        ),
        (
            "POST /subjects/b/versions",
            r#""long""#,
            r#"{"id":3,"version":1,"schema":"\"long\""}"#,
        ),
        ("POST /subjects/a/versions", "{}", &answer(2, 2, "long")),
    ]);
}

#[test]
fn a_version_can_be_noted_in_the_metadata() {
    let noted = r#"{"id":2,"version":2,"metadata":{"properties":{"confluent:version":"2"}},"schema":"\"long\""}"#;
    Topic::with(&[
        ("POST /subjects/a/versions", r#""int""#, INT_1),
        (
            "POST /subjects/a/versions",
            &schema(r#""long""#, r#","version":-1"#),
            noted,
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""long""#, r#","version":-1"#),
            noted,
        ),
        ("POST /subjects/a/versions", r#""long""#, noted),
        (
            "POST /subjects/a/versions",
            &schema(r#""double""#, r#","version":5"#),
            "42201",
        ),
        (
            "POST /subjects/a",
            r#""long""#,
            concat!(
                r#"{"subject":"a","version":2,"id":2,"#,
                r#""metadata":{"properties":{"confluent:version":"2"}},"schema":"\"long\""}"#,
            ),
        ),
    ]);
}

/// Clients can name a version by its number in the request, or by the one in its metadata.
#[test]
fn noted_versions_are_found() {
    let noted = |number: &str| {
        format!(",\"metadata\":{{\"properties\":{{\"confluent:version\":\"{number}\"}}}}")
    };
    let other = r#","metadata":{"properties":{"owner":"me"}}"#;
    let mut topic = Topic::default();
    let mut ask = |request: &str, more: &str| {
        let (_, answer) = topic.ask(request, &schema(r#""int""#, more));
        let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
        let metadata = &answer["metadata"]["properties"]["confluent:version"];
        let number = |name: &str| answer[name].as_u64().unwrap_or_default();
        let code = number("error_code");
        (
            number("id") + code,
            number("version"),
            metadata.as_str().unwrap_or_default().to_owned(),
        )
    };
    for (request, more, id, version, metadata) in [
        ("POST /subjects/a/versions", "", 1, 1, ""),
        ("POST /subjects/a/versions", r#","version":-1"#, 1, 1, ""),
        ("POST /subjects/a/versions", r#","version":2"#, 2, 2, "2"),
        ("POST /subjects/a/versions", r#","version":-1"#, 2, 2, "2"),
        ("POST /subjects/a", "", 1, 1, ""),
        ("POST /subjects/a", &noted("1"), 1, 1, ""),
        ("POST /subjects/a", &noted("2"), 2, 2, "2"),
        ("DELETE /subjects/a/versions/1", "", 0, 0, ""),
        ("POST /subjects/a", "", 2, 2, "2"),
        ("POST /subjects/a/versions", "", 2, 2, "2"),
        ("POST /subjects/a/versions", r#","version":3"#, 3, 3, "3"),
        ("POST /subjects/a/versions", r#","version":3"#, 42201, 0, ""),
        ("POST /subjects/a/versions", &noted("-1"), 4, 4, "4"),
        ("POST /subjects/a/versions", &noted("2"), 2, 2, "2"),
        ("POST /subjects/a/versions", &noted("0"), 5, 5, "5"),
        ("POST /subjects/a/versions", r#","metadata":{}"#, 5, 5, "5"),
        ("POST /subjects/a/versions", other, 6, 6, ""),
        ("POST /subjects/a/versions", r#","version":-1"#, 7, 7, "7"),
        ("POST /subjects/a", other, 6, 6, ""),
        ("DELETE /subjects/a/versions/6", "", 0, 0, ""),
        ("POST /subjects/a", other, 7, 7, "7"),
    ] {
        let expected = (id, version, metadata.to_owned());
        assert_eq!(ask(request, more), expected, "{request} {more}");
    }
}

#[test]
fn bad_schemas_are_refused() {
    let duplicate = r#","ruleSet":{"domainRules":[
        {"name":"x","mode":"WRITE","type":"CEL"},{"name":"x","mode":"READ","type":"CEL"}]}"#;
    let upgrade = r#","ruleSet":{"domainRules":[{"name":"x","mode":"UPGRADE","type":"CEL"}]}"#;
    Topic::with(&[
        ("POST /subjects/a/versions", "", "400"),
        (
            "POST /subjects/a/versions",
            r#"{"schema":{"type":"int"}}"#,
            "400",
        ),
        ("POST /subjects/a/versions", "{}", "42201"),
        ("POST /subjects/a/versions", r#""integer""#, "42201"),
        (
            "POST /subjects/a/versions",
            &schema(r#"{"type":"#, ""),
            "42201",
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, r#","schemaType":"XML""#),
            "42201",
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, duplicate),
            "42210",
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, upgrade),
            "42210",
        ),
        ("POST /subjects/__GLOBAL/versions", r#""int""#, "42208"),
        ("POST /subjects/:.sales:/versions", r#""int""#, "42208"),
        ("POST /subjects/a%0Ab/versions", r#""int""#, "42208"),
        ("GET /subjects", "", "[]"),
    ]);
}

#[test]
fn a_schema_fits_into_a_record() {
    let settings = Settings {
        record_bytes_max: 60,
        ..Settings::default()
    };
    let mut topic = Topic {
        registry: Registry::new(settings),
        ..Topic::default()
    };
    topic.play(&[("POST /subjects/a/versions", r#""int""#, "42209")]);
}

#[test]
fn unknown_fields_are_no_error() {
    let more =
        r#","references":[],"metadata":null,"ruleSet":null,"schemaType":"AVRO","new":{"a":1}"#;
    Topic::with(&[
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, more),
            INT_1,
        ),
        ("POST /subjects/a/versions", r#""int""#, INT_1),
    ]);
}
