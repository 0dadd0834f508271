//! What Confluent's rules say of changed types and limits.

use super::{check, differences, parse};

#[test]
fn types() {
    check(&[
        ("{}", r#"{"type":"string"}"#, &["TYPE_CHANGED /"]),
        (r#"{"type":"string"}"#, "{}", &[]),
        (r#"{"type":"string"}"#, "true", &[]),
        ("false", r#"{"type":"string"}"#, &[]),
        ("true", "false", &["TYPE_CHANGED /"]),
        (r#"{"type":"integer"}"#, r#"{"type":"number"}"#, &[]),
        (
            r#"{"type":"number"}"#,
            r#"{"type":"integer"}"#,
            &["TYPE_NARROWED /"],
        ),
        (r#"{"type":"string"}"#, r#"{"type":["null","string"]}"#, &[]),
        (r#"{"type":["string"]}"#, r#"{"type":"string"}"#, &[]),
        (
            r#"{"type":["null","string"]}"#,
            r#"{"type":"string"}"#,
            &["TYPE_CHANGED /"],
        ),
        (
            r#"{"type":"number","connect.type":"bytes"}"#,
            r#"{"type":"string","connect.type":"bytes"}"#,
            &[],
        ),
        (r#"{"enum":["a","b"]}"#, r#"{"enum":["b","c","a"]}"#, &[]),
        (
            r#"{"enum":[1,2]}"#,
            r#"{"enum":[1.0]}"#,
            &["ENUM_ARRAY_NARROWED /enum"],
        ),
        (
            r#"{"enum":[1,2]}"#,
            r#"{"enum":["1",2]}"#,
            &["ENUM_ARRAY_CHANGED /enum"],
        ),
        (
            r#"{"const":{"a":1,"b":2}}"#,
            r#"{"const":{"b":2,"a":1}}"#,
            &[],
        ),
        (
            r#"{"const":1}"#,
            r#"{"const":2}"#,
            &["ENUM_ARRAY_CHANGED /const"],
        ),
        (
            r#"{"not":{"type":"number"}}"#,
            r#"{"not":{"type":"integer"}}"#,
            &[],
        ),
        (
            r#"{"not":{"type":"integer"}}"#,
            r#"{"not":{"type":"number"}}"#,
            &["NOT_TYPE_EXTENDED /not"],
        ),
    ]);
}

/// Type, keyword, a loose and a strict limit, and the kinds for a limit that is new and one that is stricter.
const LIMITS: &str = "
    string  maxLength        5     4    MAX_LENGTH_ADDED         MAX_LENGTH_DECREASED
    string  minLength        4     5    MIN_LENGTH_ADDED         MIN_LENGTH_INCREASED
    number  maximum          0.11  0.1  MAXIMUM_ADDED            MAXIMUM_DECREASED
    number  minimum          -1e9  -1   MINIMUM_ADDED            MINIMUM_INCREASED
    number  exclusiveMaximum 2     1    EXCLUSIVE_MAXIMUM_ADDED  EXCLUSIVE_MAXIMUM_DECREASED
    integer exclusiveMinimum 1     2    EXCLUSIVE_MINIMUM_ADDED  EXCLUSIVE_MINIMUM_INCREASED
    number  multipleOf       0.1   0.5  MULTIPLE_OF_ADDED        MULTIPLE_OF_EXPANDED
    array   maxItems         2     1    MAX_ITEMS_ADDED          MAX_ITEMS_DECREASED
    array   minItems         1     2    MIN_ITEMS_ADDED          MIN_ITEMS_INCREASED
    object  maxProperties    2     1    MAX_PROPERTIES_ADDED     MAX_PROPERTIES_DECREASED
    object  minProperties    1     2    MIN_PROPERTIES_ADDED     MIN_PROPERTIES_INCREASED";

#[test]
fn limits() {
    for line in LIMITS.trim().lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, keyword, loose, strict, added, changed] = words[..] else {
            panic!("{line}");
        };
        let without = parse(&format!("{{\"type\":{name:?}}}"));
        let with = |limit| parse(&format!("{{\"type\":{name:?},{keyword:?}:{limit}}}"));
        let (loose, strict) = (with(loose), with(strict));
        let expected = |kind| [format!("{kind} /{keyword}")];
        assert_eq!(differences(&loose, &without), expected(added));
        assert_eq!(differences(&strict, &loose), expected(changed));
        assert_eq!(differences(&loose, &strict), [""; 0]);
        assert_eq!(differences(&without, &strict), [""; 0]);
    }
    check(&[
        (
            r#"{"pattern":"a"}"#,
            r#"{"pattern":"b"}"#,
            &["PATTERN_CHANGED /pattern"],
        ),
        (
            r#"{"type":"string"}"#,
            r#"{"type":"string","pattern":"b"}"#,
            &["PATTERN_ADDED /pattern"],
        ),
        (
            r#"{"multipleOf":4}"#,
            r#"{"multipleOf":6}"#,
            &["MULTIPLE_OF_CHANGED /multipleOf"],
        ),
        (
            r#"{"type":"string","maxLength":5,"minLength":1}"#,
            r#"{"type":"string","maxLength":4,"minLength":2}"#,
            &[
                "MAX_LENGTH_DECREASED /maxLength",
                "MIN_LENGTH_INCREASED /minLength",
            ],
        ),
    ]);
}

#[test]
fn combined_types() {
    check(&[
        (
            r#"{"anyOf":[{"type":"null"},{"type":"string"}]}"#,
            r#"{"anyOf":[{"type":"string"},{"type":"boolean"},{"type":"null"}]}"#,
            &[],
        ),
        (
            r#"{"oneOf":[{"type":"null"},{"type":"string"}]}"#,
            r#"{"oneOf":[{"type":"string"}]}"#,
            &["SUM_TYPE_NARROWED /"],
        ),
        (
            r#"{"allOf":[{"type":"string"}]}"#,
            r#"{"allOf":[{"type":"string"},{"enum":["a"]}]}"#,
            &["PRODUCT_TYPE_EXTENDED /"],
        ),
        (
            r#"{"anyOf":[{"type":"null"},{"type":"string"}]}"#,
            r#"{"allOf":[{"type":"null"},{"type":"string"}]}"#,
            &["COMBINED_TYPE_CHANGED /"],
        ),
        (
            r#"{"anyOf":[{"type":"null"},{"type":"string"}]}"#,
            r#"{"anyOf":[{"type":"null"},{"type":"number"}]}"#,
            &["COMBINED_TYPE_SUBSCHEMAS_CHANGED /"],
        ),
        // The first must leave its partner to the second.
        (
            r#"{"anyOf":[{"maxLength":1},{"maxLength":5}]}"#,
            r#"{"anyOf":[{"maxLength":6},{"maxLength":2}]}"#,
            &[],
        ),
        (
            r#"{"type":"string","enum":["a"]}"#,
            r#"{"type":"string","enum":["a","b"]}"#,
            &[],
        ),
        (
            r#"{"type":"string","enum":["a"]}"#,
            r#"{"type":"string"}"#,
            &[],
        ),
    ]);
}

/// Confluent's rules pass over these changes, although the reader refuses some of the writer's values.
#[test]
fn changes_without_a_rule() {
    check(&[
        (
            r#"{"type":"object"}"#,
            r#"{"type":"object","required":["a"]}"#,
            &[],
        ),
        (
            r#"{"type":"object"}"#,
            r#"{"properties":{"a":{}},"required":["a"]}"#,
            &[],
        ),
        (
            r#"{"type":"object"}"#,
            r#"{"propertyNames":{"maxLength":1}}"#,
            &[],
        ),
        (
            r#"{"type":"object"}"#,
            r#"{"patternProperties":{"a":false}}"#,
            &[],
        ),
        (
            r#"{"type":"array"}"#,
            r#"{"type":"array","contains":{"type":"null"}}"#,
            &[],
        ),
        (
            r#"{"type":"string"}"#,
            r#"{"type":"string","format":"date"}"#,
            &[],
        ),
        (
            r#"{"maxLength":1}"#,
            r#"{"type":"string","maxLength":1}"#,
            &[],
        ),
        (r#"{"if":{}}"#, r#"{"if":{},"then":false}"#, &[]),
        (
            r#"{"oneOf":[{"type":"integer"}]}"#,
            r#"{"oneOf":[{"type":"integer"},{"type":"number"}]}"#,
            &[],
        ),
    ]);
}
