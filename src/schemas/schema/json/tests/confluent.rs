//! The examples that Confluent's registry is tested with, as an oracle. They aren't part of this repository.
//!
//! ```text
//! git clone --depth 1 https://github.com/confluentinc/schema-registry
//! SCHEMA_REGISTRY=$PWD/schema-registry cargo test -p klamm-schema json::tests::confluent -- --ignored
//! ```

use serde_json::Value;

use super::{differences, parse};
use crate::json::compare::kinds::NAMES;

const FOLDER: &str = "json-schema-provider/src/test/resources";

const FILES: [&str; 4] = [
    "diff-schema-examples.json",
    "diff-schema-examples-2020-12.json",
    "diff-combined-schema-examples.json",
    "diff-combined-schema-examples-2020-12.json",
];

#[test]
#[ignore = "needs the sources of Confluent's registry"]
fn verdicts_are_those_of_confluents_registry() {
    let sources = std::env::var("SCHEMA_REGISTRY").unwrap();
    for file in FILES {
        let text = std::fs::read_to_string(format!("{sources}/{FOLDER}/{file}")).unwrap();
        let examples: Vec<Value> = serde_json::from_str(&without_last_commas(&text)).unwrap();
        assert!(!examples.is_empty());
        // Metadata can reserve names, which isn't a matter of the schemas.
        let examples = examples
            .iter()
            .filter(|example| example.get("update_metadata").is_none());
        for example in examples {
            let schema = |name: &str| parse(&example[name].to_string());
            let mut found = differences(&schema("update_schema"), &schema("original_schema"));
            let changes = example["changes"].as_array().unwrap().iter();
            let changes = changes.filter_map(|change| change.as_str()?.split_once(" #"));
            // The others do no harm.
            let harmful = changes.filter(|(kind, _)| NAMES.contains(kind));
            let mut expected: Vec<String> = harmful
                .map(|(kind, path)| format!("{kind} {path}"))
                .collect();
            found.sort();
            expected.sort();
            assert_eq!(found, expected, "{file}: {}", example["description"]);
        }
    }
}

/// Java reads lists that end with a comma.
fn without_last_commas(text: &str) -> String {
    let mut parts = text.split(',').peekable();
    let mut result = String::new();
    while let Some(part) = parts.next() {
        result.push_str(part);
        let is_last = |next: &&str| next.trim_start().starts_with([']', '}']);
        if parts.peek().is_some_and(|next| !is_last(next)) {
            result.push(',');
        }
    }
    result
}
