//! Modes, and imports.

use super::{Topic, schema};

const INT: &str = r#"{"id":1,"version":1,"schema":"\"int\""}"#;

#[test]
fn read_only_subjects_do_not_change() {
    Topic::with(&[
        ("GET /mode", "", r#"{"mode":"READWRITE"}"#),
        ("GET /mode/a", "", "40409"),
        (
            "GET /mode/a?defaultToGlobal=true",
            "",
            r#"{"mode":"READWRITE"}"#,
        ),
        ("POST /subjects/a/versions", r#""int""#, INT),
        (
            "PUT /mode/a",
            r#"{"mode":"readonly"}"#,
            r#"{"mode":"readonly"}"#,
        ),
        ("GET /mode/a", "", r#"{"mode":"READONLY"}"#),
        ("POST /subjects/a/versions", r#""int""#, INT),
        ("POST /subjects/a/versions", r#""long""#, "42205"),
        ("DELETE /subjects/a", "", "42205"),
        ("DELETE /subjects/a/versions/1", "", "42205"),
        ("PUT /config/a", r#"{"compatibility":"NONE"}"#, "42205"),
        ("POST /subjects/b/versions", r#""int""#, INT),
        ("DELETE /mode/a", "", r#"{"mode":"READONLY"}"#),
        ("DELETE /mode/a", "", "40401"),
        ("DELETE /subjects/a", "", "[1]"),
        ("PUT /mode", r#"{"mode":"CLOSED"}"#, "42204"),
        ("PUT /mode", "{}", "400"),
        ("PUT /mode", r#"{"mode":"FORWARD"}"#, "42204"),
    ]);
}

#[test]
fn an_override_holds_for_all() {
    Topic::with(&[
        (
            "PUT /mode/a",
            r#"{"mode":"READWRITE"}"#,
            r#"{"mode":"READWRITE"}"#,
        ),
        (
            "PUT /mode",
            r#"{"mode":"READONLY"}"#,
            r#"{"mode":"READONLY"}"#,
        ),
        ("POST /subjects/a/versions", r#""int""#, INT),
        ("POST /subjects/b/versions", r#""int""#, "42205"),
        (
            "PUT /mode",
            r#"{"mode":"READONLY_OVERRIDE"}"#,
            r#"{"mode":"READONLY_OVERRIDE"}"#,
        ),
        ("POST /subjects/a/versions", r#""long""#, "42205"),
        ("DELETE /mode", "", r#"{"mode":"READONLY_OVERRIDE"}"#),
        ("GET /mode", "", r#"{"mode":"READWRITE"}"#),
    ]);
}

#[test]
fn contexts_have_modes() {
    Topic::with(&[
        (
            "PUT /contexts/sales/mode",
            r#"{"mode":"READONLY"}"#,
            r#"{"mode":"READONLY"}"#,
        ),
        (
            "PUT /mode/:.sales:b",
            r#"{"mode":"READWRITE"}"#,
            r#"{"mode":"READWRITE"}"#,
        ),
        ("POST /subjects/:.sales:a/versions", r#""int""#, "42205"),
        ("POST /subjects/:.sales:b/versions", r#""int""#, INT),
        ("POST /subjects/a/versions", r#""int""#, INT),
        (
            "DELETE /mode/:.sales:?recursive=true",
            "",
            r#"{"mode":"READONLY"}"#,
        ),
        ("GET /mode/:.sales:b", "", "40409"),
        ("DELETE /mode/:.sales:?recursive=true", "", "{}"),
        (
            "PUT /mode/:.__GLOBAL:",
            r#"{"mode":"FORWARD"}"#,
            r#"{"mode":"FORWARD"}"#,
        ),
        (
            "GET /mode/:.sales:b?defaultToGlobal=true",
            "",
            r#"{"mode":"FORWARD"}"#,
        ),
    ]);
}

#[test]
fn an_import_gives_ids_and_versions() {
    let int = schema(r#""int""#, r#","id":17,"version":3"#);
    let imported = r#"{"id":17,"version":3,"schema":"\"int\""}"#;
    Topic::with(&[
        ("POST /subjects/a/versions", &int, "42205"),
        (
            "PUT /mode/a",
            r#"{"mode":"IMPORT"}"#,
            r#"{"mode":"IMPORT"}"#,
        ),
        ("POST /subjects/a/versions", r#""int""#, "42205"),
        ("POST /subjects/a/versions", &int, imported),
        ("POST /subjects/a/versions", &int, imported),
        (
            "POST /subjects/a/versions",
            &schema(r#""string""#, r#","id":17"#),
            "42205",
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""string""#, r#","id":5"#),
            r#"{"id":5,"version":4,"schema":"\"string\""}"#,
        ),
        (
            "POST /subjects/a/versions",
            &schema(r#""int""#, r#","id":17,"version":5"#),
            r#"{"id":17,"version":5,"schema":"\"int\""}"#,
        ),
        ("POST /subjects/a/versions", &int, imported),
        ("GET /subjects/a/versions", "", "[3,4,5]"),
        (
            "POST /subjects/b/versions",
            r#""int""#,
            r#"{"id":17,"version":1,"schema":"\"int\""}"#,
        ),
        (
            "POST /subjects/b/versions",
            r#""long""#,
            r#"{"id":18,"version":2,"schema":"\"long\""}"#,
        ),
    ]);
}

#[test]
fn ids_and_versions_do_not_overflow() {
    let max = schema(r#""int""#, r#","id":2147483647,"version":2147483647"#);
    let registered = r#"{"id":2147483647,"version":2147483647,"schema":"\"int\""}"#;
    Topic::with(&[
        (
            "PUT /mode/a",
            r#"{"mode":"IMPORT"}"#,
            r#"{"mode":"IMPORT"}"#,
        ),
        ("POST /subjects/a/versions", &max, registered),
        (
            "POST /subjects/a/versions",
            &schema(r#""long""#, r#","id":2"#),
            "50001",
        ),
        ("POST /subjects/b/versions", r#""long""#, "50001"),
    ]);
}

#[test]
fn an_import_begins_without_schemas() {
    let mut topic = Topic::with(&[
        ("POST /subjects/a/versions", r#""int""#, INT),
        ("PUT /mode", r#"{"mode":"IMPORT"}"#, "42205"),
        ("DELETE /subjects/a", "", "[1]"),
        ("PUT /mode", r#"{"mode":"IMPORT"}"#, r#"{"mode":"IMPORT"}"#),
    ]);
    let expected = [
        (
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            "null",
        ),
        (r#"{"keytype":"CLEAR_SUBJECT","magic":0}"#, "{}"),
        (r#"{"keytype":"MODE","magic":0}"#, r#"{"mode":"IMPORT"}"#),
    ];
    assert_eq!(
        topic.written(3),
        expected.map(|(key, value)| (key.to_owned(), value.to_owned()))
    );
    topic.play(&[
        ("GET /schemas/ids/1", "", "40403"),
        (
            "PUT /mode",
            r#"{"mode":"READWRITE"}"#,
            r#"{"mode":"READWRITE"}"#,
        ),
        (
            "POST /subjects/a/versions",
            r#""int""#,
            r#"{"id":2,"version":1,"schema":"\"int\""}"#,
        ),
        (
            "PUT /mode/a?force=true",
            r#"{"mode":"IMPORT"}"#,
            r#"{"mode":"IMPORT"}"#,
        ),
        ("PUT /mode/a", r#"{"mode":null}"#, "{}"),
        ("GET /mode/a", "", "40409"),
    ]);
}
