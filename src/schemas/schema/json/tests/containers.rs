//! What Confluent's rules say of changed objects and arrays.

use super::{check, differences, parse};

#[test]
fn properties_by_content_model() {
    const OPEN: &str = r#"{"properties":{"a":{"type":"string"}}}"#;
    const CLOSED: &str = r#"{"properties":{"a":{"type":"string"}},"additionalProperties":false}"#;
    const STRINGS: &str = r#"{"additionalProperties":{"type":"string"}}"#;
    check(&[
        (OPEN, r#"{"type":"object"}"#, &[]),
        (
            r#"{"type":"object"}"#,
            OPEN,
            &["OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /properties/a"],
        ),
        (
            r#"{"type":"object"}"#,
            r#"{"required":["a"],"properties":{"a":{"type":"string"}}}"#,
            &["REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /properties/a"],
        ),
        (
            r#"{"type":"object"}"#,
            r#"{"required":["a"],"properties":{"a":{"type":"string","default":""}}}"#,
            &["REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL /properties/a"],
        ),
        (r#"{"type":"object"}"#, r#"{"properties":{"a":{}}}"#, &[]),
        (r#"{"additionalProperties":false}"#, CLOSED, &[]),
        (
            CLOSED,
            r#"{"additionalProperties":false}"#,
            &["PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL /properties/a"],
        ),
        (
            r#"{"additionalProperties":false}"#,
            r#"{"required":["a/b"],"properties":{"a/b":{"type":"string"}},"additionalProperties":false}"#,
            &["REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL /properties/a~1b"],
        ),
        (CLOSED, STRINGS, &[]),
        (STRINGS, OPEN, &[]),
        (
            STRINGS,
            r#"{"properties":{"a":{"type":"null"}}}"#,
            &[
                "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL /properties/a",
                "TYPE_CHANGED /properties/a",
            ],
        ),
        (
            r#"{"properties":{"S_a":{"type":"null"}},"additionalProperties":false}"#,
            r#"{"patternProperties":{"^S_":{"type":"string"}},"additionalProperties":false}"#,
            &[
                "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL /properties/S_a",
                "TYPE_CHANGED /properties/S_a",
            ],
        ),
        (
            OPEN,
            CLOSED,
            &["ADDITIONAL_PROPERTIES_REMOVED /additionalProperties"],
        ),
        (
            r#"{"type":"object"}"#,
            STRINGS,
            &["ADDITIONAL_PROPERTIES_NARROWED /additionalProperties"],
        ),
    ]);
}

#[test]
fn required_properties_and_dependencies() {
    check(&[
        (
            r#"{"properties":{"a":{},"b":{}}}"#,
            r#"{"properties":{"a":{},"b":{"default":1}},"required":["a","b"]}"#,
            &["REQUIRED_ATTRIBUTE_ADDED /required/a"],
        ),
        (
            r#"{"dependencies":{"a":["b","c"],"d":["e"]}}"#,
            r#"{"dependencies":{"a":["b"],"d":["e","f"],"g":["h"]}}"#,
            &[
                "DEPENDENCY_ARRAY_EXTENDED /dependencies/d",
                "DEPENDENCY_ARRAY_ADDED /dependencies/g",
            ],
        ),
        (
            r#"{"dependencies":{"a":["b"]}}"#,
            r#"{"dependencies":{"a":["c"],"d":{"type":"object"}}}"#,
            &[
                "DEPENDENCY_ARRAY_CHANGED /dependencies/a",
                "DEPENDENCY_SCHEMA_ADDED /dependencies/d",
            ],
        ),
    ]);
}

#[test]
fn items() {
    check(&[
        (
            r#"{"type":"array"}"#,
            r#"{"items":{}}"#,
            &["SCHEMA_ADDED /items"],
        ),
        (
            r#"{"items":{"type":"number"}}"#,
            r#"{"items":{"type":"integer"}}"#,
            &["TYPE_NARROWED /items"],
        ),
        (
            r#"{"items":[{"type":"number"}]}"#,
            r#"{"items":[{"type":"null"},{"type":"null"}]}"#,
            &[
                "ITEM_ADDED_TO_OPEN_CONTENT_MODEL /items/1",
                "TYPE_CHANGED /items/0",
            ],
        ),
        (
            r#"{"items":[{"type":"null"}],"additionalItems":false}"#,
            r#"{"items":[],"additionalItems":false}"#,
            &["ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL /items/0"],
        ),
        (
            r#"{"items":[]}"#,
            r#"{"items":[],"additionalItems":false}"#,
            &["ADDITIONAL_ITEMS_REMOVED /additionalItems"],
        ),
        (
            r#"{"items":[]}"#,
            r#"{"items":[],"additionalItems":{"type":"null"}}"#,
            &["ADDITIONAL_ITEMS_NARROWED /additionalItems"],
        ),
        (
            r#"{"type":"array"}"#,
            r#"{"type":"array","uniqueItems":true}"#,
            &["UNIQUE_ITEMS_ADDED /uniqueItems"],
        ),
    ]);
}

#[test]
fn newer_drafts() {
    let cases: &[(&str, &str, &[&str])] = &[
        (
            r#""prefixItems":[{"type":"null"}],"items":false"#,
            r#""prefixItems":[{"type":"null"},{"type":"null"}],"items":false"#,
            &[],
        ),
        (
            r#""prefixItems":[{"type":"null"}]"#,
            r#""prefixItems":[{"type":"null"}],"items":{"type":"null"}"#,
            &["ADDITIONAL_ITEMS_NARROWED /additionalItems"],
        ),
        (
            r#""type":"array""#,
            r#""type":"array","contains":{"type":"null"},"maxContains":3"#,
            &[
                "MAX_CONTAINS_ADDED /maxContains",
                "MIN_CONTAINS_ADDED /minContains",
            ],
        ),
        (
            r#""contains":{},"minContains":2"#,
            r#""contains":{},"minContains":3"#,
            &["MIN_CONTAINS_INCREASED /minContains"],
        ),
        (
            r#""type":"object""#,
            r#""type":"object","unevaluatedProperties":false,"dependentRequired":{"a":["b"]}"#,
            &[
                "DEPENDENCY_ARRAY_ADDED /dependencies/a",
                "UNEVALUATED_PROPERTIES_REMOVED /unevaluatedProperties",
            ],
        ),
        (
            r#""type":"array""#,
            r#""type":"array","unevaluatedItems":{"type":"null"}"#,
            &["UNEVALUATED_ITEMS_NARROWED /unevaluatedItems"],
        ),
        // Keywords beside a reference count too.
        (
            r##""$ref":"#/$defs/a","$defs":{"a":{"type":"object"}}"##,
            r##""$ref":"#/$defs/a","$defs":{"a":{"type":"object"}},"maxLength":3"##,
            &["TYPE_CHANGED /"],
        ),
    ];
    for (writer, reader, expected) in cases {
        let whole = |rest| {
            let dialect = "https://json-schema.org/draft/2020-12/schema";
            parse(&format!("{{\"$schema\":{dialect:?},{rest}}}"))
        };
        assert_eq!(
            &differences(&whole(reader), &whole(writer)),
            expected,
            "{writer} {reader}"
        );
    }
}
