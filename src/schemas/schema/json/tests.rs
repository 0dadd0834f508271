//! Whole schemas: verdicts, texts, references, bad input and random pairs.

mod apicurio;
mod bad_input;
mod confluent;
mod containers;
mod java;
mod random;
mod references;
mod texts;
mod validator;
mod verdicts;

use super::JsonSchema;

fn parse(text: &str) -> JsonSchema {
    JsonSchema::parse(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// `KIND /place` for each difference.
fn differences(reader: &JsonSchema, writer: &JsonSchema) -> Vec<String> {
    let differences = reader.differences_from(writer);
    let lines = differences.iter();
    lines
        .map(|found| format!("{} {}", found.kind, found.path))
        .collect()
}

/// Checks the differences of each `(writer, reader, differences)`.
fn check(cases: &[(&str, &str, &[&str])]) {
    for (writer, reader, expected) in cases {
        let found = differences(&parse(reader), &parse(writer));
        assert_eq!(&found, expected, "\nwriter {writer}\nreader {reader}");
    }
}
