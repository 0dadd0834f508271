//! Texts that are no schema, and what is said of them.

use super::{parse, record, reference};
use crate::avro::AvroSchema;

/// Text, a part of the message, and the place.
fn check(cases: &[(&str, &str, &str)]) {
    for (text, message, place) in cases {
        let error = AvroSchema::parse(text, &[]).expect_err(text);
        assert!(error.message.contains(message), "{error}: {text}");
        assert_eq!(&error.place, place, "{error}: {text}");
    }
}

#[test]
fn text_that_is_no_json() {
    check(&[
        ("", "empty", "line 1, column 1"),
        (" \r\n ", "empty", "line 2, column 2"),
        ("\u{feff}\"int\"", "byte order mark", "line 1, column 1"),
        ("string", "a value, but found 's'", "line 1, column 1"),
        (
            "{\"type\":\r\n\"record",
            "closing quote",
            "line 2, column 8",
        ),
        (
            "{\"type\":\"int\"",
            "',' or '}', but the text ends",
            "line 1, column 14",
        ),
        ("[\"int\" \"null\"]", "',' or ']'", "line 1, column 8"),
        ("[\"int\",]", "expected a value", "line 1, column 8"),
        ("\"int\" 1", "unexpected text", "line 1, column 7"),
        ("{type:\"int\"}", "name in quotes", "line 1, column 2"),
        ("\"a\tb\"", "control character", "line 1, column 3"),
        (r#""\x""#, "expected an escape", "line 1, column 3"),
        (r#""\ud800""#, "surrogate", "line 1, column 8"),
        ("/* \"int\"", "unterminated comment", "line 1, column 1"),
        (
            r#"{"type":"int","x":01}"#,
            "leading zero",
            "line 1, column 20",
        ),
        ("nullx", "unexpected text", "line 1, column 5"),
    ]);
}

#[test]
fn comments_and_numbers_that_json_schema_refuses_are_accepted() {
    let with = |value: &str| format!(r#"{{"type":"int","x":{value}}}"#);
    let stored = |value: &str| parse(&with(value)).text().to_owned();
    assert_eq!(stored("/* a */ [1, // b\r2 /**/]"), with("[1,2]"));
    assert_eq!(stored("1e99999999999"), with(r#""Infinity""#));
    assert_eq!(stored(&"1".repeat(1001)), with(&"1".repeat(1001)));
}

#[test]
fn json_that_is_no_schema() {
    check(&[
        ("null", "null is not a valid schema", "/"),
        ("1", "an integer is not a valid schema", "/"),
        ("{}", "\"type\" is missing", "/"),
        (
            r#"{"type":{"type":"int"}}"#,
            "\"type\" is missing or not a string",
            "/",
        ),
        (r#""Unknown""#, "\"Unknown\" is defined neither", "/"),
        (r#"["int","null","int"]"#, "contains \"int\" twice", "/2"),
        (r#"["int",["null"]]"#, "a union may not contain", "/1"),
        (r#"{"type":"array"}"#, "\"items\" is missing", "/"),
        (
            r#"{"type":"map","values":"x.Y"}"#,
            "\"x.Y\" is defined neither",
            "/values",
        ),
        (r#"{"type":"fixed","name":"F"}"#, "\"size\" is missing", "/"),
        (
            r#"{"type":"fixed","name":"F","size":-1}"#,
            "valid length",
            "/",
        ),
        (r#"{"type":"fixed","size":1}"#, "\"name\" is missing", "/"),
        (
            r#"{"type":"record","name":"R"}"#,
            "\"fields\" is missing",
            "/",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["A","A"]}"#,
            "twice",
            "/symbols/1",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["A-B"]}"#,
            "not a valid name",
            "/symbols/0",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#,
            "not one of the symbols",
            "/default",
        ),
    ]);
}

#[test]
fn messages_stay_short() {
    let text = format!("{:?}", "a".repeat(100_000));
    let error = AvroSchema::parse(&text, &[]).expect_err("unknown");
    assert!(error.message.len() < 500, "{}", error.message.len());
}

#[test]
fn names_that_are_not_allowed() {
    for (name, place) in [
        ("1R", "/name"),
        ("a-b", "/name"),
        ("", "/name"),
        ("a.", "/name"),
        ("é", "/name"),
        ("a-b.R", "/"),
        ("a..R", "/"),
        ("int", "/name"),
    ] {
        let text = format!(r#"{{"type":"fixed","name":{name:?},"size":1}}"#);
        check(&[(&text, "", place)]);
    }
    for (fields, place) in [
        (r#"{"name":"a b","type":"int"}"#, "/fields/0/name"),
        (
            r#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#,
            "/fields/1",
        ),
        (
            r#"{"name":"a","type":"int","aliases":"b"}"#,
            "/fields/0/aliases",
        ),
        (
            r#"{"name":"a","type":"int","order":"up"}"#,
            "/fields/0/order",
        ),
        (r#"{"name":"a"}"#, "/fields/0"),
        (
            r#"{"name":"a","type":{"type":"enum","name":"R","symbols":[]}}"#,
            "/",
        ),
    ] {
        check(&[(&record(fields), "", place)]);
    }
}

#[test]
fn defaults() {
    let fits = [
        (r#""int""#, "1"),
        (r#""long""#, "9223372036854775807"),
        (r#""double""#, "1"),
        (r#""float""#, r#""NaN""#),
        (r#""double""#, r#""-1.5e3""#),
        (r#""bytes""#, r#""\u00ff""#),
        (r#"["int","null"]"#, "null"),
        (r#"["null","R"]"#, "null"),
        (r#"{"type":"array","items":"int"}"#, "[1,2]"),
        (r#"{"type":"map","values":"string"}"#, r#"{"a":"b"}"#),
        (
            r#"{"type":"record","name":"S","fields":[{"name":"x","type":"int","default":1}]}"#,
            "{}",
        ),
    ];
    for (field_type, default) in fits {
        parse(&record(&format!(
            r#"{{"name":"a","type":{field_type},"default":{default}}}"#
        )));
    }
    let does_not_fit = [
        (r#""int""#, r#""1""#),
        (r#""int""#, "2147483648"),
        (r#""int""#, "1.0"),
        (r#""long""#, "9223372036854775808"),
        (r#""double""#, r#""one""#),
        (r#""string""#, "null"),
        (r#"["null","string"]"#, "1"),
        (r#"{"type":"array","items":"int"}"#, r#"[1,"a"]"#),
        (r#"{"type":"map","values":"string"}"#, r#"{"a":1}"#),
        (
            r#"{"type":"record","name":"S","fields":[{"name":"x","type":"int"}]}"#,
            "{}",
        ),
        // It would go on without end.
        (r#"["R","null"]"#, "{}"),
    ];
    for (field_type, default) in does_not_fit {
        let text = record(&format!(
            r#"{{"name":"a","type":{field_type},"default":{default}}}"#
        ));
        check(&[(&text, "default", "/fields/0/default")]);
        AvroSchema::parse_stored(&text, &[]).unwrap_or_else(|error| panic!("{error}: {text}"));
    }
}

#[test]
fn references() {
    let fixed = r#"{"type":"fixed","name":"a.F","size":1}"#;
    let broken = r#"{"type":"fixed","name":"a.F"}"#;
    let error = AvroSchema::parse(r#""a.F""#, &[reference("a.F", broken, &[])]).expect_err(broken);
    assert_eq!(
        error.message,
        "in the reference \"a.F\": \"size\" is missing or not a valid length"
    );
    // Two that need each other, which nobody can register.
    let first = record(r#"{"name":"a","type":"S"}"#);
    let second = r#"{"type":"array","items":"R"}"#;
    let circle = [reference("S", second, &[reference("R", &first, &[])])];
    let error = AvroSchema::parse(r#""R""#, &circle).expect_err(second);
    assert!(
        error.message.contains("\"S\" is defined neither"),
        "{error}"
    );
    // The same name again, with another size.
    let again = AvroSchema::parse(&fixed.replace('1', "2"), &[reference("a.F", fixed, &[])]);
    assert!(again.expect_err(fixed).message.contains("defined twice"));
}

#[test]
fn stored_schemas_may_have_names_of_any_script() {
    let text = r#"{"type":"fixed","name":"größe","namespace":"a-b","size":1}"#;
    assert!(AvroSchema::parse(text, &[]).is_err());
    AvroSchema::parse_stored(text, &[]).expect(text);
    assert!(AvroSchema::parse_stored(&text.replace("größe", "a-b"), &[]).is_err());
}
