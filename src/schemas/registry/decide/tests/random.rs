//! Whatever a client sends, it gets an answer.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::Topic;
use crate::{Answer, Request};

const PARTS: &[&str] = &[
    "subjects",
    "versions",
    "schemas",
    "ids",
    "guids",
    "contexts",
    "config",
    "mode",
    "compatibility",
    "schema",
    "referencedby",
    "metadata",
    "types",
    "a",
    "a",
    ":.x:a",
    ":.x:",
    ":.__GLOBAL:",
    ":.:",
    ":*:a",
    "%3A.x%3Ab",
    "%ff",
    "1",
    "2",
    "latest",
    "-1",
    "2147483647",
    "4294967295",
    "99999999999999999999",
];

const QUERIES: &[&str] = &[
    "deleted=true",
    "permanent=true",
    "force=true",
    "normalize=true",
    "verbose=true",
    "limit=-5",
    "offset=3",
    "offset=9223372036854775807",
    "limit=9223372036854775807",
    "subjectPrefix=:*:",
    "subjectPrefix=:.x",
    "subject=:.x:",
    "subject=a",
    "key=a",
    "value=b",
    "format=resolved",
    "format=serialized",
    "latestOnly=true",
    "aliases=true",
    "recursive=true",
    "defaultToGlobal=true",
    "deletedAsNegative=true",
    "referenceFormat=qualified",
];

const FIELDS: &[&str] = &[
    r#""schema":"\"int\"""#,
    r#""schema":"\"long\"""#,
    r#""schema":"{\"type\":""#,
    r#""schema":"""#,
    r#""schemaType":"JSON""#,
    r#""schemaType":"protobuf""#,
    r#""schemaType":"""#,
    r#""id":-2147483648"#,
    r#""id":3"#,
    r#""version":-2147483648"#,
    r#""version":2"#,
    r#""references":[{}]"#,
    r#""references":[{"name":"x","subject":"a","version":-1}]"#,
    r#""references":[{"name":"x","subject":"a","version":-2147483648}]"#,
    r#""metadata":{"properties":{"confluent:version":"x","confluent:reserved":",,"}}"#,
    r#""ruleSet":{}"#,
    r#""mode":"IMPORT""#,
    r#""mode":"READWRITE""#,
    r#""mode":null"#,
    r#""compatibility":"NONE""#,
    r#""compatibility":"FULL_TRANSITIVE""#,
    r#""alias":"b""#,
    r#""alias":":.x:""#,
    r#""validateFields":true"#,
    r#""compatibilityGroup":"owner""#,
    r#""overrideMetadata":{"properties":{"owner":"me"}}"#,
];

type Sent = (&'static str, String, String, String);

fn sent() -> impl Strategy<Value = Sent> {
    let method = select(&["GET", "POST", "POST", "PUT", "DELETE"][..]);
    let subject = select(&["a", "b", ":.x:a"][..]);
    let path = prop_oneof![
        2 => prop::collection::vec(select(PARTS), 0..6).prop_map(|parts| parts.join("/")),
        1 => subject.clone().prop_map(|subject| format!("subjects/{subject}/versions")),
        1 => subject.prop_map(|subject| format!("subjects/{subject}")),
    ];
    let query = prop::collection::vec(select(QUERIES), 0..4).prop_map(|parts| parts.join("&"));
    let body = prop::collection::btree_set(select(FIELDS), 0..4);
    let body = body.prop_map(|fields| {
        let fields: Vec<&str> = fields.into_iter().collect();
        format!("{{{}}}", fields.join(","))
    });
    (method, path, query, body)
}

#[test]
fn every_request_is_answered() {
    let config = Config {
        cases: 200,
        failure_persistence: None,
        ..Config::default()
    };
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &[3; 32]);
    let outcome = TestRunner::new_with_rng(config, random).run(
        &prop::collection::vec(sent(), 1..60),
        |requests| {
            let mut topic = Topic::default();
            for (method, path, query, body) in requests {
                let answer = Request::from_http(method, &path, &query, body.as_bytes())
                    .and_then(|request| topic.registry.decide(&request))
                    .map(|decision| {
                        decision
                            .records
                            .into_iter()
                            .for_each(|record| topic.append(record));
                        decision.answer
                    })
                    .unwrap_or_else(|error| Answer::from(&error));
                prop_assert!((200..600).contains(&answer.status));
                prop_assert!(answer.status != 500, "{method} {path}?{query} {body}");
            }
            Ok(())
        },
    );
    outcome.unwrap();
}
