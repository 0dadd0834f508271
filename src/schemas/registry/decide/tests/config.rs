//! Configs at all levels.

use super::{Topic, schema};

#[test]
fn subjects_have_the_config_above_them() {
    Topic::with(&[
        ("GET /config", "", r#"{"compatibilityLevel":"BACKWARD"}"#),
        ("GET /config/a", "", "40408"),
        (
            "GET /config/a?defaultToGlobal=true",
            "",
            r#"{"compatibilityLevel":"BACKWARD"}"#,
        ),
        (
            "PUT /config",
            r#"{"compatibility":"full","normalize":true}"#,
            r#"{"normalize":true,"compatibility":"FULL"}"#,
        ),
        (
            "GET /config/a?defaultToGlobal=true",
            "",
            r#"{"normalize":true,"compatibilityLevel":"FULL"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"compatibility":"NONE"}"#,
            r#"{"compatibility":"NONE"}"#,
        ),
        ("GET /config/a", "", r#"{"compatibilityLevel":"NONE"}"#),
        (
            "GET /config/a?defaultToGlobal=true",
            "",
            r#"{"normalize":true,"compatibilityLevel":"NONE"}"#,
        ),
        ("DELETE /config/a", "", r#"{"compatibilityLevel":"NONE"}"#),
        ("DELETE /config/a", "", "40401"),
        (
            "DELETE /config",
            "",
            r#"{"normalize":true,"compatibilityLevel":"FULL"}"#,
        ),
        ("GET /config", "", r#"{"compatibilityLevel":"BACKWARD"}"#),
    ]);
}

#[test]
fn contexts_have_configs() {
    Topic::with(&[
        (
            "PUT /config",
            r#"{"compatibility":"NONE"}"#,
            r#"{"compatibility":"NONE"}"#,
        ),
        (
            "PUT /config/:.sales:",
            r#"{"compatibility":"FULL"}"#,
            r#"{"compatibility":"FULL"}"#,
        ),
        (
            "GET /contexts/sales/config",
            "",
            r#"{"compatibilityLevel":"FULL"}"#,
        ),
        (
            "GET /config/:.sales:a?defaultToGlobal=true",
            "",
            r#"{"compatibilityLevel":"FULL"}"#,
        ),
        (
            "GET /config/:.other:a?defaultToGlobal=true",
            "",
            r#"{"compatibilityLevel":"BACKWARD"}"#,
        ),
        (
            "PUT /config/:.__GLOBAL:",
            r#"{"compatibility":"FORWARD"}"#,
            r#"{"compatibility":"FORWARD"}"#,
        ),
        (
            "GET /config/:.other:a?defaultToGlobal=true",
            "",
            r#"{"compatibilityLevel":"FORWARD"}"#,
        ),
        (
            "GET /config/a?defaultToGlobal=true",
            "",
            r#"{"compatibilityLevel":"NONE"}"#,
        ),
        ("GET /config/:.:", "", r#"{"compatibilityLevel":"NONE"}"#),
    ]);
}

#[test]
fn a_change_leaves_the_rest() {
    Topic::with(&[
        (
            "PUT /config/a",
            r#"{"compatibility":"FULL","compatibilityGroup":"x"}"#,
            r#"{"compatibility":"FULL","compatibilityGroup":"x"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"normalize":false}"#,
            r#"{"normalize":false,"compatibility":"FULL","compatibilityGroup":"x"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"compatibilityGroup":null}"#,
            r#"{"normalize":false,"compatibility":"FULL"}"#,
        ),
        ("PUT /config/a", r#"{"compatibility":"UPWARD"}"#, "42203"),
        ("PUT /config/a", r#"{"compatibility":1}"#, "42203"),
        ("PUT /config/a", r#"{"normalize":"maybe"}"#, "400"),
        ("PUT /config/a", "[]", "400"),
        (
            "PUT /config/__GLOBAL",
            r#"{"compatibility":"FULL"}"#,
            "42208",
        ),
        (
            "GET /config/a",
            "",
            r#"{"normalize":false,"compatibilityLevel":"FULL"}"#,
        ),
    ]);
}

/// Clients that change what they have read send the level under both names.
#[test]
fn compatibility_counts_more_than_compatibility_level() {
    Topic::with(&[
        (
            "PUT /config/a",
            r#"{"compatibilityLevel":"full"}"#,
            r#"{"compatibility":"FULL"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"compatibilityLevel":"FULL","compatibility":"NONE"}"#,
            r#"{"compatibility":"NONE"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"compatibilityLevel":"FULL","compatibility":null}"#,
            "{}",
        ),
    ]);
}

#[test]
fn new_schemas_can_keep_the_rules_for_stored_ones() {
    let bad_default =
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}"#;
    let remote = r#"{"properties":{"a":{"$ref":"http://x/a"}}}"#;
    let json = r#","schemaType":"JSON""#;
    let mut topic = Topic::default();
    for (subject, text, more) in [("a", bad_default, ""), ("b", remote, json)] {
        let request = format!("POST /subjects/{subject}/versions");
        let body = schema(text, more);
        topic.play(&[(&request, &body, "42201")]);
        let config = format!("PUT /config/{subject}");
        topic.ask(&config, r#"{"validateNewSchemas":false}"#);
        assert_eq!(topic.ask(&request, &body).0, 200, "{text}");
    }
}

#[test]
fn policies_without_effect_are_refused() {
    let mut topic = Topic::with(&[
        (
            "PUT /config",
            r#"{"compatibilityPolicy":"STRICT"}"#,
            r#"{"compatibilityPolicy":"STRICT"}"#,
        ),
        (
            "PUT /config/a",
            r#"{"compatibilityPolicy":"LOGICAL"}"#,
            "42203",
        ),
        ("PUT /config", r#"{"compatibilityPolicy":null}"#, "{}"),
    ]);
    let (_, answer) = topic.ask("PUT /config", r#"{"compatibilityPolicy":"LENIENT"}"#);
    let expected = "The compatibility policy LENIENT isn't supported, only STRICT";
    assert!(answer.contains(expected), "{answer}");
}

#[test]
fn writes_what_confluent_writes() {
    let mut topic = Topic::default();
    topic.ask("PUT /config", r#"{"compatibility":"NONE"}"#);
    topic.ask(
        "PUT /config/a",
        r#"{"alias":"b","defaultMetadata":{"properties":{"x":"y"}}}"#,
    );
    topic.ask("DELETE /config/a", "");
    let expected = [
        (
            r#"{"keytype":"CONFIG","magic":0}"#,
            r#"{"compatibilityLevel":"NONE"}"#,
        ),
        (
            r#"{"keytype":"CONFIG","subject":"a","magic":0}"#,
            r#"{"subject":"a","alias":"b","defaultMetadata":{"properties":{"x":"y"}}}"#,
        ),
        (r#"{"keytype":"CONFIG","subject":"a","magic":0}"#, "null"),
    ];
    assert_eq!(
        topic.written(3),
        expected.map(|(key, value)| (key.to_owned(), value.to_owned()))
    );
}

#[test]
fn an_alias_stands_for_a_subject() {
    let mut topic = Topic::with(&[
        (
            "PUT /config/old",
            r#"{"alias":"new"}"#,
            r#"{"alias":"new"}"#,
        ),
        (
            "POST /subjects/old/versions",
            r#""int""#,
            r#"{"id":1,"version":1,"schema":"\"int\""}"#,
        ),
        ("GET /subjects", "", r#"["new"]"#),
        (
            "GET /subjects/old/versions/1",
            "",
            r#"{"subject":"new","version":1,"id":1,"schema":"\"int\""}"#,
        ),
        (
            "GET /schemas/ids/1?subject=old",
            "",
            r#"{"subject":"new","version":1,"schema":"\"int\""}"#,
        ),
        ("GET /schemas?subjectPrefix=old", "", "[]"),
    ]);
    let with_alias =
        r#"[{"subject":"new","version":1,"id":1,"schema":"\"int\"","aliases":["old"]}]"#;
    topic.play(&[
        (
            "GET /schemas?subjectPrefix=old&aliases=true",
            "",
            with_alias,
        ),
        ("GET /schemas?aliases=true", "", with_alias),
        ("DELETE /subjects/old", "", "[1]"),
        ("GET /subjects", "", "[]"),
    ]);
}

#[test]
fn defaults_and_overrides_complete_new_versions() {
    let config = r#"{
        "defaultMetadata":{"properties":{"owner":"nobody","team":"x"}},
        "overrideMetadata":{"properties":{"level":"1"}},
        "defaultRuleSet":{"domainRules":[{"name":"r","type":"CEL"}]}}"#;
    let more = r#","metadata":{"properties":{"owner":"me","level":"2"}}"#;
    let expected = concat!(
        r#"{"id":1,"version":1,"metadata":{"properties":{"level":"1","owner":"me","team":"x"}},"#,
        r#""ruleSet":{"domainRules":[{"name":"r","kind":"TRANSFORM","mode":"WRITEREAD","#,
        r#""type":"CEL","disabled":false}]},"schema":"\"int\""}"#,
    );
    let mut topic = Topic::default();
    assert_eq!(topic.ask("PUT /config/a", config).0, 200);
    topic.play(&[
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, more),
            expected,
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, more),
            expected,
        ),
        ("POST /subjects/a/versions", r#""int""#, expected),
        ("GET /subjects/a/versions", "", "[1]"),
        (
            "PUT /config/a",
            r#"{"overrideRuleSet":{"domainRules":[{"name":"r"}]}}"#,
            "42210",
        ),
    ]);
}
