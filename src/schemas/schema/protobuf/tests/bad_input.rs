//! Texts that are no schema, and texts that look odd but are one.

use super::random::Random;
use super::{ProtobufSchema, parse, parse_with, proto3, reference};
use crate::{Reference, SchemaError};

fn error(text: &str, references: &[Reference]) -> SchemaError {
    match ProtobufSchema::parse(text, references) {
        Ok(schema) => panic!("taken: {}", schema.text()),
        Err(error) => error,
    }
}

#[test]
fn errors_say_what_is_wrong_and_where() {
    let cases = [
        ("", "the schema is empty", "line 1, column 1"),
        (
            "message M {\n  optional int32 a = 1",
            "expected `;` but found the end of the text",
            "line 2, column 23",
        ),
        (
            "message M {\r\n  optional N n = 1;\r\n}",
            "name 'N' is not defined",
            "line 2, column 12",
        ),
        (
            "message M { option a = \"",
            "unterminated string",
            "line 1, column 24",
        ),
        (
            "/* message M {}",
            "unterminated comment",
            "line 1, column 1",
        ),
        (
            "edition = \"2023\";",
            "editions aren't supported, only proto2 and proto3",
            "line 1, column 1",
        ),
        (
            "{\"type\": \"string\"}",
            "expected a declaration but found `{`",
            "line 1, column 1",
        ),
        (
            "message M { optional int32 a = x; }",
            "expected a 32-bit integer but found `x`",
            "line 1, column 32",
        ),
        (
            "message M { optional int32 a = 1; optional int32 b = 1; }",
            "field number '1' is already used",
            "line 1, column 54",
        ),
        (
            "message M { optional int32 a = 19000; }",
            "invalid field number '19000'",
            "line 1, column 32",
        ),
        (
            "message M {} message M {}",
            "name 'M' is defined twice",
            "line 1, column 22",
        ),
        (
            "message M { optional int32 a-b = 1; }",
            "expected '=', but found '-'",
            "line 1, column 29",
        ),
    ];
    for (text, message, place) in cases {
        let expected = SchemaError::new(message, place);
        assert_eq!(error(text, &[]), expected, "{text}");
    }
}

#[test]
fn entries_of_maps_need_a_key_and_a_value() {
    for fields in [
        "",
        "string key = 1;",
        "float key = 1; int32 value = 2;",
        "string key = 2; int32 value = 3;",
    ] {
        let entry = format!("message E {{ option map_entry = true; {fields} }}");
        let text = proto3(&format!("message M {{ repeated E e = 1; {entry} }}"));
        assert!(error(&text, &[]).message.contains("map_entry"));
    }
}

#[test]
fn base64_must_hold_a_descriptor() {
    // Cut, no base64, and a file without anything.
    for text in ["CgE=", "foo", "CgA="] {
        let message = error(text, &[]).message;
        assert!(
            message.starts_with("neither a .proto text nor a descriptor in base64"),
            "{message}"
        );
    }
}

#[test]
fn deep_and_large_texts_are_refused_early() {
    let deep = [
        "message M {".repeat(10_000),
        format!("option a = {}", "{a:".repeat(10_000)),
        format!("option a = {}", "[".repeat(10_000)),
    ];
    for text in deep {
        assert_eq!(
            error(&text, &[]).message,
            "nested more than 100 levels deep"
        );
    }
    let numbers: String = (1..3_000)
        .map(|number| format!("reserved {number};"))
        .collect();
    error(&format!("message M {{ {numbers} }}"), &[]);
    let values: String = (0..30_000)
        .map(|number| format!("A{number} = {number};"))
        .collect();
    error(&format!("enum E {{ {values} }}"), &[]);
    error(&format!("package a{};", ".a".repeat(1_000)), &[]);
}

#[test]
fn a_byte_order_mark_and_windows_lines_do_no_harm() {
    let text = "syntax = \"proto3\";\n\nmessage M {}\n";
    let odd = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(parse(&odd).text(), text);
}

#[test]
fn imports_in_a_circle_are_refused() {
    let references = [
        reference(
            "a.proto",
            &proto3("import \"b.proto\"; message A { B b = 1; }"),
        ),
        reference(
            "b.proto",
            &proto3("import \"a.proto\"; message B { A a = 1; }"),
        ),
    ];
    let error = error(
        &proto3("import \"a.proto\"; message M { A a = 1; }"),
        &references,
    );
    assert_eq!(
        error,
        SchemaError::new("the imports form a cycle", "a.proto → b.proto → a.proto")
    );
}

#[test]
fn long_chains_of_imports_are_refused() {
    let references: Vec<Reference> = (0..10_000)
        .map(|number| {
            reference(
                &format!("{number}.proto"),
                &format!("import \"{}.proto\";", number + 1),
            )
        })
        .collect();
    let error = error("import \"0.proto\";", &references);
    assert_eq!(
        error.message,
        "imports are nested more than 100 levels deep"
    );
}

#[test]
fn an_unknown_import_matters_only_for_types() {
    let with_option =
        proto3("import \"rules.proto\"; message M { int32 a = 1 [(rules.field).min = 5]; }");
    let schema = parse(&with_option);
    assert!(
        schema
            .text()
            .contains("int32 a = 1 [(rules.field).min = 5];")
    );
    assert!(!parse(&schema.serialized()).text().contains("rules"));
    let with_type = proto3("import \"other.proto\"; message M { Other a = 1; }");
    let message =
        "name 'Other' is not defined, and there is no reference for the import `other.proto`";
    assert_eq!(error(&with_type, &[]).message, message);
    parse_with(
        &with_type,
        &[reference("other.proto", &proto3("message Other {}"))],
    );
}

#[test]
fn an_error_in_a_reference_names_it() {
    let references = [reference("a.proto", "message A { int32 }")];
    let error = error("import \"a.proto\";", &references);
    assert_eq!(error.place, "line 1, column 19 of the reference `a.proto`");
}

/// Copies, moves and removes parts of a text.
fn damage(random: &mut Random, text: &str) -> String {
    let mut letters: Vec<char> = text.chars().collect();
    for _ in 0..1 + random.below(4) {
        let start = random.below(letters.len());
        let end = (start + 1 + random.below(30)).min(letters.len());
        let part: Vec<char> = if random.one_in(3) {
            letters[start..end].to_vec()
        } else {
            letters.drain(start..end).collect()
        };
        let place = random.below(letters.len() + 1);
        if random.one_in(2) {
            letters.splice(place..place, part);
        }
    }
    letters.into_iter().collect()
}

#[test]
fn damaged_texts_are_refused_or_stored_so_that_they_can_be_read_again() {
    let mut taken = 0;
    for seed in 0..500 {
        let mut random = Random(seed);
        let text = damage(&mut random, super::texts::WRITTEN);
        let Ok(schema) = ProtobufSchema::parse(&text, &[]) else {
            continue;
        };
        taken += 1;
        for stored in [
            schema.text().to_owned(),
            schema.serialized(),
            schema.normalized_text(),
        ] {
            let again = parse(&stored);
            assert_eq!(
                again.normalized_text(),
                parse(again.text()).normalized_text(),
                "{text}"
            );
        }
        assert_eq!(parse(schema.text()).text(), schema.text());
    }
    assert!(taken > 10, "only {taken}");
}
