//! Stored queries must keep their state in later releases.
//!
//! Each line of `stored.jsonl` has a definition, and what it writes to its changelogs, its repartition topics and its result. A
//! difference, as after an upgrade of DataFusion, needs a migration.

use klamm_sql_language::{Dialect, parse};
use klamm_streams::Topic;
use klamm_streams::format::{Nullable, Raw};
use serde::Deserialize;

use super::rig::Rig;
use crate::definition::Definition;

#[derive(Deserialize)]
struct Case {
    definition: Definition,
    /// Each topic's keys and values, in hexadecimal.
    topics: std::collections::BTreeMap<String, Vec<String>>,
}

const RECORDS: [&str; 2] = [
    r#"a {"k": "x", "n": 1, "x": 0.5}"#,
    r#"b {"k": "x", "n": -2, "x": null}"#,
];

async fn written(query: &Definition, topic: &str) -> Vec<String> {
    let mut driver = Rig::of(&RECORDS)
        .drive(&query.plan().await.unwrap(), &query.sources, &query.options)
        .unwrap();
    driver.log_changes().unwrap();
    let records = driver
        .read(&Topic::new(topic, Nullable(Raw), Nullable(Raw)))
        .unwrap();
    records
        .into_iter()
        .filter_map(|it| {
            Some(format!(
                "{} {}",
                hex::encode(it.key?),
                hex::encode(it.value.unwrap_or_default())
            ))
        })
        .collect()
}

#[tokio::test]
async fn stored_queries_write_the_same_bytes() {
    for line in include_str!("stored.jsonl").lines() {
        let Case { definition, topics } = serde_json::from_str(line).unwrap();
        for (topic, records) in topics {
            assert_eq!(
                written(&definition, &topic).await,
                records,
                "{topic} of {}",
                definition.select
            );
        }
    }
}

#[tokio::test]
async fn a_query_is_refused_if_its_plan_would_store_other_columns() {
    let line = include_str!("stored.jsonl").lines().last().unwrap();
    let Case { mut definition, .. } = serde_json::from_str(line).unwrap();
    definition.select = definition.select.replacen("l.x", "l.n", 1);
    super::assert_fails(definition.plan().await, "store its state differently");
}

#[test]
fn a_description_says_which_earlier_rules_a_query_keeps() {
    let line = include_str!("stored.jsonl").lines().last().unwrap();
    let Case { mut definition, .. } = serde_json::from_str(line).unwrap();
    assert!(definition.description().contains("bitwise XOR"));
    assert_eq!(parse(&definition.description()).unwrap().len(), 1);
    definition.dialect = Dialect::Current;
    assert_eq!(definition.description(), definition.statement());
}
