//! Schemas that refer to others and to themselves.

use super::{JsonSchema, differences, parse};
use crate::Reference;

fn reference(name: &str, text: &str, references: Vec<Reference>) -> Reference {
    Reference {
        name: name.to_owned(),
        text: text.to_owned(),
        references,
    }
}

/// Whether the text's reference leads to the type string.
fn leads_to_string(text: &str, references: &[Reference]) -> bool {
    let schema =
        JsonSchema::parse(text, references).unwrap_or_else(|error| panic!("{text}: {error}"));
    let string = parse(r#"{"type":"string"}"#);
    schema.differences_from(&string).is_empty() && !schema.differences_from(&parse("{}")).is_empty()
}

#[test]
fn references_inside_a_text() {
    for text in [
        r##"{"$ref":"#/definitions/a","definitions":{"a":{"type":"string"}}}"##,
        r##"{"$ref":"#/$defs/a","definitions":{"a":{"type":"string"}}}"##,
        r##"{"$ref":"#/$defs/a%20b","$defs":{"a b":{"type":"string"}}}"##,
        r##"{"$ref":"#/$defs/a~1b~0","$defs":{"a/b~":{"type":"string"}}}"##,
        r##"{"$ref":"#/$defs/0/anyOf/1","$defs":[{"anyOf":[true,{"type":"string"}]}]}"##,
        r##"{"$ref":"#a","definitions":{"x":{"$id":"#a","type":"string"}}}"##,
        r##"{"$id":"http://x/a","$ref":"b","definitions":{"x":{"$id":"b","type":"string"}}}"##,
        r##"{"$schema":"http://json-schema.org/draft-04/schema#","id":"http://x/a","$ref":"/b",
            "definitions":{"x":{"id":"http://x/b","type":"string"}}}"##,
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$ref":"#a",
            "$defs":{"x":{"$anchor":"a","type":"string"}}}"##,
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$dynamicRef":"#a",
            "$defs":{"x":{"$dynamicAnchor":"a","type":"string"}}}"##,
        r##"{"$ref":"#/definitions/a",
            "definitions":{"a":{"$ref":"#/definitions/b"},"b":{"type":"string"}}}"##,
    ] {
        assert!(leads_to_string(text, &[]), "{text}");
    }
}

#[test]
fn references_to_other_schemas() {
    let string = r#"{"type":"string"}"#;
    let defined = r#"{"definitions":{"a":{"type":"string"}}}"#;
    for (text, name, other) in [
        (r#"{"$ref":"a.json"}"#, "a.json", string),
        (r#"{"$ref":"./a.json"}"#, "a.json", string),
        (r#"{"$ref":"a.json"}"#, "./a.json", string),
        (r#"{"$ref":"com.example.A"}"#, "com.example.A", string),
        (r#"{"$ref":"http://x/a"}"#, "http://x/a", string),
        (r#"{"$id":"http://x/b","$ref":"a"}"#, "http://x/a", string),
        (r#"{"$id":"http://x/b","$ref":"a"}"#, "a", string),
        (r#"{"$ref":"urn:x:a"}"#, "urn:x:a", string),
        (r#"{"$ref":"a.json#/definitions/a"}"#, "a.json", defined),
        (
            r#"{"$ref":"http://x/a"}"#,
            "a.json",
            r#"{"$id":"http://x/a","type":"string"}"#,
        ),
    ] {
        let references = [reference(name, other, Vec::new())];
        assert!(leads_to_string(text, &references), "{text} {name}");
    }
    let inner = reference("b", string, Vec::new());
    let outer = reference("a", r#"{"$ref":"b"}"#, vec![inner]);
    assert!(leads_to_string(r#"{"$ref":"a"}"#, &[outer]));
}

/// Java's registry fetches them.
#[test]
fn remote_schemas_are_anything_in_stored_ones() {
    let anything = parse(r#"{"items":true}"#);
    for text in [
        r#"{"items":{"$ref":"http://x/a"}}"#,
        r#"{"items":{"$ref":"https://x/a.json#/definitions/b"}}"#,
        r#"{"$id":"http://x/b","items":{"$ref":"a"}}"#,
    ] {
        assert!(JsonSchema::parse(text, &[]).is_err(), "{text}");
        let stored = JsonSchema::parse_stored(text, &[]).unwrap();
        assert_eq!(differences(&stored, &anything), [""; 0], "{text}");
        assert_eq!(differences(&anything, &stored), [""; 0], "{text}");
    }
    for text in [
        r#"{"$ref":"a.json"}"#,
        r##"{"$ref":"#/definitions/a"}"##,
        r##"{"$id":"http://x/a","$ref":"http://x/a#/definitions/a"}"##,
    ] {
        assert!(JsonSchema::parse_stored(text, &[]).is_err(), "{text}");
    }
}

#[test]
fn json_schemas_own_schemas_are_known() {
    let count = "http://json-schema.org/draft-04/schema#/definitions/positiveInteger";
    let schema = parse(&format!(r#"{{"$ref":{count:?}}}"#));
    assert_eq!(differences(&schema, &schema), [""; 0]);
    assert_eq!(differences(&schema, &parse("{}")), ["TYPE_CHANGED /"]);
}

#[test]
fn recursive_types() {
    let list = |value: &str| {
        parse(&format!(
            r##"{{"properties":{{"next":{{"$ref":"#"}},"value":{{"type":{value:?}}}}}}}"##
        ))
    };
    assert_eq!(differences(&list("number"), &list("integer")), [""; 0]);
    assert_eq!(
        differences(&list("integer"), &list("number")),
        ["TYPE_NARROWED /properties/value"]
    );
}

/// Pairs of a cycle that first count as compatible must not stay so.
#[test]
fn a_change_deep_in_a_cycle_is_found() {
    let schema = |last: &str| {
        parse(&format!(
            r##"{{"anyOf":[{{"$ref":"#/definitions/a"}},{{"type":"null"}}],"definitions":{{
                "a":{{"properties":{{"b":{{"$ref":"#/definitions/b"}},"c":{{"type":{last:?}}}}}}},
                "b":{{"items":{{"anyOf":[{{"$ref":"#/definitions/a"}},{{"type":"null"}}]}}}}}}}}"##
        ))
    };
    assert_eq!(differences(&schema("string"), &schema("string")), [""; 0]);
    assert_eq!(
        differences(&schema("string"), &schema("null")),
        ["COMBINED_TYPE_SUBSCHEMAS_CHANGED /"]
    );
}

#[test]
fn many_types_that_refer_to_each_other() {
    let types: Vec<String> = (0..30)
        .map(|index| {
            let properties: Vec<String> = (0..10)
                .map(|name| format!(r##""p{name}":{{"$ref":"#/$defs/any"}}"##))
                .collect();
            let properties = properties.join(",");
            let tag = format!(r#""tag":{{"const":{index}}}"#);
            format!(r##"{{"$ref":"#/$defs/base","properties":{{{properties},{tag}}}}}"##)
        })
        .collect();
    let schema = parse(&format!(
        r##"{{"$schema":"https://json-schema.org/draft/2020-12/schema","$ref":"#/$defs/any",
            "$defs":{{"base":{{"type":"object"}},"any":{{"oneOf":[{}]}}}}}}"##,
        types.join(",")
    ));
    assert_eq!(differences(&schema, &parse(schema.text())), [""; 0]);
}
