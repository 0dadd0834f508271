//! The examples that Confluent's registry is tested with, as an oracle. They aren't part of this repository.
//!
//! ```text
//! git clone --depth 1 https://github.com/confluentinc/schema-registry
//! SCHEMA_REGISTRY=$PWD/schema-registry cargo test -p klamm-schema confluent -- --ignored
//! ```

use serde_json::Value;

use super::{parse_with, reference};
use crate::Reference;

const EXAMPLES: &str = "protobuf-provider/src/test/resources/diff-schema-examples.json";

/// Differences of which the registry says that they do no harm.
const HARMLESS: [&str; 15] = [
    "MESSAGE_ADDED",
    "MESSAGE_MOVED",
    "ENUM_ADDED",
    "ENUM_REMOVED",
    "ENUM_CONST_ADDED",
    "ENUM_CONST_CHANGED",
    "ENUM_CONST_REMOVED",
    "FIELD_ADDED",
    "FIELD_REMOVED",
    "FIELD_NAME_CHANGED",
    "FIELD_STRING_OR_BYTES_LABEL_CHANGED",
    "ONEOF_ADDED",
    "ONEOF_REMOVED",
    "ONEOF_FIELD_ADDED",
    "ONEOF_FIELD_MOVED_TO_TOP_LEVEL",
];

#[test]
#[ignore = "needs the sources of Confluent's registry"]
fn verdicts_are_those_of_confluents_registry() {
    let sources = std::env::var("SCHEMA_REGISTRY").unwrap();
    let text = std::fs::read_to_string(format!("{sources}/{EXAMPLES}")).unwrap();
    let examples: Vec<Value> = serde_json::from_str(&text).unwrap();
    for example in &examples {
        let schema = |text: &str, references: &str| {
            parse_with(
                example[text].as_str().unwrap(),
                &dependencies(&example[references]),
            )
        };
        let writer = schema("original_schema", "original_dependencies");
        let reader = schema("update_schema", "update_dependencies");
        let differences = reader.differences_from(&writer);
        let found = differences
            .iter()
            .map(|difference| format!("{} #{}", difference.kind, difference.path));
        let mut found: Vec<String> = found.collect();
        let changes = example["changes"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str);
        let harmful = changes.filter(|change| {
            !HARMLESS
                .iter()
                .any(|kind| change.split(' ').next() == Some(kind))
        });
        let mut expected: Vec<&str> = harmful.collect();
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{}", example["description"]);
    }
    assert!(!examples.is_empty());
}

fn dependencies(list: &Value) -> Vec<Reference> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let list = list.as_array().into_iter().flatten();
    list.map(|item| reference(&text(&item["name"]), &text(&item["dependency"])))
        .collect()
}
