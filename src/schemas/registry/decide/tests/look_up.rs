//! Requests for versions and for what a subject has.

use super::{Topic, schema};

const INT: &str = r#"{"subject":"a","version":1,"id":1,"schema":"\"int\""}"#;
const LONG: &str = r#"{"subject":"a","version":2,"id":2,"schema":"\"long\""}"#;

fn two_versions() -> Topic {
    Topic::with(&[
        (
            "POST /subjects/a/versions",
            r#""int""#,
            r#"{"id":1,"version":1,"schema":"\"int\""}"#,
        ),
        (
            "POST /subjects/a/versions",
            r#""long""#,
            r#"{"id":2,"version":2,"schema":"\"long\""}"#,
        ),
    ])
}

#[test]
fn finds_the_version_of_a_schema() {
    two_versions().play(&[
        ("POST /subjects/a", r#""int""#, INT),
        ("POST /subjects/a", &schema(r#"{"type":"long"}"#, ""), LONG),
        ("POST /subjects/a?normalize=true", r#""long""#, LONG),
        ("POST /subjects/a", r#""double""#, "40403"),
        ("POST /subjects/a", r#""integer""#, "42201"),
        ("POST /subjects/b", r#""int""#, "40401"),
    ]);
}

#[test]
fn the_order_of_attributes_does_not_count() {
    let text = r#"{"type":"long","connect.version":1,"connect.name":"t"}"#;
    let reordered = r#"{"type":"long","connect.name":"t","connect.version":1}"#;
    let other = r#"{"type":"long","connect.name":"t","connect.version":2}"#;
    // With it, a new version gets more than the request has.
    let config = r#"{"defaultMetadata":{"properties":{"owner":"me"}}}"#;
    let mut topic = Topic::default();
    assert_eq!(topic.ask("PUT /config/b", config).0, 200);
    let mut version_of = |request: &str, text: &str, more: &str| {
        let (_, answer) = topic.ask(request, &schema(text, more));
        let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
        answer["version"]
            .as_u64()
            .or(answer["error_code"].as_u64())
            .unwrap()
    };
    for (request, text, expected) in [
        ("POST /subjects/a/versions", text, 1),
        ("POST /subjects/a", reordered, 1),
        ("POST /subjects/a?normalize=true", text, 1),
        ("POST /subjects/a/versions", reordered, 1),
        ("POST /subjects/a/versions?normalize=true", text, 1),
        ("POST /subjects/a", other, 40403),
        ("POST /subjects/a/versions", other, 2),
        ("POST /subjects/b/versions", text, 1),
        ("POST /subjects/b/versions", reordered, 1),
    ] {
        assert_eq!(version_of(request, text, ""), expected, "{request} {text}");
    }

    let named = r#"{"type":"fixed","name":"F","size":4,"x":1,"y":2}"#;
    let reordered = r#"{"type":"fixed","name":"F","size":4,"y":2,"x":1}"#;
    let record = |field: &str, rest: &str| {
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"f","type":{field}}}]{rest}}}"#)
    };
    let references = r#","references":[{"name":"F","subject":"f","version":1}]"#;
    let (first, second) = (r#","x":1,"y":2"#, r#","y":2,"x":1"#);
    for (request, text, more, expected) in [
        ("POST /subjects/f/versions", named, "", 1),
        (
            "POST /subjects/r/versions",
            &record(r#""F""#, first),
            references,
            1,
        ),
        ("POST /subjects/r", &record(r#""F""#, second), references, 1),
        ("POST /subjects/r", &record(reordered, second), "", 1),
        ("POST /subjects/r", &record(reordered, ""), "", 40403),
    ] {
        assert_eq!(
            version_of(request, text, more),
            expected,
            "{request} {text}"
        );
    }
}

#[test]
fn answers_versions() {
    two_versions().play(&[
        ("GET /subjects/a/versions/1", "", INT),
        ("GET /subjects/a/versions/latest", "", LONG),
        ("GET /subjects/a/versions/-1", "", LONG),
        ("GET /subjects/a/versions/latest/schema", "", r#""long""#),
        ("GET /subjects/a/versions/3", "", "40402"),
        ("GET /subjects/b/versions/1", "", "40401"),
        ("GET /subjects/b/versions", "", "40401"),
        ("GET /subjects/a/versions/0", "", "42202"),
        ("GET /subjects/a/versions/first", "", "42202"),
        ("GET /subjects/a/versions/2147483648", "", "42202"),
    ]);
}

#[test]
fn lists_schemas() {
    let mut topic = two_versions();
    topic.play(&[
        ("GET /schemas", "", &format!("[{INT},{LONG}]")),
        ("GET /schemas?latestOnly=true", "", &format!("[{LONG}]")),
        ("GET /schemas?limit=1", "", &format!("[{INT}]")),
        ("GET /schemas?offset=1", "", &format!("[{LONG}]")),
        ("GET /schemas?subjectPrefix=b", "", "[]"),
        ("GET /schemas?offset=-1", "", "400"),
        ("GET /schemas?limit=many", "", "400"),
        ("GET /schemas/types", "", r#"["JSON","PROTOBUF","AVRO"]"#),
    ]);
}

#[test]
fn finds_schemas_by_metadata_and_rules() {
    let more = |owner| {
        format!(
            ",\"metadata\":{{\"properties\":{{\"owner\":\"{owner}\",\"team\":\"x\"}}}},\
             \"ruleSet\":{{\"domainRules\":[{{\"name\":\"r\",\"mode\":\"READ\",\"type\":\"CEL\"}}]}}"
        )
    };
    let mut topic = two_versions();
    topic.ask(
        "POST /subjects/b/versions",
        &schema(r#""int""#, &more("me")),
    );
    topic.ask(
        "POST /subjects/b/versions",
        &schema(r#""long""#, &more("you")),
    );
    let (_, first) = topic.ask("GET /subjects/b/versions/1", "");
    let (_, second) = topic.ask("GET /subjects/b/versions/2", "");
    let by = |query: &str| format!("GET /subjects/b/metadata?{query}");
    for (query, expected) in [
        (by("key=owner&value=me"), first),
        (by("key=owner&value=you&key=team&value=x"), second.clone()),
        (by("key=team&value=x"), second.clone()),
        (
            "GET /schemas?ruleType=CEL&latestOnly=true".to_owned(),
            format!("[{second}]"),
        ),
    ] {
        assert_eq!(topic.ask(&query, ""), (200, expected), "{query}");
    }
    topic.play(&[
        (&by("key=owner&value=nobody"), "", "40403"),
        ("GET /subjects/c/metadata?key=a&value=b", "", "40401"),
    ]);
}
