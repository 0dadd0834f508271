//! Schemas that refer to others.

use super::{Topic, schema};

const MONEY: &str = r#"{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}"#;
const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"sum","type":"Money"}]}"#;

fn order(subject: &str, version: i32) -> String {
    let more = ",\"references\":[{\"name\":\"Money\",\"subject\":\"SUBJECT\",\"version\":VERSION}]";
    let more = more
        .replace("SUBJECT", subject)
        .replace("VERSION", &version.to_string());
    schema(ORDER, &more)
}

fn topic() -> Topic {
    let mut topic = Topic::default();
    assert_eq!(
        topic
            .ask("POST /subjects/money/versions", &schema(MONEY, ""))
            .0,
        200
    );
    assert_eq!(
        topic
            .ask("POST /subjects/order/versions", &order("money", 1))
            .0,
        200
    );
    topic
}

#[test]
fn a_schema_that_others_need_stays() {
    topic().play(&[
        ("GET /subjects/money/versions/1/referencedby", "", "[2]"),
        ("GET /subjects/order/versions/1/referencedby", "", "[]"),
        ("GET /subjects/money/versions/2/referencedby", "", "40402"),
        ("DELETE /subjects/money", "", "42206"),
        ("DELETE /subjects/money/versions/1", "", "42206"),
        ("DELETE /subjects/order", "", "[1]"),
        ("GET /subjects/money/versions/1/referencedby", "", "[]"),
        (
            "GET /subjects/money/versions/1/referencedby?deleted=true",
            "",
            "[2]",
        ),
        ("DELETE /subjects/money", "", "[1]"),
        ("DELETE /subjects/money?permanent=true", "", "42206"),
        ("DELETE /subjects/order?permanent=true", "", "[1]"),
        ("DELETE /subjects/money?permanent=true", "", "[1]"),
    ]);
}

#[test]
fn unknown_references_are_refused() {
    let mut topic = topic();
    topic.play(&[
        ("POST /subjects/x/versions", &order("silver", 1), "42201"),
        ("POST /subjects/x/versions", &order("money", 2), "42201"),
        (
            "POST /subjects/:.sales:x/versions",
            &order("money", 1),
            "42201",
        ),
        ("DELETE /subjects/order", "", "[1]"),
        ("DELETE /subjects/money", "", "[1]"),
        ("POST /subjects/x/versions", &order("money", 1), "42201"),
        ("POST /subjects/x/versions", &order("money", -1), "42201"),
    ]);
}

#[test]
fn the_latest_version_gets_its_number() {
    let mut topic = topic();
    let (_, answer) = topic.ask("POST /subjects/x/versions", &order("money", -1));
    assert!(answer.starts_with(r#"{"id":2,"version":1,"#), "{answer}");
    let references = r#""references":[{"name":"Money","subject":"money","version":1}]"#;
    assert!(answer.contains(references), "{answer}");
}

#[test]
fn references_can_be_answered_with_their_context() {
    let mut topic = Topic::default();
    topic.ask("POST /subjects/:.sales:money/versions", &schema(MONEY, ""));
    topic.ask("POST /subjects/:.sales:order/versions", &order("money", 1));
    for (query, subject) in [
        ("", "money"),
        ("?referenceFormat=qualified", ":.sales:money"),
    ] {
        let (_, answer) = topic.ask(
            &format!("GET /subjects/:.sales:order/versions/1{query}"),
            "",
        );
        assert!(
            answer.contains(&format!(r#""subject":"{subject}","version":1}}]"#)),
            "{answer}"
        );
    }
}

#[test]
fn a_circle_ends() {
    let mut topic = Topic::default();
    topic.ask("PUT /mode", r#"{"mode":"IMPORT"}"#);
    let value = |subject: &str, id: u32, other: &str| {
        format!(
            "{{\"subject\":\"{subject}\",\"version\":1,\"id\":{id},\"references\":[{{\"name\":\"x\",\
             \"subject\":\"{other}\",\"version\":1}}],\"schema\":\"\\\"{subject}\\\"\",\"deleted\":false}}"
        )
    };
    for (id, subject, other) in [(1, "a", "b"), (2, "b", "a")] {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        topic.append(crate::Record {
            key: key.into(),
            value: Some(value(subject, id, other).into()),
        });
    }
    topic.ask("DELETE /mode", "");
    topic.play(&[("POST /subjects/c/versions", &order("a", 1), "42201")]);
}

#[test]
fn references_go_only_so_deep() {
    let mut topic = Topic::default();
    topic.ask("POST /subjects/s0/versions", &schema(MONEY, ""));
    for level in 1..=101 {
        let text = format!(r#"{{"type":"record","name":"R{level}","fields":[]}}"#);
        let more = format!(
            ",\"references\":[{{\"name\":\"R{0}\",\"subject\":\"s{0}\",\"version\":1}}]",
            level - 1
        );
        let request = format!("POST /subjects/s{level}/versions");
        let (status, answer) = topic.ask(&request, &schema(&text, &more));
        assert_eq!(
            status,
            if level > 100 { 422 } else { 200 },
            "{level}: {answer}"
        );
    }
}

#[test]
fn a_schema_is_found_with_its_references_in_it() {
    let mut topic = topic();
    let resolved = ORDER.replace("\"Money\"", MONEY);
    let (_, found) = topic.ask("POST /subjects/order", &schema(&resolved, ""));
    assert!(
        found.starts_with(r#"{"subject":"order","version":1,"id":2,"#),
        "{found}"
    );
    let (_, registered) = topic.ask("POST /subjects/order/versions", &schema(&resolved, ""));
    assert!(
        registered.starts_with(r#"{"id":2,"version":1,"#),
        "{registered}"
    );
    topic.play(&[
        (
            "GET /subjects/order/versions/1/schema?format=resolved",
            "",
            &resolved,
        ),
        ("GET /schemas/ids/2/schema?format=resolved", "", &resolved),
        ("GET /schemas/ids/2/schema?format=unknown", "", ORDER),
        ("POST /subjects/order", &schema(MONEY, ""), "40403"),
    ]);
}
