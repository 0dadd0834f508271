//! Texts that are no schemas get an error with a place, and large ones get an answer soon.

use super::{JsonSchema, differences, parse};

fn error(text: &str) -> String {
    match JsonSchema::parse(text, &[]) {
        Ok(_) => panic!("{text} is not a valid schema"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn bad_json() {
    for (text, expected) in [
        ("", "the text is empty (at line 1, column 1)"),
        (
            "{\r\n  \"type\": ",
            "expected a value, but the text ends (at line 2, column 11)",
        ),
        (
            "{\"a\":1,}",
            "expected a name in quotes, but found '}' (at line 1, column 8)",
        ),
        (
            "{\"ä\":1 2}",
            "expected ',' or '}', but found '2' (at line 1, column 8)",
        ),
        (
            "{} x",
            "unexpected text after the JSON value (at line 1, column 4)",
        ),
        (
            "\u{feff}{}",
            "the text begins with a byte order mark (at line 1, column 1)",
        ),
        (
            "{\"a",
            "expected a closing quote, or an escape for a control character, but the text ends (at line 1, column 4)",
        ),
        (
            "{\"a\":01}",
            "a number has a leading zero (at line 1, column 7)",
        ),
        (
            "{\"a\":1e99999999999}",
            "a number's exponent is out of range (at line 1, column 19)",
        ),
        (
            "{\"a\":\"\\ud800\"}",
            "a string has half of a surrogate pair (at line 1, column 13)",
        ),
        (
            "{\"a\":\"\\x\"}",
            "expected an escape, but found 'x' (at line 1, column 8)",
        ),
        (
            "/**/{}",
            "expected a value, but found '/' (at line 1, column 1)",
        ),
        (
            &"1".repeat(1001),
            "a number has more than 1000 characters (at line 1, column 1002)",
        ),
        (
            "NaN",
            "expected a value, but found 'N' (at line 1, column 1)",
        ),
    ] {
        assert_eq!(error(text), expected);
    }
}

#[test]
fn bad_keywords() {
    for (text, expected) in [
        (
            "[]",
            "a schema must be an object or a boolean, not an array (at /)",
        ),
        (r#"{"type":"strin"}"#, "unknown type \"strin\" (at /type)"),
        (
            r#"{"type":5}"#,
            "type must be a string or an array of strings (at /type)",
        ),
        (
            r#"{"properties":{"a/b":{"maxLength":"1"}}}"#,
            "expected a number, not a string (at /properties/a~1b/maxLength)",
        ),
        (
            r#"{"maxLength":1.5}"#,
            "expected an integer (at /maxLength)",
        ),
        (
            r#"{"multipleOf":0}"#,
            "multipleOf must not be 0 (at /multipleOf)",
        ),
        (
            r#"{"properties":{"a":{"required":true}}}"#,
            "expected an array of names, not a boolean (at /properties/a/required)",
        ),
        (
            r#"{"anyOf":[true,1]}"#,
            "a schema must be an object or a boolean, not a number (at /anyOf/1)",
        ),
        (
            r#"{"pattern":"(a"}"#,
            "invalid regular expression: unclosed group (at /pattern)",
        ),
        (
            r#"{"patternProperties":{"[":{}}}"#,
            "invalid regular expression: unclosed character class (at /patternProperties/[)",
        ),
        (
            r#"{"items":{"$ref":"b"}}"#,
            "unknown reference \"b\": neither the schema nor its references have it (at /items/$ref)",
        ),
        (
            r##"{"$ref":"#"}"##,
            "the references form a cycle (at /$ref)",
        ),
        (
            r##"{"items":{"$ref":"#/$defs/a"},"$defs":{"a":{"$ref":"#/$defs/b"},"b":{"$ref":"#/$defs/a"}}}"##,
            "the references form a cycle (at /items/$ref)",
        ),
        (r#"{"$id":4}"#, "expected a string, not a number (at /$id)"),
        (
            r#"{"readOnly":"yes"}"#,
            "expected a boolean, not a string (at /readOnly)",
        ),
        (r#"{"$schema":4}"#, "$schema must be a string (at /$schema)"),
    ] {
        assert_eq!(error(text), expected);
    }
}

#[test]
fn names_can_be_reserved() {
    let schema = parse(r#"{"properties":{"$a":{},"a":{"properties":{"$$b":{}}}}}"#);
    assert_eq!(schema.check_names(), Ok(()));
    let error = parse(r#"{"properties":{"$$a":{}}}"#).check_names();
    assert_eq!(
        error.unwrap_err().to_string(),
        "the name \"$$a\" begins with $$, which the registry reserves (at /properties/$$a)"
    );
}

#[test]
fn errors_in_references_name_them() {
    for (text, expected) in [
        (
            "{",
            "expected a name in quotes, but the text ends (at a.json, line 1, column 2)",
        ),
        (
            r#"{"type":1}"#,
            "type must be a string or an array of strings (at a.json#/type)",
        ),
    ] {
        let reference = crate::Reference {
            name: "a.json".to_owned(),
            text: text.to_owned(),
            references: Vec::new(),
        };
        let error = JsonSchema::parse(r#"{"$ref":"a.json"}"#, &[reference]).err();
        assert_eq!(
            error.map(|error| error.to_string()).as_deref(),
            Some(expected)
        );
    }
}

#[test]
fn deep_nesting() {
    let nested = |depth: usize| format!("{}true{}", "{\"not\":".repeat(depth), "}".repeat(depth));
    let schema = parse(&nested(1000));
    assert_eq!(differences(&schema, &parse(&nested(1000))), [""; 0]);
    let too_deep = "arrays and objects are nested more than 1000 levels deep";
    assert!(error(&nested(1001)).starts_with(too_deep));
    assert!(error(&"[".repeat(10_000_000)).starts_with(too_deep));
}

/// A chain of references is as deep as it is long.
#[test]
fn long_chains() {
    let chain = |last: &str| {
        let links: Vec<String> = (0..5_000)
            .map(|link| {
                format!(
                    r##""{link}":{{"items":{{"$ref":"#/definitions/{}"}}}}"##,
                    link + 1
                )
            })
            .collect();
        let links = links.join(",");
        parse(&format!(
            r##"{{"$ref":"#/definitions/0","definitions":{{{links},"5000":{{"type":{last:?}}}}}}}"##
        ))
    };
    let (old, new) = (chain("number"), chain("integer"));
    assert_eq!(differences(&old, &new), [""; 0]);
    let found = new.differences_from(&old);
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].kind, "TYPE_NARROWED");
    assert_eq!(found[0].path, "/items".repeat(5_000));
}

/// Each type refers twice to the next, so there are 2^40 places.
#[test]
fn a_change_in_very_many_places() {
    let schema = |last: &str| {
        let types: Vec<String> = (0..40)
            .map(|index| {
                let next = format!(r##"{{"$ref":"#/definitions/{}"}}"##, index + 1);
                format!(r#""{index}":{{"properties":{{"a":{next},"b":{next}}}}}"#)
            })
            .collect();
        let types = types.join(",");
        parse(&format!(
            r##"{{"$ref":"#/definitions/0","definitions":{{{types},"40":{{"type":{last:?}}}}}}}"##
        ))
    };
    let found = schema("integer").differences_from(&schema("number"));
    assert_eq!(found.len(), 1000);
}

/// Each start of a text, and each text with one other sign, gets an answer: any but a panic.
#[test]
fn damaged_texts() {
    let text = r##"{"$id":"http://x/a","$ref":"#/$defs/é","$defs":{"é":{"type":["string","null"],
        "pattern":"^(?!a)[b-c]{2,3}\u00e9$","enum":[1.5e3,-0.1,true]},"x":{"items":[{"$ref":"b#c%20d"}],
        "additionalItems":false,"dependencies":{"a":["b"]},"minItems":3}}}"##;
    let positions: Vec<usize> = text.char_indices().map(|(position, _)| position).collect();
    for position in positions {
        assert!(JsonSchema::parse(&text[..position], &[]).is_err());
        let after = text[position..].chars().skip(1).collect::<String>();
        for sign in [
            "", "\"", "\\", "{", "}", "[", "]", ",", ":", "#", "/", "%", "0", "-", "e", "é", "\0",
        ] {
            let _ = JsonSchema::parse(&format!("{}{sign}{after}", &text[..position]), &[]);
        }
    }
}

#[test]
fn long_addresses() {
    let ids = r#"{"$id":"b"},"#.repeat(100_000);
    let long = "a/".repeat(2000);
    let message = "the URIs of the subschemas are too long";
    assert!(error(&format!(r#"{{"$id":"{long}","anyOf":[{ids}true]}}"#)).starts_with(message));
    assert!(error(&format!(r#"{{"$id":"{long}{long}"}}"#)).starts_with(message));
}

/// Each of many recursive types has a change, and is listed.
#[test]
fn changes_in_many_recursive_types() {
    let schema = |limit: u32| {
        let types: Vec<String> = (0..1000)
            .map(|index| {
                let next = (index + 1) % 1000;
                format!(
                    r##""{index}":{{"maxProperties":{limit},"properties":{{
                        "next":{{"$ref":"#/definitions/{next}"}},
                        "any":{{"anyOf":[{{"$ref":"#/definitions/{next}"}},
                                         {{"type":"null"}}]}}}}}}"##
                )
            })
            .collect();
        let types = types.join(",");
        parse(&format!(
            r##"{{"$ref":"#/definitions/0","definitions":{{{types}}}}}"##
        ))
    };
    let found = schema(1).differences_from(&schema(2));
    assert_eq!(found.len(), 1000);
    assert_eq!(schema(2).differences_from(&schema(1)), []);
}

/// Each link refers to both of its neighbours. The last one is judged while the first one still counts as compatible.
#[test]
fn a_change_that_goes_back_through_a_chain() {
    const LAST: usize = 2000;
    let schema = |first: &str| {
        let link = |index: usize| {
            let value = if index == 0 { first } else { "null" };
            let (back, on) = (index.saturating_sub(1), LAST.min(index + 1));
            format!(
                r##""{index}":{{"properties":{{"A":{{"type":{value:?}}},"b":{{"$ref":"#/definitions/{back}"}},
                    "c":{{"$ref":"#/definitions/{on}"}}}}}}"##
            )
        };
        let links: Vec<String> = (0..=LAST).map(link).collect();
        let links = links.join(",");
        parse(&format!(
            r##"{{"items":[{{"anyOf":[{{"$ref":"#/definitions/{LAST}"}},{{"type":"null"}}]}},
                {{"$ref":"#/definitions/0"}}],"definitions":{{{links}}}}}"##
        ))
    };
    let expected = [
        "COMBINED_TYPE_SUBSCHEMAS_CHANGED /items/0",
        "TYPE_NARROWED /items/1/properties/A",
    ];
    assert_eq!(differences(&schema("integer"), &schema("number")), expected);
    assert_eq!(differences(&schema("number"), &schema("integer")), [""; 0]);
}

#[test]
fn messages_stay_short() {
    let long = "x".repeat(1_000_000);
    for text in [
        format!(r#"{{"$ref":"{long}"}}"#),
        format!(r#"{{"type":"{long}"}}"#),
        format!(r#"{{"properties":{{"{long}":{{"type":1}}}}}}"#),
        format!(r#"{{"pattern":"({long}"}}"#),
    ] {
        assert!(error(&text).len() < 1000);
    }
    let reserved = parse(&format!(r#"{{"properties":{{"$${long}":true}}}}"#));
    assert!(reserved.check_names().unwrap_err().to_string().len() < 1000);
}
