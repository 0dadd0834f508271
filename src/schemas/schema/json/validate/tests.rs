//! Records against schemas: keywords, drafts, patterns, references and limits.

use serde_json::json;

use crate::json::JsonSchema;
use crate::{AvroJson, Reference, Schema, SchemaType};

const V4: &str = "http://json-schema.org/draft-04/schema#";
const V7: &str = "http://json-schema.org/draft-07/schema#";
const V2019: &str = "https://json-schema.org/draft/2019-09/schema";
const V2020: &str = "https://json-schema.org/draft/2020-12/schema";

fn schema(draft: &str, keywords: &str) -> JsonSchema {
    let text = format!(r#"{{"$schema":"{draft}",{keywords}}}"#);
    JsonSchema::parse_stored(&text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// The error, or `valid`.
fn verdict(schema: &JsonSchema, data: &str) -> String {
    match schema.validate(data.as_bytes()) {
        Ok(()) => "valid".to_owned(),
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn expect(schema: &JsonSchema, data: &str, part: &str) {
    let (found, text) = (verdict(schema, data), schema.text());
    let holds = found.contains(part) && (found == "valid") == (part == "valid");
    assert!(
        holds,
        "{text:.300}\n{data:.300}\nexpected {part}\nfound {found}"
    );
}

fn rows<const N: usize>(table: &str) -> impl Iterator<Item = [&str; N]> {
    let lines = table.trim().lines();
    lines.map(|line| Vec::from_iter(line.trim().split(" | ")).try_into().unwrap())
}

/// Each line has keywords, a valid record, an invalid one, and a part of its error.
fn check(draft: &str, table: &str) {
    for [keywords, good, bad, error] in rows(table) {
        let schema = schema(draft, keywords);
        expect(&schema, good, "valid");
        expect(&schema, bad, error);
    }
}

#[test]
fn errors_say_what_is_wrong_and_where() {
    let table = r#"
        "type":["integer","null"] | 7.0 | 7.5 | expected an integer or null, not a number (at /)
        "enum":["a",7,{"x":1,"y":2}] | {"y":2.0,"x":1} | "7" | expected one of ["a",7,{"x":1,"y":2}]
        "const":70 | 7e1 | 7 | expected 70
        "maximum":9007199254740992 | 9007199254740992 | 9007199254740993 | expected at most 9007199254740992
        "exclusiveMinimum":0 | 1e-400 | 0 | expected more than 0
        "multipleOf":0.01 | 19.99 | 19.999 | expected a multiple of 0.01
        "multipleOf":8 | 1e20000 | 1e2 | a multiple of 8
        "multipleOf":1e50 | 0 | 1 | a multiple
        "maxLength":2 | "ä😀" | "abc" | the number of characters must be at most 2, not 3
        "minItems":1 | {} | [] | items must be at least 1, not 0
        "maxProperties":0 | [1] | {"a":1} | properties must be at most 0, not 1
        "uniqueItems":true | [1,"1",[1]] | [[1],2,[1.0]] | 0 and 2 are equal
        "items":{"required":["id"]} | [{"id":1},2] | [2,{}] | the property "id" is missing (at /1)
        "properties":{"a/b":{"items":false}} | {"a/b":[]} | {"a/b":[1]} | no value here (at /a~1b/0)
        "patternProperties":{"^x":{}},"additionalProperties":false | {"xy":1} | {"yx":1} | (at /yx)
        "propertyNames":{"const":"a"} | {"a":1} | {"b":"a"} | `propertyNames` (at /b)
        "dependentRequired":{"a":["b"]} | {"b":1} | {"a":1} | "b" is missing
        "dependentSchemas":{"a":false} | {"b":1} | {"a":1} | no value here
        "prefixItems":[{}],"items":false | [1] | [1,2] | (at /1)
        "contains":{"const":1} | [2,1] | [2] | at least 1 of the items
        "contains":{"const":1},"maxContains":1 | [2,1] | [1,1] | at most 1 of the items
        "allOf":[{},{"minimum":2}] | 2 | 1 | at least 2
        "anyOf":[{"const":1},{"const":2}] | 2 | 3 | no subschema of `anyOf` matches
        "oneOf":[{"minimum":2},{"maximum":2}] | 3 | 2 | subschemas 0 and 1 of `oneOf` both match
        "not":{"const":1} | 2 | 1 | `not` forbids
        "if":{"minimum":5},"then":{"const":7},"else":{"const":3} | 7 | 4 | expected 3
        "anyOf":[{},{"properties":{"a":{"const":1}}}],"unevaluatedProperties":false | {"a":1} | {"a":2} | (at /a)
        "contains":{"const":1},"unevaluatedItems":false | [1] | [1,2] | (at /1)
        "format":"email" | "none" | 1 2 | trailing characters
        "type":"number" | 1e-999 | 1e-9223372036854775808 | exponent is out of range
    "#;
    check(V2020, table);
}

#[test]
fn drafts_differ() {
    let table = r#"
        "type":"integer","const":1 | 2 | 2.0 | expected an integer
        "maximum":3,"exclusiveMaximum":true | 2 | 3 | less than 3
    "#;
    check(V4, table);
    let table = r##"
        "$ref":"#/x","x":{"minimum":1},"maximum":1 | 2 | 0 | at least 1
        "items":[{}],"additionalItems":false | [1] | [1,2] | (at /1)
        "dependencies":{"a":["b"],"c":false} | {"a":1,"b":1} | {"c":1} | no value here
    "##;
    check(V7, table);
    let table = r##"
        "$ref":"#/x","x":{"minimum":1},"maximum":1 | 1 | 2 | at most 1
        "contains":{},"unevaluatedItems":false | 1 | [1] | (at /0)
    "##;
    check(V2019, table);
}

#[test]
fn dynamic_references_lead_to_the_outermost_anchor() {
    for (draft, anchor, reference) in [
        (
            V2019,
            r#""$recursiveAnchor":true"#,
            r##""$recursiveRef":"#""##,
        ),
        (V2020, r#""$dynamicAnchor":"n""#, r##""$dynamicRef":"#n""##),
    ] {
        let list = format!(r#"{{"$id":"list",{anchor},"items":{{{reference}}}}}"#);
        let keywords = format!(r#"{anchor},"maxItems":1,"$ref":"list","$defs":{{"l":{list}}}"#);
        check(draft, &format!("{keywords} | [[1]] | [[1,2]] | (at /0)"));
    }
}

#[test]
fn encoding_validates_through_references() {
    let reference = |name: &str, text: &str, references| Reference {
        name: name.into(),
        text: text.into(),
        references,
    };
    let id = reference("id.json", r#"{"type":"integer"}"#, vec![]);
    let ids = reference("ids.json", r#"{"items":{"$ref":"id.json"}}"#, vec![id]);
    let schema = Schema::parse(SchemaType::Json, r#"{"$ref":"ids.json"}"#, &[ids]).unwrap();
    assert_eq!(
        schema.encode("[1, 2]", AvroJson::default()).unwrap(),
        b"[1,2]"
    );
    assert_eq!(
        schema
            .encode("[1, true]", AvroJson::default())
            .unwrap_err()
            .place,
        "/1"
    );
}

#[test]
fn rules_are_built_for_the_first_record() {
    let schema = schema(V7, r#""type":"null""#);
    assert!(schema.validator.get().is_none());
    expect(&schema, "1", "expected null");
    expect(&JsonSchema::unchecked(schema.text()).unwrap(), "1", "valid");
}

#[test]
fn patterns_are_those_of_ecma() {
    let table = r"
        ^\{a\}$ | {a} | a
        b+c | abbcd | ac
        ^\d{2,3}$ | 123 | 1234
        ^\d$ | 4 | ٤
        ^[\w-.]+$ | a-b.c | ä
        ^[+-\d]$ | - | ,
        ^[^\S]?[\]\-\^]+\.$ | ]-^. | ]x
        ^\<(ab|c|)*\>$ | <abc> | <a>
        ^(?!x)(?=.*\d).+$ | a1 | x1
        (?<=äb)c(?<!xäbc) | äbc | xäbc bäc
        \bid\b | äid | ids
        (?i)^a[b-c]$ | AC | AD
        ^\p{Lu}\u00e9$ | Äé | äé
        ^.{2,10000}$ | ab | a
        ^(a+)+$ | aaa | aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!
    ";
    for [pattern, good, bad] in rows(table) {
        let schema = schema(V7, &format!(r#""pattern":{}"#, json!(pattern)));
        expect(&schema, &json!(good).to_string(), "valid");
        expect(
            &schema,
            &json!(bad).to_string(),
            "doesn't match the pattern",
        );
    }
}

#[test]
fn what_cannot_be_decided_refuses_nothing() {
    let table = r#"
        "pattern":P,"maxLength":1 | "$" | "ab" | at most 1
        "not":{"pattern":P},"maxLength":1 | "$" | "ab" | at most 1
        "not":{"not":{"pattern":P,"allOf":[{"maxLength":1}]}} | "$" | "ab" | `not`
        "oneOf":[{"pattern":P},{},{"const":"b"}] | "$" | "b" | 1 and 2
        "if":{"type":"string","pattern":P},"then":false,"else":false | "$" | 1 | no value
        "contains":{"pattern":P},"maxContains":1 | ["$","$"] | [] | at least 1
        "patternProperties":{P:false},"additionalProperties":false,"type":"object" | {"$":1} | 1 | an object
    "#;
    for pattern in
        r"\Qa\E \p{Punct} \p{javaLowerCase} \h {2} (.)\1 a*+ [a&&b] (?U)\w (a{999}){999}".split(' ')
    {
        let pattern = json!(pattern);
        let table = table.replace("{P:", &format!("{{{pattern}:"));
        check(V2020, &table.replace(":P", &format!(":{pattern}")));
    }
    let table = r#"
        "$ref":"https://a.invalid/b","unevaluatedItems":false,"minItems":1 | [1] | [] | at least 1
        "not":{"$ref":"http://json-schema.org/draft-07/schema"},"minimum":1 | 1 | 0 | at least 1
    "#;
    check(V2020, table);
}

/// Definitions that each are `link`, with `NEXT` for the one after it. The last one accepts only numbers.
fn chain(length: usize, link: &str) -> String {
    let next = |index| format!(r##"{{"$ref":"#/x/{index}"}}"##);
    let links = (1..=length).map(|index| link.replace("NEXT", &next(index)) + ",");
    format!(r#""x":[{}{{"type":"number"}}]"#, String::from_iter(links))
}

#[test]
fn work_is_bounded() {
    for link in [r#"{"allOf":[NEXT,NEXT]}"#, r#"{"oneOf":[NEXT,NEXT]}"#] {
        let keywords = format!(r##""not":{{"$ref":"#/x/0"}},{}"##, chain(60, link));
        expect(&schema(V7, &keywords), "1", "too many steps");
    }
    let letters = json!("a".repeat(5000)).to_string();
    for keywords in [r#""pattern":"(?=.*b)""#, r#""pattern":"a{2000}b""#] {
        expect(&schema(V7, keywords), &letters, "too many steps");
    }
    expect(&schema(V7, r#""pattern":"^a{1,9999}$""#), &letters, "valid");
    let numbers = json!(Vec::from_iter(0..10_000)).to_string();
    let keywords = format!(r#""uniqueItems":true,"items":{{"enum":{numbers}}}"#);
    expect(&schema(V7, &keywords), &numbers, "valid");
}

#[test]
fn half_of_a_small_stack_is_enough() {
    let cases = || {
        let table = r#"
            "allOf":[SELF] | [ | ]
            "anyOf":[SELF] | [ | ]
            "oneOf":[SELF] | [ | ]
            "not":SELF | [ | ]
            "if":SELF | [ | ]
            "items":SELF | [ | ]
            "contains":SELF | [ | ]
            "additionalProperties":SELF | {"a": | }
            "unevaluatedProperties":SELF | {"a": | }
        "#;
        for [keywords, open, close] in rows(table) {
            let schema = schema(V2020, &keywords.replace("SELF", r##"{"$ref":"#"}"##));
            let nested = |depth| format!("{}1{}", open.repeat(depth), close.repeat(depth));
            expect(&schema, &nested(500), "more than 500 subschemas deep");
            expect(&schema, &nested(10_000), "more than 1000 levels deep");
        }
        let keywords = format!(r##""$ref":"#/x/0",{}"##, chain(5000, "NEXT"));
        expect(&schema(V7, &keywords), "null", "expected a number");
        let keywords = format!(r#""pattern":"a{}""#, "{1}".repeat(5000));
        expect(&schema(V7, &keywords), r#""a""#, "valid");
        let pattern = format!("{}a{}", "(?=b|c*".repeat(62), ")".repeat(62));
        let keywords = format!(r##""items":{{"$ref":"#"}},"pattern":"{pattern}""##);
        let data = format!(r#"{}"x"{}"#, "[".repeat(499), "]".repeat(499));
        expect(&schema(V7, &keywords), &data, "doesn't match the pattern");
    };
    let thread = std::thread::Builder::new().stack_size(1 << 20);
    thread.spawn(cases).unwrap().join().unwrap();
}
