//! The same texts as Jackson's, and the same schemas are valid as for the library that Java's registries read drafts 4 to 7 with.

use super::{JsonSchema, random};
use crate::oracle::judge;

const KEYWORDS: &str = "type enum const allOf anyOf oneOf not if then else minLength maxLength pattern format minimum \
    maximum exclusiveMinimum exclusiveMaximum multipleOf properties required minProperties maxProperties \
    patternProperties additionalProperties propertyNames dependencies dependentRequired dependentSchemas items \
    prefixItems additionalItems minItems maxItems uniqueItems contains minContains unevaluatedItems title default $id \
    $ref $defs definitions readOnly x";

const VALUES: &str = r##"null true 0 -1 1.50 1e3 "" "string" "(a" "#/$defs/a" [] ["a"] [1] [{}] ["string","null"] {} {"a":1}
    {"a":{}} {"a":["b"]} {"type":"string"} {"b":1,"a":-0.0} "\u001f\u20ac\/\ud83d\ude00""##;

/// Each value for each keyword, alone and inside, and random schemas.
fn schemas() -> Vec<String> {
    let mut schemas = Vec::new();
    for keyword in KEYWORDS.split_whitespace() {
        for value in VALUES.split_whitespace() {
            schemas.push(format!(r#"{{"{keyword}":{value}}}"#));
            schemas.push(format!(
                r#"{{"type":"object","properties":{{"p":{{"{keyword}":{value}}}}}}}"#
            ));
            schemas.push(format!(r#"{{"$defs":{{"a":{{"{keyword}":{value}}}}}}}"#));
        }
    }
    schemas.extend((0..2_000).map(random::text));
    schemas
}

/// Whether the specification explains that only one of the two takes a schema.
fn is_known(ours: &str, java: &str) -> bool {
    // A reference form a cycle has no end for Java.
    ours.contains("form a cycle")
        // 1e3 is a whole number.
        || java.contains("expected type: Integer, found: BigDecimal")
        // An empty address is that of the schema itself, and others may have any letters.
        || java.contains("unknown: ")
        || java.contains("URISyntaxException")
}

/// Needs `java`, `mvn` and their registry.
#[test]
#[ignore = "run it with: just json-java"]
fn java_agrees() {
    let schemas = schemas();
    let answers = judge("json", schemas.join("\n"));
    assert_eq!(answers.len(), schemas.len());
    let mut others = Vec::new();
    for (schema, answer) in schemas.iter().zip(&answers) {
        let fields: Vec<&str> = answer.split('\t').collect();
        let message = match JsonSchema::parse(schema, &[]) {
            Ok(parsed) => {
                assert_eq!(parsed.text(), fields[0]);
                assert_eq!(parsed.normalized_text(), fields[1]);
                "ok".to_owned()
            }
            Err(error) => error.to_string(),
        };
        if (message == "ok") != (fields[2] == "ok") && !is_known(&message, fields[2]) {
            others.push(format!("{schema}\n  we: {message}\n  Java: {}", fields[2]));
        }
    }
    println!("{} schemas", schemas.len());
    assert!(others.is_empty(), "{}\n{}", others.len(), others.join("\n"));
}
