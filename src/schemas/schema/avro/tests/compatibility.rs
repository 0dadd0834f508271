//! Verdicts on pairs of schemas: those that matter in practice, and those where Java surprises.

use super::{parse, record, verdict};

/// Reader, writer, and the differences that are expected.
fn check(cases: &[(&str, &str, &str)]) {
    for (reader, writer, expected) in cases {
        let found = verdict(&parse(reader), &parse(writer));
        assert_eq!(&found, expected, "{reader} reads {writer}");
    }
}

#[test]
fn primitives_are_promoted() {
    const READS: [(&str, &[&str]); 8] = [
        ("null", &[]),
        ("boolean", &[]),
        ("int", &[]),
        ("long", &["int"]),
        ("float", &["int", "long"]),
        ("double", &["int", "long", "float"]),
        ("bytes", &["string"]),
        ("string", &["bytes"]),
    ];
    for (reader, writers) in READS {
        for (writer, _) in READS {
            let expected = match reader == writer || writers.contains(&writer) {
                true => "",
                false => "TYPE_MISMATCH /",
            };
            check(&[(&format!("{reader:?}"), &format!("{writer:?}"), expected)]);
        }
    }
}

#[test]
fn containers_and_unions() {
    check(&[
        (
            r#"{"type":"array","items":"long"}"#,
            r#"{"type":"array","items":"int"}"#,
            "",
        ),
        (
            r#"{"type":"array","items":"int"}"#,
            r#"{"type":"array","items":"long"}"#,
            "TYPE_MISMATCH /items",
        ),
        (
            r#"{"type":"map","values":"int"}"#,
            r#"{"type":"map","values":"string"}"#,
            "TYPE_MISMATCH /values",
        ),
        (
            r#"{"type":"map","values":"int"}"#,
            r#"{"type":"array","items":"int"}"#,
            "TYPE_MISMATCH /",
        ),
        (r#"["null","int"]"#, r#""int""#, ""),
        (r#"["null","long"]"#, r#""int""#, ""),
        (r#"["null","int"]"#, r#""long""#, "MISSING_UNION_BRANCH /"),
        (r#"["null","int"]"#, r#"["int","null"]"#, ""),
        (
            r#"["null","int"]"#,
            r#"["null","string","int",{"type":"map","values":"int"}]"#,
            "MISSING_UNION_BRANCH /1, MISSING_UNION_BRANCH /3",
        ),
        (r#""int""#, r#"["int"]"#, ""),
        (r#""int""#, r#"["null","int"]"#, "TYPE_MISMATCH /0"),
        (r#""long""#, r#"["int","long"]"#, ""),
        (r#"["string"]"#, r#"[]"#, ""),
        (r#"[]"#, r#""int""#, "MISSING_UNION_BRANCH /"),
    ]);
}

#[test]
fn fields() {
    let check = |reader: &str, writer: &str, expected| {
        check(&[(&record(reader), &record(writer), expected)]);
    };
    let a = r#"{"name":"a","type":"int"}"#;
    let b = r#"{"name":"b","type":"string"}"#;
    let b_with_default = r#"{"name":"b","type":"string","default":""}"#;
    check(a, a, "");
    check(a, &format!("{a},{b}"), "");
    check(&format!("{b},{a}"), &format!("{a},{b}"), "");
    check(&format!("{a},{b_with_default}"), a, "");
    check(
        &format!("{a},{b}"),
        a,
        "READER_FIELD_MISSING_DEFAULT_VALUE /fields/1",
    );
    check(b, a, "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0");
    check(
        r#"{"name":"a","type":"string"}"#,
        a,
        "TYPE_MISMATCH /fields/0/type",
    );
    check(
        r#"{"name":"a","type":["null","int"],"default":null}"#,
        a,
        "",
    );
    check(
        &format!(r#"{{"name":"a","type":["null","string"]}},{b}"#),
        a,
        "MISSING_UNION_BRANCH /fields/0/type, READER_FIELD_MISSING_DEFAULT_VALUE /fields/1",
    );
    check(r#"{"name":"new","aliases":["a"],"type":"int"}"#, a, "");
    check(
        r#"{"name":"new","aliases":["other"],"type":"int"}"#,
        a,
        "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0",
    );
    // Java gives up on such a field.
    check(
        r#"{"name":"new","aliases":["a","b"],"type":"int"}"#,
        &format!("{a},{b}"),
        "NAME_MISMATCH /fields/0",
    );
    // Java takes the default of the enum for one of the field, and compares the enum with the record.
    check(
        r#"{"name":"e","type":{"type":"enum","name":"E","symbols":["X"],"default":"X"}}"#,
        a,
        "TYPE_MISMATCH /fields/0/type",
    );
}

#[test]
fn names() {
    let fixed = |rest: &str| format!(r#"{{"type":"fixed","size":4,{rest}}}"#);
    let check = |reader, writer, expected| check(&[(&fixed(reader), &fixed(writer), expected)]);
    check(r#""name":"a.F""#, r#""name":"a.F""#, "");
    // Only short names count.
    check(r#""name":"a.F""#, r#""name":"b.F""#, "");
    check(r#""name":"a.G""#, r#""name":"a.F""#, "NAME_MISMATCH /name");
    check(r#""name":"a.G","aliases":["F"]"#, r#""name":"a.F""#, "");
    check(
        r#""name":"a.G","aliases":["F"]"#,
        r#""name":"b.F""#,
        "NAME_MISMATCH /name",
    );
    check(r#""name":"a.G","aliases":["b.F"]"#, r#""name":"b.F""#, "");
    check(r#""name":"G","aliases":["F"]"#, r#""name":"F""#, "");
    // An alias without a namespace, of a type with one.
    check(
        r#""name":"a.G","aliases":[".F"]"#,
        r#""name":"F""#,
        "NAME_MISMATCH /name",
    );
}

#[test]
fn fixed_and_enums() {
    check(&[
        (
            r#"{"type":"fixed","name":"F","size":4}"#,
            r#"{"type":"fixed","name":"G","size":5}"#,
            "NAME_MISMATCH /name, FIXED_SIZE_MISMATCH /size",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["A","B"]}"#,
            r#"{"type":"enum","name":"E","symbols":["B"]}"#,
            "",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["B"]}"#,
            r#"{"type":"enum","name":"E","symbols":["A","B"]}"#,
            "MISSING_ENUM_SYMBOLS /symbols",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["B"],"default":"B"}"#,
            r#"{"type":"enum","name":"E","symbols":["A","B"]}"#,
            "",
        ),
    ]);
}

/// Java compares only the types below.
#[test]
fn logical_types_do_not_matter() {
    let decimal = |precision, scale| {
        format!(
            r#"{{"type":"bytes","logicalType":"decimal","precision":{precision},"scale":{scale}}}"#
        )
    };
    check(&[
        (&decimal(10, 2), &decimal(10, 2), ""),
        (&decimal(4, 1), &decimal(10, 2), ""),
        (&decimal(4, 1), r#""string""#, ""),
        (
            r#"{"type":"long","logicalType":"timestamp-micros"}"#,
            r#"{"type":"int","logicalType":"date"}"#,
            "",
        ),
    ]);
}

#[test]
fn recursive_types() {
    let list = |value: &str, next: &str| {
        record(&format!(
            r#"{{"name":"value","type":{value}}},{{"name":"next","type":{next}}}"#
        ))
    };
    let optional = r#"["null","R"]"#;
    let tree = r#"{"type":"array","items":"R"}"#;
    check(&[
        (
            &list(r#""long""#, optional),
            &list(r#""int""#, optional),
            "",
        ),
        (
            &list(r#""int""#, optional),
            &list(r#""long""#, optional),
            "TYPE_MISMATCH /fields/0/type",
        ),
        (&list(r#""long""#, tree), &list(r#""int""#, tree), ""),
        (
            &list(r#""int""#, tree),
            &list(r#""long""#, tree),
            "TYPE_MISMATCH /fields/0/type",
        ),
    ]);
}

#[test]
fn all_differences_are_reported() {
    let fields = |field_type: &str| {
        let field = |name| format!(r#"{{"name":"{name}","type":{field_type}}}"#);
        record(&[field("a"), field("b")].join(","))
    };
    check(&[
        (
            &fields(r#""int""#),
            &fields(r#""long""#),
            "TYPE_MISMATCH /fields/0/type, TYPE_MISMATCH /fields/1/type",
        ),
        (
            &fields(r#"{"type":"array","items":"int"}"#),
            &fields(r#"{"type":"array","items":"long"}"#),
            "TYPE_MISMATCH /fields/0/type/items, TYPE_MISMATCH /fields/1/type/items",
        ),
        (
            &fields(r#""int""#),
            &fields(r#"["null","int"]"#),
            "TYPE_MISMATCH /fields/0/type/0, TYPE_MISMATCH /fields/1/type/0",
        ),
        (
            &fields(r#"["null","int"]"#),
            &fields(r#""long""#),
            "MISSING_UNION_BRANCH /fields/0/type, MISSING_UNION_BRANCH /fields/1/type",
        ),
    ]);
}

#[test]
fn a_type_that_is_used_twice_is_reported_once() {
    let outer = |size: u32| {
        record(&format!(
            r#"{{"name":"a","type":{{"type":"fixed","name":"F","size":{size}}}}},{{"name":"b","type":"F"}}"#
        ))
    };
    check(&[(
        &outer(4),
        &outer(5),
        "FIXED_SIZE_MISMATCH /fields/0/type/size",
    )]);
}
