//! What callers with few rights can see and change.

use klamm_model::Operation::{self, *};
use klamm_model::{CLUSTER_RESOURCE_NAME as CLUSTER, Resource};

use super::{Topic, read, schema, without_guids};
use crate::{Answer, Rights};

const CENTS: &str = r#"{"type":"fixed","name":"Cents","size":8}"#;
const MONEY: &str = r#"{"type":"record","name":"Money","fields":[{"name":"c","type":"Cents"}]}"#;
const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"m","type":"Money"}]}"#;
const DENIED: u16 = 403;

/// Operations on topics, or on the cluster.
struct Granted<'a>(&'a [(Operation, &'a str)]);

impl Rights for Granted<'_> {
    fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.0.contains(&(operation, resource.name))
    }
}

const READER: Granted = Granted(&[(Read, "orders")]);
const WRITER: Granted = Granted(&[(Write, "orders")]);

fn referring(text: &str, subject: &str, version: i32) -> String {
    let reference = format!(r#"{{"name":"{subject}","subject":"{subject}","version":{version}}}"#);
    schema(text, &format!(r#","references":[{reference}]"#))
}

/// The ids are 1 to 5 in the default context. `orders-key` shares id 4 with `a-key`.
fn topic() -> Topic {
    let mut topic = Topic::default();
    for (subject, body) in [
        ("cents", schema(CENTS, "")),
        ("money", referring(MONEY, "cents", 1)),
        ("orders-value", referring(ORDER, "money", 1)),
        ("a-key", schema(r#""int""#, "")),
        ("orders-key", schema(r#""int""#, "")),
        ("pay-value", schema(r#""long""#, "")),
        (":.shop:orders-value", schema(r#""long""#, "")),
        (":.bank:pay-value", schema(r#""long""#, "")),
    ] {
        let (status, answer) = topic.ask(&format!("POST /subjects/{subject}/versions"), &body);
        assert_eq!(status, 200, "{subject}: {answer}");
    }
    topic
}

/// Changes nothing.
fn ask(topic: &Topic, rights: &Granted, request: &str, body: &str) -> (u16, String) {
    let (registry, request) = (&topic.registry, read(request, body).unwrap());
    let allowed = registry.authorize(&request, rights).map_err(|it| it.error);
    let decided = allowed.and_then(|()| registry.decide_for(&request, rights));
    let answer = decided.map_or_else(|error| Answer::from(&error), |it| it.answer);
    (answer.status, String::from_utf8(answer.body).unwrap())
}

#[test]
fn each_request_needs_one_of_its_rights_and_no_other_helps() {
    let reads: &[_] = &[(Read, "orders"), (Write, "orders")];
    let settings: &[_] = &[reads[0], reads[1], (DescribeConfigs, "orders")];
    let (level, mode) = (r#"{"compatibility":"NONE"}"#, r#"{"mode":"READONLY"}"#);
    let int = r#""int""#;
    let topic = topic();
    #[rustfmt::skip]
    let requests = [
        ("GET /subjects/orders-key/versions", "", reads),
        ("GET /subjects/orders-value/versions/latest/schema", "", reads),
        ("GET /subjects/orders-value/versions/1/referencedby", "", reads),
        ("GET /subjects/orders-key/metadata?key=a&value=b", "", reads),
        ("GET /subjects/orders/versions", "", reads),
        ("GET /contexts/shop/subjects/orders-value/versions", "", reads),
        ("POST /subjects/orders-key", int, reads),
        ("POST /compatibility/subjects/orders-key/versions", int, reads),
        ("GET /schemas/ids/3", "", reads),
        ("GET /schemas/ids/3/schema", "", reads),
        ("GET /schemas/ids/4/versions", "", reads),
        ("GET /schemas/ids/1?subject=:.shop:", "", reads),
        ("POST /subjects/orders-key/versions", int, &[(Write, "orders")]),
        ("POST /subjects/orders-key/versions/1/tags", "{}", &[(Write, "orders")]),
        ("DELETE /subjects/orders-key", "", &[(Delete, "orders")]),
        ("DELETE /subjects/orders-key/versions/1", "", &[(Delete, "orders")]),
        ("GET /config/orders-key?defaultToGlobal=true", "", settings),
        ("GET /mode/orders-key", "", settings),
        ("PUT /config/orders-key", level, &[(AlterConfigs, "orders")]),
        ("PUT /mode/orders-key", mode, &[(AlterConfigs, "orders")]),
        ("DELETE /config/orders-key", "", &[(AlterConfigs, "orders")]),
        ("DELETE /mode/orders-key", "", &[(AlterConfigs, "orders")]),
        ("GET /config", "", &[(DescribeConfigs, CLUSTER)]),
        ("GET /contexts/shop/mode", "", &[(DescribeConfigs, CLUSTER)]),
        ("PUT /config", level, &[(AlterConfigs, CLUSTER)]),
        ("PUT /config/:.__GLOBAL:", level, &[(AlterConfigs, CLUSTER)]),
        ("PUT /mode/:.:", mode, &[(AlterConfigs, CLUSTER)]),
        ("DELETE /mode/:.shop?recursive=true", "", &[(AlterConfigs, CLUSTER)]),
        ("DELETE /contexts/shop", "", &[(AlterConfigs, CLUSTER)]),
    ];
    for (request, body, needed) in requests {
        for name in ["orders", "orders-key", "order", CLUSTER] {
            for right in Operation::ALL.iter().map(|it| (*it, name)) {
                let (status, answer) = ask(&topic, &Granted(&[right]), request, body);
                let shown = format!("{request} with {right:?}: {answer}");
                assert_eq!(status != DENIED, needed.contains(&right), "{shown}");
            }
        }
    }
}

#[test]
fn lists_have_only_what_the_caller_may_read_and_pages_count_only_that() {
    let mut topic = topic();
    for (name, alias) in [("b", "orders-key"), ("orders", "pay-value")] {
        let body = format!(r#"{{"alias":"{alias}"}}"#);
        assert_eq!(topic.ask(&format!("PUT /config/{name}"), &body).0, 200);
    }
    let key = r#"[{"subject":"orders-key","version":1,"id":4,"schema":"\"int\""}]"#;
    for (request, expected) in [
        (
            "GET /subjects",
            r#"[":.shop:orders-value","orders-key","orders-value"]"#,
        ),
        ("GET /subjects?offset=1&limit=1", r#"["orders-key"]"#),
        ("GET /contexts", r#"[".",".shop"]"#),
        ("GET /schemas?aliases=true&limit=1", key),
        ("GET /schemas?aliases=true&offset=2", "[]"),
        ("GET /schemas/ids/4/subjects", r#"["orders-key"]"#),
        (
            "GET /schemas/ids/4?subject=orders-value",
            r#"{"subject":"orders-key","version":1,"schema":"\"int\""}"#,
        ),
    ] {
        let (_, answer) = ask(&topic, &READER, request, "");
        assert_eq!(without_guids(&answer), expected, "{request}");
    }
    let referrers = "GET /subjects/money/versions/1/referencedby";
    let (_, ids) = ask(&topic, &Granted(&[(Read, "money")]), referrers, "");
    assert_eq!(ids, "[]");
}

#[test]
fn a_guid_is_found_only_in_readable_subjects() {
    let mut topic = topic();
    let (_, long) = topic.ask("GET /schemas/ids/5", "");
    let long: serde_json::Value = serde_json::from_str(&long).unwrap();
    let request = format!("GET /schemas/guids/{}", long["guid"].as_str().unwrap());
    assert_eq!(ask(&topic, &READER, &request, "").0, 200);
    assert_eq!(ask(&topic, &Granted(&[]), &request, "").0, DENIED);
    let (_, ids) = ask(&topic, &READER, &format!("{request}/ids"), "");
    assert_eq!(ids, r#"[{"context":".shop","id":1}]"#);
}

#[test]
fn a_refusal_does_not_tell_what_exists() {
    let (full, empty) = (topic(), Topic::default());
    for (request, body) in [
        ("GET /subjects/pay-value/versions/1", ""),
        ("GET /schemas/ids/5", ""),
        ("GET /schemas/ids/5/subjects?subject=orders-value", ""),
        ("GET /schemas/ids/4?subject=a-key", ""),
        ("DELETE /subjects/pay-value", ""),
        ("POST /subjects/orders", &*referring(CENTS, "pay-value", 1)),
    ] {
        let refused = ask(&full, &READER, request, body);
        assert!(refused.1.contains("40301"), "{request}: {refused:?}");
        assert_eq!(refused, ask(&empty, &READER, request, body), "{request}");
    }
    let operator = Granted(&[(Describe, CLUSTER)]);
    assert_eq!(ask(&full, &operator, "GET /schemas/ids/5", "").0, DENIED);
    assert_eq!(ask(&full, &operator, "GET /schemas/ids/6", "").0, 404);
}

#[test]
fn the_references_of_a_readable_schema_can_be_read_and_used_but_no_others() {
    let mut topic = topic();
    let wider = MONEY.replace("}]", r#"},{"name":"n","type":"int","default":0}]"#);
    let wider = referring(&wider, "cents", 1);
    assert_eq!(topic.ask("POST /subjects/money/versions", &wider).0, 200);
    for (request, status) in [
        ("GET /subjects/money/versions/1", 200),
        ("GET /subjects/cents/versions/1?deleted=true", 200),
        ("GET /subjects/money/versions/2", DENIED),
        ("GET /subjects/cents/versions/latest", DENIED),
        ("GET /subjects/money/versions", DENIED),
    ] {
        assert_eq!(ask(&topic, &READER, request, "").0, status, "{request}");
    }
    for request in [
        "POST /subjects/orders-value/versions",
        "POST /subjects/orders-value",
        "POST /compatibility/subjects/orders-value/versions",
    ] {
        for (version, status) in [(1, 200), (2, DENIED), (-1, DENIED)] {
            let answer = ask(
                &topic,
                &WRITER,
                request,
                &referring(ORDER, "money", version),
            );
            assert_eq!(answer.0, status, "{request} {version}: {}", answer.1);
        }
    }
}

#[test]
fn an_alias_gives_no_rights_to_its_target() {
    let mut topic = topic();
    let alias = r#"{"alias":"pay-value"}"#;
    let owner = [AlterConfigs, Read, Write, Delete].map(|it| (it, "orders"));
    let with_target = [&owner[..], &[(Read, "pay")]].concat();
    let (owner, with_target) = (Granted(&owner), Granted(&with_target));
    assert_eq!(ask(&topic, &owner, "PUT /config/orders", alias).0, DENIED);
    assert_eq!(
        ask(&topic, &with_target, "PUT /config/orders", alias).0,
        200
    );
    topic.ask("PUT /config/orders", alias);
    for (request, body, status) in [
        ("GET /subjects/orders/versions/1", "", 200),
        ("GET /schemas/ids/5?subject=orders", "", 200),
        ("POST /subjects/orders/versions", r#""long""#, DENIED),
        ("DELETE /subjects/orders", "", DENIED),
    ] {
        assert_eq!(ask(&topic, &owner, request, body).0, DENIED, "{request}");
        let answer = ask(&topic, &with_target, request, body);
        assert_eq!(answer.0, status, "{request}");
    }
}

#[test]
fn a_writer_can_neither_skip_the_compatibility_check_nor_choose_an_id() {
    let topic = topic();
    let with_id = schema(r#""int""#, r#","id":4"#);
    for (query, body, more) in [
        ("force=true", r#""string""#, (AlterConfigs, "orders")),
        ("", &*with_id, (AlterConfigs, CLUSTER)),
    ] {
        let request = format!("POST /subjects/orders-key/versions?{query}");
        assert_eq!(ask(&topic, &WRITER, &request, body).0, DENIED);
        let more = [(Write, "orders"), more];
        assert_eq!(ask(&topic, &Granted(&more), &request, body).0, 200);
    }
}
