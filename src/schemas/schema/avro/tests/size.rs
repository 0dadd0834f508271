//! Large and deep schemas: no stack ends, and the time grows with the size.

use super::{parse, verdict};
use crate::avro::AvroSchema;

/// Many records, each of which has a field of the earlier one.
fn large(records: usize, field_type: &str) -> String {
    let record = |number: usize| {
        let link = number
            .checked_sub(1)
            .map_or("int".to_owned(), |earlier| format!("R{earlier}"));
        format!(
            r#"{{"type":"record","name":"R{number}","doc":"One of many","fields":[{{"name":"link","type":["null","{link}"],"default":null}},{{"name":"a","type":{field_type},"default":1}},{{"name":"b","type":{{"type":"map","values":"string"}},"x":1}}]}}"#
        )
    };
    let records: Vec<String> = (0..records).map(record).collect();
    format!("[{}]", records.join(","))
}

fn nested(levels: usize) -> String {
    let open = r#"{"type":"array","items":"#;
    format!("{}\"int\"{}", open.repeat(levels), "}".repeat(levels))
}

#[test]
fn many_records() {
    let new = parse(&large(1500, r#""long""#));
    let old = parse(&large(1500, r#""int""#));
    assert_eq!(verdict(&new, &old), "");
    assert_eq!(old.differences_from(&new).len(), 1500);
    assert_eq!(parse(new.text()).text(), new.text());
    assert_eq!(parse(&new.normalized_text()).text(), new.text());
}

#[test]
fn deep_text() {
    let value = format!(
        r#"{{"type":"int","x":{}{}}}"#,
        "[".repeat(999),
        "]".repeat(999)
    );
    for text in [nested(1000), ring(333, "int"), value] {
        let deepest = parse(&text);
        assert_eq!(verdict(&deepest, &deepest), "");
        assert_eq!(deepest.clone().normalized_text(), deepest.text());
    }
    for text in [
        nested(1001),
        nested(10_000),
        "[".repeat(1_000_000),
        r#"{"type":"#.repeat(1_000_000),
    ] {
        let error = AvroSchema::parse(&text, &[]).expect_err("too deep");
        assert!(error.message.contains("levels deep"), "{error}");
    }
}

/// Records within each other, the innermost of which has a field of the outermost.
fn ring(length: usize, field_type: &str) -> String {
    (0..length).rev().fold("\"R0\"".to_owned(), |next, number| {
        format!(
            r#"{{"type":"record","name":"R{number}","fields":[
                {{"name":"next","type":{next}}},{{"name":"a","type":"{field_type}"}}]}}"#
        )
    })
}

/// The text is flat, but the definitions would move into each other.
#[test]
fn names_before_their_definitions() {
    let chain = |length: usize| {
        let record = |number: usize| {
            let next = number + 1;
            let next = if next == length {
                "int".to_owned()
            } else {
                format!("R{next}")
            };
            format!(
                r#"{{"type":"record","name":"R{number}","fields":[{{"name":"next","type":"{next}"}}]}}"#
            )
        };
        let records: Vec<String> = (0..length).map(record).collect();
        format!("[{}]", records.join(","))
    };
    let deepest = parse(&chain(333));
    assert_eq!(verdict(&deepest, &deepest), "");
    let error = AvroSchema::parse(&chain(10_000), &[]).expect_err("too deep");
    assert!(error.message.contains("too deeply"), "{error}");
}

/// Rings of different lengths have as many pairs as the product of the lengths.
#[test]
fn rings_that_do_not_fit() {
    let (reader, writer) = (parse(&ring(199, "int")), parse(&ring(200, "long")));
    assert!(reader.differences_from(&writer).len() > 1000);
}

/// Each level of the default could be any of the records.
#[test]
fn a_default_with_too_many_readings() {
    let record = |name: &str| {
        format!(
            r#"{{"type":"record","name":"{name}","fields":[{{"name":"a","type":["A","B","C","null"]}}]}}"#
        )
    };
    let default = format!("{}1{}", r#"{"a":"#.repeat(40), "}".repeat(40));
    let text = format!(
        r#"[{},{},{},{{"type":"record","name":"D","fields":[{{"name":"d","type":"A","default":{default}}}]}}]"#,
        record("A"),
        record("B"),
        record("C")
    );
    let error = AvroSchema::parse(&text, &[]).expect_err("too complex");
    assert!(error.message.contains("too complex"), "{error}");
}

#[test]
fn defaults_within_defaults() {
    let doubling = |levels: usize| {
        let fields = (0..levels).fold(String::new(), |inner, level| {
            let items = format!(r#"{{"type":"record","name":"R{level}","fields":[{inner}]}}"#);
            format!(
                r#"{{"name":"a","type":{{"type":"array","items":{items}}},"default":[{{}},{{}}]}}"#
            )
        });
        parse(&super::record(&fields)).encode("{}", crate::AvroJson::Standard)
    };
    assert_eq!(doubling(2), Ok(vec![4, 4, 0, 4, 0, 0]));
    let error = doubling(20).map(drop).unwrap_err();
    assert!(error.message.contains("the defaults expand"), "{error}");
}
