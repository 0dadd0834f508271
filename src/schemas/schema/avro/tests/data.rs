//! Records to JSON and back.

use super::{parse, random, record};
use crate::AvroJson::{Standard, Underlying};
use crate::avro::AvroSchema;

/// Encodes the JSON text, checks how it is written then, and returns the bytes.
fn there_and_back(schema: &AvroSchema, json: &str, written: &str) -> Vec<u8> {
    let bytes = schema
        .encode(json, Underlying)
        .unwrap_or_else(|error| panic!("{error}: {json}"));
    assert_eq!(schema.decode(&bytes, Underlying).as_deref(), Ok(written));
    assert_eq!(schema.validate(&bytes), Ok(()));
    bytes
}

/// The example of Avro's specification.
#[test]
fn a_record_has_the_bytes_of_the_specification() {
    let fields = r#"{"name":"a","type":"long"},{"name":"b","type":"string"}"#;
    let schema = parse(&record(fields));
    let json = r#"{"a":27,"b":"foo"}"#;
    let bytes = there_and_back(&schema, json, json);
    assert_eq!(bytes, b"\x36\x06foo");
}

#[test]
fn values_of_all_types_come_back() {
    for (schema, json) in [
        (r#""null""#, "null"),
        (r#""boolean""#, "true"),
        (r#""int""#, "-2147483648"),
        (r#""long""#, "9223372036854775807"),
        (r#""float""#, "0.1"),
        (r#""double""#, "1e300"),
        (r#""double""#, r#""NaN""#),
        (r#""float""#, r#""-Infinity""#),
        (r#""bytes""#, "\"\\u0000A\u{ff}\""),
        (r#""string""#, "\"Wasser, 城, \\\"\\n\""),
        (r#"{"type":"fixed","name":"F","size":2}"#, r#""ab""#),
        (
            r#"{"type":"enum","name":"E","symbols":["X","Y"]}"#,
            r#""Y""#,
        ),
        (r#"{"type":"array","items":"int"}"#, "[1,2,3]"),
        (r#"{"type":"map","values":"int"}"#, r#"{"one":1,"two":2}"#),
        (r#"{"type":"map","values":"int"}"#, "{}"),
    ] {
        there_and_back(&parse(schema), json, json);
    }
}

/// The type's name is needed only where `null` isn't the only alternative.
#[test]
fn a_union_names_the_type_of_its_value_if_there_are_several() {
    let optional = parse(r#"["null","string"]"#);
    for json in [r#""a""#, r#"{"string":"a"}"#] {
        there_and_back(&optional, json, r#""a""#);
    }
    there_and_back(&optional, "null", "null");
    let several = parse(r#"["null","string","int"]"#);
    for json in ["7", r#"{"int":7}"#] {
        there_and_back(&several, json, r#"{"int":7}"#);
    }
    // Without the name, it would be taken for a string with the name of its type.
    let maps = parse(r#"["null",{"type":"map","values":"string"}]"#);
    there_and_back(&maps, r#"{"a":"b"}"#, r#"{"a":"b"}"#);
    let json = r#"{"map":{"map":"b"}}"#;
    there_and_back(&maps, json, json);
}

#[test]
fn fields_with_a_default_can_be_left_out() {
    let schema = parse(&record(
        r#"{"name":"a","type":["null","int"],"default":null},
           {"name":"b","type":{"type":"array","items":"string"},"default":["x"]},
           {"name":"c","type":"int"}"#,
    ));
    there_and_back(&schema, r#"{ "c": 1 }"#, r#"{"a":null,"b":["x"],"c":1}"#);
}

#[test]
fn an_error_names_the_place_and_what_is_wrong() {
    let inner = r#"{"type":"record","name":"I","fields":[{"name":"n","type":"int"}]}"#;
    let list = format!(r#"{{"name":"list","type":{{"type":"array","items":{inner}}}}}"#);
    let schema = parse(&record(&list));
    for (json, error) in [
        (
            r#"{"list":[{"n":1},{"n":"x"}]}"#,
            "expected int, found a string (at /list/1/n)",
        ),
        (
            r#"{"list":[{"n":2147483648}]}"#,
            "expected int, found an integer out of range (at /list/0/n)",
        ),
        (
            r#"{"list":[{}]}"#,
            r#"the field "n" is missing (at /list/0)"#,
        ),
        (r#"{"lists":[]}"#, r#"there is no field "lists" (at /)"#),
        ("[]", "expected R, found an array (at /)"),
        (
            "{",
            "expected a name in quotes, but the text ends (at line 1, column 2)",
        ),
    ] {
        assert_eq!(
            schema.encode(json, Underlying).unwrap_err().to_string(),
            error
        );
    }
    let bytes = schema
        .encode(r#"{"list":[{"n":1000}]}"#, Underlying)
        .unwrap();
    for end in 0..bytes.len() {
        let error = schema.decode(&bytes[..end], Underlying).unwrap_err();
        assert_eq!(error.message, "the data is truncated", "{end}");
    }
    let more = [&bytes[..], b"x"].concat();
    let error = schema.decode(&more, Underlying).unwrap_err().to_string();
    assert_eq!(error, "1 extra byte after the value (at /)");
}

/// They would fill the memory or the stack.
#[test]
fn a_few_bytes_do_not_become_billions_of_values() {
    let nulls = parse(r#"{"type":"array","items":"null"}"#);
    let error = nulls
        .decode(b"\xfe\xff\xff\xff\xff\xff\xff\x7f", Underlying)
        .unwrap_err();
    assert_eq!(error.message, "there are too many zero-length values");
    let list = parse(&record(r#"{"name":"next","type":["null","R"]}"#));
    let error = list.decode(&[2; 10_000], Underlying).unwrap_err();
    assert!(error.message.ends_with("500 levels deep"), "{error}");
}

#[test]
fn what_any_bytes_say_can_be_written_again() {
    let mut decoded = 0;
    for seed in 0..1_000 {
        let [text, _] = random::pair(seed);
        let Ok(schema) = AvroSchema::parse(&text, &[]) else {
            continue;
        };
        let bytes: Vec<u8> = (0..100).map(|at| random::byte(seed, at)).collect();
        // Each length, since few of them are right.
        let Some(json) =
            (0..bytes.len()).find_map(|end| schema.decode(&bytes[..end], Underlying).ok())
        else {
            continue;
        };
        decoded += 1;
        let bytes = schema
            .encode(&json, Underlying)
            .unwrap_or_else(|error| panic!("{error}: {json} {text}"));
        // A key that was there twice is there once now.
        let json = schema.decode(&bytes, Underlying).unwrap();
        assert_eq!(schema.encode(&json, Underlying), Ok(bytes), "{json} {text}");
    }
    assert!(decoded > 200, "{decoded}");
}

#[test]
fn bytes_alone_have_no_length() {
    assert_eq!(
        there_and_back(&parse(r#""bytes""#), r#""ab""#, r#""ab""#),
        b"ab"
    );
}

#[test]
fn the_standard_form_names_the_type_of_each_value_of_a_union() {
    let optional = parse(r#"["null","string"]"#);
    assert_eq!(
        optional.decode(b"\x02\x02a", Standard).unwrap(),
        r#"{"string":"a"}"#
    );
    assert_eq!(optional.decode(b"\0", Standard).unwrap(), "null");
}

#[test]
fn a_union_prefers_a_type_that_keeps_the_value() {
    for (schema, json, written) in [
        (r#"["float","long"]"#, "16777217", r#"{"long":16777217}"#),
        (
            r#"["double","long"]"#,
            "9007199254740993",
            r#"{"long":9007199254740993}"#,
        ),
        (r#"["double","long"]"#, "1", r#"{"double":1.0}"#),
        (r#"["float","double"]"#, "0.1", r#"{"float":0.1}"#),
        (
            r#"["float","double"]"#,
            "0.123456789012",
            r#"{"double":0.123456789012}"#,
        ),
        (r#"["double","string"]"#, r#""NaN""#, r#"{"string":"NaN"}"#),
        (
            r#"["null","int","float"]"#,
            "0.123456789012",
            r#"{"float":0.12345679}"#,
        ),
    ] {
        there_and_back(&parse(schema), json, written);
    }
}

#[test]
fn numbers_do_not_become_infinite_and_optional_values_have_their_own_errors() {
    let optional = format!(r#"["null",{}]"#, record(r#"{"name":"n","type":"int"}"#));
    for (schema, json, error) in [
        (
            r#""float""#,
            "1e39",
            "expected float, found a number out of range (at /)",
        ),
        (
            r#""double""#,
            "-1e309",
            "expected double, found a number out of range (at /)",
        ),
        (&optional, r#"{"m":1}"#, r#"there is no field "m" (at /)"#),
    ] {
        let refused = parse(schema).encode(json, Underlying).unwrap_err();
        assert_eq!(refused.to_string(), error);
    }
}
