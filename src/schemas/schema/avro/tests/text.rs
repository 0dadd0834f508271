//! The texts that a registry stores.

use super::{parse, record, reference, verdict};
use crate::avro::AvroSchema;

/// Texts, and what they become. That stays as it is when it is parsed again.
fn check(cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        let schema = parse(text);
        assert_eq!(schema.text(), *expected, "{text}");
        assert_eq!(parse(schema.text()).text(), *expected, "{text}");
    }
}

#[test]
fn white_space_and_order() {
    check(&[
        (" \"int\"\r\n", r#""int""#),
        (r#"{"type" : "int"}"#, r#""int""#),
        (r#"{"type":"int","doc":"no property"}"#, r#""int""#),
        (
            r#"{"a":1,"type":"int","logicalType":"date"}"#,
            r#"{"type":"int","a":1,"logicalType":"date"}"#,
        ),
        (
            r#"[ "null", {"items":"int", "type":"array"} ]"#,
            r#"["null",{"type":"array","items":"int"}]"#,
        ),
        (
            "// a comment\n{\"type\":\"map\", /* another */ \"values\":\"int\"}",
            r#"{"type":"map","values":"int"}"#,
        ),
        (
            r#"{"symbols":["A","B"],"x":{"b":1,"a":2},"default":"A","aliases":["G"],"name":"E","doc":"d","type":"enum"}"#,
            r#"{"type":"enum","name":"E","doc":"d","symbols":["A","B"],"default":"A","x":{"b":1,"a":2},"aliases":["G"]}"#,
        ),
        (
            r#"{"size":4,"default":"a property","name":"F","type":"fixed"}"#,
            r#"{"type":"fixed","name":"F","size":4,"default":"a property"}"#,
        ),
        (
            r#"{"type":"record","x":null,"fields":[{"x":true,"aliases":["b"],"order":"IGNORE","default":1,"doc":"d","type":"int","name":"a"}],"name":"R"}"#,
            r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","doc":"d","default":1,"order":"ignore","aliases":["b"],"x":true}],"x":null}"#,
        ),
        (
            r#"{"type":"error","name":"R","fields":[{"name":"a","type":"int","order":"ascending","aliases":[]}]}"#,
            r#"{"type":"error","name":"R","fields":[{"name":"a","type":"int"}]}"#,
        ),
        // The last of several members with the same name counts, at the place of the first.
        (
            r#"{"type":"int","a":1,"b":2,"a":3}"#,
            r#"{"type":"int","a":3,"b":2}"#,
        ),
    ]);
}

#[test]
fn values_as_java_writes_them() {
    for (value, expected) in [
        ("-0", "0"),
        ("-0.0", "-0.0"),
        ("1.0", "1.0"),
        ("1e2", "100.0"),
        ("1.50", "1.5"),
        ("0.001", "0.001"),
        ("0.00012", "1.2E-4"),
        ("9999999.5", "9999999.5"),
        ("10000000.0", "1.0E7"),
        ("1.25e+30", "1.25E30"),
        (
            "123456789012345678901234567890",
            "123456789012345678901234567890",
        ),
        (
            r#""\u00e9\/\"\\\n\u001f\ud83d\ude00""#,
            "\"é/\\\"\\\\\\n\\u001F😀\"",
        ),
        ("[ ]", "[]"),
        ("{ }", "{}"),
    ] {
        let text = |value| format!(r#"{{"type":"int","x":{value}}}"#);
        check(&[(&text(value), &text(expected))]);
    }
    let number = |field_type, default| {
        record(&format!(
            r#"{{"name":"a","type":"{field_type}","default":{default}}}"#
        ))
    };
    check(&[
        (&number("double", r#""1""#), &number("double", "1.0")),
        (
            &number("float", r#""-Infinity""#),
            &number("float", r#""-Infinity""#),
        ),
        (&number("double", "1"), &number("double", "1")),
    ]);
}

#[test]
fn names_are_as_short_as_possible() {
    let field =
        |name: &str, field_type: &str| format!(r#"{{"name":"{name}","type":{field_type}}}"#);
    let outer = |fields: &[String]| {
        let fields = fields.join(",");
        format!(r#"{{"type":"record","name":"R","namespace":"n","fields":[{fields}]}}"#)
    };
    let fixed = |name: &str| format!(r#"{{"type":"fixed",{name},"size":1}}"#);
    check(&[
        (
            &fixed(r#""name":"a.b.F""#),
            &fixed(r#""name":"F","namespace":"a.b""#),
        ),
        (
            &fixed(r#""name":"a.F","namespace":"b""#),
            &fixed(r#""name":"F","namespace":"a""#),
        ),
        (
            &outer(&[
                field("a", &fixed(r#""name":"n.F""#)),
                field("b", r#""n.F""#),
                field("c", r#""R""#),
            ]),
            &outer(&[
                field("a", &fixed(r#""name":"F""#)),
                field("b", r#""F""#),
                field("c", r#""R""#),
            ]),
        ),
        (
            &outer(&[
                field("a", &fixed(r#""name":"m.F""#)),
                field("b", r#""m.F""#),
            ]),
            &outer(&[
                field("a", &fixed(r#""name":"F","namespace":"m""#)),
                field("b", r#""m.F""#),
            ]),
        ),
        (
            &outer(&[
                field("a", &fixed(r#""name":"F","namespace":"""#)),
                field("b", r#""F""#),
            ]),
            &outer(&[
                field("a", &fixed(r#""name":"F","namespace":"""#)),
                field("b", r#""F""#),
            ]),
        ),
        // Such a name could be taken for the type.
        (
            &outer(&[
                field("a", &fixed(r#""name":"map""#)),
                field("b", r#""map""#),
            ]),
            &outer(&[
                field("a", &fixed(r#""name":"map""#)),
                field("b", r#""n.map""#),
            ]),
        ),
        (
            &fixed(r#""name":"n.F","aliases":["n.A","m.B","C","n.int"]"#),
            r#"{"type":"fixed","name":"F","namespace":"n","size":1,"aliases":["A","m.B","C","n.int"]}"#,
        ),
    ]);
}

#[test]
fn definitions_move_to_the_first_use() {
    check(&[
        (
            &record(
                r#"{"name":"a","type":"F"},{"name":"b","type":{"type":"fixed","name":"F","size":1}}"#,
            ),
            &record(
                r#"{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","type":"F"}"#,
            ),
        ),
        // The same definition again.
        (
            r#"{"type":"map","values":[{"type":"fixed","name":"F","size":1},{"type":"array","items":{"type":"fixed","name":"F","size":1}}]}"#,
            r#"{"type":"map","values":[{"type":"fixed","name":"F","size":1},{"type":"array","items":"F"}]}"#,
        ),
        // A name in an object, as Java took it before version 1.12.
        (
            &record(r#"{"name":"a","type":["null",{"type":"R","x":1}]}"#),
            &record(r#"{"name":"a","type":["null","R"]}"#),
        ),
    ]);
}

/// Within `n`, `A` is `n.A` if there is one, and else the `A` without a namespace.
#[test]
fn names_with_and_without_namespace() {
    let fixed =
        |space: &str| format!(r#"{{"type":"fixed","name":"A","namespace":"{space}","size":1}}"#);
    let b = r#"{"type":"record","name":"n.B","fields":[{"name":"a","type":"A"}]}"#;
    let a = r#"{"type":"record","name":"n.A","fields":[{"name":"a","type":["null","A"]}]}"#;
    for (texts, expected) in [
        (
            [&fixed(""), b],
            r#"[{"type":"fixed","name":"A","size":1},{"type":"record","name":"B","namespace":"n","fields":[{"name":"a","type":"A"}]}]"#,
        ),
        (
            [&fixed("n"), b],
            r#"[{"type":"fixed","name":"A","namespace":"n","size":1},{"type":"record","name":"B","namespace":"n","fields":[{"name":"a","type":"A"}]}]"#,
        ),
        (
            [&fixed(""), a],
            r#"[{"type":"fixed","name":"A","size":1},{"type":"record","name":"A","namespace":"n","fields":[{"name":"a","type":["null","A"]}]}]"#,
        ),
    ] {
        check(&[(&format!("[{}]", texts.join(",")), expected)]);
    }
    let recursive = parse(&format!("[{},{a}]", fixed("")));
    assert_eq!(verdict(&recursive, &parse(a)), "");
}

#[test]
fn references_are_not_repeated() {
    let inner = r#"{"type":"fixed","name":"n.F","size":1}"#;
    let middle = r#"{"type":"record","name":"n.M","fields":[{"name":"f","type":"F"},{"name":"e","type":{"type":"enum","name":"E","symbols":[]}}]}"#;
    let references = [reference("n.M", middle, &[reference("n.F", inner, &[])])];
    for (text, expected) in [
        (r#""n.M""#.to_owned(), r#""n.M""#.to_owned()),
        (
            record(r#"{"name":"a","type":"n.M"},{"name":"b","type":"n.F"}"#),
            record(r#"{"name":"a","type":"n.M"},{"name":"b","type":"n.F"}"#),
        ),
        // Only the type at the top of a reference counts as known.
        (
            record(r#"{"name":"a","type":"n.E"}"#),
            record(
                r#"{"name":"a","type":{"type":"enum","name":"E","namespace":"n","symbols":[]}}"#,
            ),
        ),
    ] {
        let schema = AvroSchema::parse(&text, &references).expect(&text);
        assert_eq!(schema.text(), expected);
        assert!(schema.differences_from(&schema).is_empty());
    }
}

#[test]
fn normalized() {
    for (text, expected) in [
        (
            r#"{"type":"int","z":1,"a":{"d":1,"c":[{"f":1,"e":2}]},"logicalType":"date"}"#
                .to_owned(),
            r#"{"type":"int","logicalType":"date","a":{"c":[{"e":2,"f":1}],"d":1},"z":1}"#
                .to_owned(),
        ),
        (
            r#"{"type":"bytes","scale":2,"a":1,"precision":4,"logicalType":"decimal"}"#.to_owned(),
            r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2,"a":1}"#.to_owned(),
        ),
        (
            r#"{"type":"string","scale":2,"a":1,"precision":4,"logicalType":"decimal"}"#.to_owned(),
            r#"{"type":"string","a":1,"logicalType":"decimal","precision":4,"scale":2}"#.to_owned(),
        ),
        (
            r#"{"type":"fixed","name":"n.F","size":1,"doc":"","aliases":["m.B","A"]}"#.to_owned(),
            r#"{"type":"fixed","name":"F","namespace":"n","size":1,"aliases":["m.B","A"]}"#
                .to_owned(),
        ),
        (
            record(r#"{"name":"a","type":"double","default":1,"aliases":["c","b"],"y":1,"x":2}"#),
            record(r#"{"name":"a","type":"double","default":1.0,"aliases":["b","c"],"x":2,"y":1}"#),
        ),
        (
            record(
                r#"{"name":"a","type":{"type":"map","values":["null","long"]},"default":{"b":1,"a":null}}"#,
            ),
            record(
                r#"{"name":"a","type":{"type":"map","values":["null","long"]},"default":{"a":null,"b":1}}"#,
            ),
        ),
    ] {
        assert_eq!(parse(&text).normalized_text(), expected);
        assert_eq!(parse(&expected).normalized_text(), expected);
    }
}
