//! Contexts in names and paths.

use super::Topic;

const INT: &str = r#"{"id":1,"version":1,"schema":"\"int\""}"#;

fn topic() -> Topic {
    Topic::with(&[
        (
            "POST /subjects/a/versions",
            r#""long""#,
            r#"{"id":1,"version":1,"schema":"\"long\""}"#,
        ),
        ("POST /subjects/:.sales:a/versions", r#""int""#, INT),
        ("POST /contexts/.sales/subjects/b/versions", r#""int""#, INT),
        ("POST /contexts/shop/subjects/c/versions", r#""int""#, INT),
    ])
}

#[test]
fn each_context_has_its_subjects_and_ids() {
    topic().play(&[
        ("GET /contexts", "", r#"[".",".sales",".shop"]"#),
        ("GET /contexts?contextPrefix=.sa", "", r#"[".sales"]"#),
        (
            "GET /contexts/sales/contexts",
            "",
            r#"[".",".sales",".shop"]"#,
        ),
        (
            "GET /subjects",
            "",
            r#"[":.sales:a",":.sales:b",":.shop:c","a"]"#,
        ),
        ("GET /subjects?subjectPrefix=", "", r#"["a"]"#),
        (
            "GET /subjects?subjectPrefix=:.sales:",
            "",
            r#"[":.sales:a",":.sales:b"]"#,
        ),
        (
            "GET /subjects?subjectPrefix=:.s",
            "",
            r#"[":.sales:a",":.sales:b",":.shop:c"]"#,
        ),
        (
            "GET /subjects?subjectPrefix=:*:a",
            "",
            r#"[":.sales:a","a"]"#,
        ),
        (
            "GET /contexts/sales/subjects",
            "",
            r#"[":.sales:a",":.sales:b"]"#,
        ),
        (
            "GET /contexts/:.sales:/subjects?subjectPrefix=b",
            "",
            r#"[":.sales:b"]"#,
        ),
        ("GET /contexts/:.:/subjects", "", r#"["a"]"#),
        ("GET /contexts/sales/schemas/ids/1/schema", "", r#""int""#),
        ("GET /schemas/ids/1/schema", "", r#""long""#),
        ("GET /schemas/ids/1/schema?subject=:.sales:", "", r#""int""#),
        ("GET /schemas/ids/1/schema?subject=c", "", r#""int""#),
        (
            "GET /contexts/sales/schemas/ids/1/subjects",
            "",
            r#"[":.sales:a",":.sales:b"]"#,
        ),
        (
            "GET /contexts/sales/subjects/:.:a/versions/1/schema",
            "",
            r#""long""#,
        ),
        ("GET /contexts/a:b/subjects", "", "400"),
    ]);
}

#[test]
fn a_subject_without_a_context_is_sought_in_all() {
    topic().play(&[
        (
            "GET /subjects/b/versions/1",
            "",
            r#"{"subject":":.sales:b","version":1,"id":1,"schema":"\"int\""}"#,
        ),
        (
            "POST /subjects/c",
            r#""int""#,
            r#"{"subject":":.shop:c","version":1,"id":1,"schema":"\"int\""}"#,
        ),
        ("GET /subjects/:.shop:b/versions/1", "", "40401"),
        ("GET /subjects/b/versions", "", "40401"),
    ]);
}

#[test]
fn a_context_has_a_record() {
    let mut topic = topic();
    let (key, value) = topic.written(2).remove(0);
    assert_eq!(
        key,
        r#"{"keytype":"CONTEXT","tenant":"default","context":".shop","magic":0}"#
    );
    assert_eq!(value, r#"{"tenant":"default","context":".shop"}"#);
    topic.play(&[
        ("DELETE /contexts/shop", "", "42211"),
        ("DELETE /subjects/:.shop:c", "", "[1]"),
        ("DELETE /contexts/shop", "", "42211"),
        ("DELETE /subjects/:.shop:c?permanent=true", "", "[1]"),
        ("DELETE /contexts/shop", "", ""),
        ("GET /contexts", "", r#"[".",".sales"]"#),
        ("DELETE /contexts/:.:", "", "42211"),
    ]);
}
