//! Requests by id and GUID.

use super::Topic;
use crate::content::{Content, Guid};
use crate::{Metadata, RuleSet, SchemaReference};

fn topic() -> Topic {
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
        (
            "POST /subjects/b/versions",
            r#""int""#,
            r#"{"id":1,"version":1,"schema":"\"int\""}"#,
        ),
    ])
}

#[test]
fn answers_schemas_by_id() {
    let mut topic = topic();
    topic.play(&[
        ("GET /schemas/ids/1", "", r#"{"schema":"\"int\""}"#),
        (
            "GET /schemas/ids/1?fetchMaxId=true",
            "",
            r#"{"schema":"\"int\"","maxId":2}"#,
        ),
        (
            "GET /schemas/ids/1?subject=b",
            "",
            r#"{"subject":"b","version":1,"schema":"\"int\""}"#,
        ),
        ("GET /schemas/ids/2/schema", "", r#""long""#),
        ("GET /schemas/ids/3", "", "40403"),
        ("GET /schemas/ids/3/schema", "", "40403"),
        ("GET /schemas/ids/x", "", "404"),
        ("GET /schemas/ids/1/subjects", "", r#"["a","b"]"#),
        (
            "GET /schemas/ids/1/versions",
            "",
            r#"[{"subject":"a","version":1},{"subject":"b","version":1}]"#,
        ),
        ("GET /schemas/ids/3/subjects", "", "40403"),
        ("DELETE /subjects/b", "", "[1]"),
        ("GET /schemas/ids/1/subjects", "", r#"["a"]"#),
        (
            "GET /schemas/ids/1/subjects?deleted=true",
            "",
            r#"["a","b"]"#,
        ),
    ]);
}

#[test]
fn a_guid_names_a_schema_everywhere() {
    let mut topic = topic();
    topic.ask("POST /contexts/other/subjects/x/versions", r#""long""#);
    // printf '"long"' | md5sum
    let guid = "e1dd9a1e-f98b-451b-5369-0370b393966b";
    let answer = format!(r#"{{"guid":"{guid}","schema":"\"long\""}}"#);
    assert_eq!(topic.ask("GET /schemas/ids/2", ""), (200, answer));
    topic.play(&[
        (
            &format!("GET /schemas/guids/{guid}"),
            "",
            r#"{"schema":"\"long\""}"#,
        ),
        (
            &format!("GET /schemas/guids/{guid}/ids"),
            "",
            r#"[{"context":".","id":2},{"context":".other","id":1}]"#,
        ),
        (
            "GET /schemas/guids/00000000-0000-0000-0000-000000000000",
            "",
            "40403",
        ),
        ("GET /schemas/guids/x", "", "40403"),
        ("GET /schemas/guids/x/ids", "", "[]"),
    ]);
}

/// The expected values are the MD5 of the parts one after the other, by another program.
#[test]
fn guids_are_those_of_confluent() {
    let reference = r#"{"name":"com.acme.Money","subject":"money","version":3}"#;
    let metadata =
        r#"{"tags":{"a.b":["SECRET","PII"]},"properties":{"owner":"me"},"sensitive":["owner"]}"#;
    let rules = r#"{"domainRules":[{"name":"check","doc":"of a field","kind":"CONDITION","mode":"WRITE",
        "type":"CEL","tags":["PII"],"params":{"k":"v"},"expr":"true","onSuccess":"NONE",
        "onFailure":"ERROR","disabled":true}],"enableAt":"CLIENT"}"#;
    let guid = |references: Vec<SchemaReference>, metadata, rules| {
        Content::new("AVRO".into(), r#""int""#, references, metadata, rules)
            .guid
            .to_string()
    };
    let reference: SchemaReference = parse(reference);
    let references = vec![reference];
    let metadata: Option<Metadata> = parse(metadata);
    let rules: Option<RuleSet> = parse(rules);
    for (guid, expected) in [
        (
            guid(vec![], None, None),
            "ef524ea1-b91e-7317-3d93-8ade36c1db32",
        ),
        (
            guid(references.clone(), None, None),
            "2455ab9b-0035-e58c-a78e-1b8adb02094a",
        ),
        (
            guid(references.clone(), metadata.clone(), None),
            "f328fb93-e220-3d35-01b7-45ca518a29cb",
        ),
        (
            guid(references, metadata, rules),
            "4d75ef4d-8ed3-86c4-c40c-51b5bdbfd385",
        ),
        (
            guid(vec![], parse("{}"), parse("{}")),
            "6b6b733e-a141-d0f5-a224-e52ab264970c",
        ),
    ] {
        assert_eq!(guid, expected);
        assert_eq!(Guid::parse(&guid).map(|guid| guid.to_string()), Some(guid));
    }
}

/// Parses JSON.
fn parse<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_json::from_str(text).unwrap()
}
