//! Tests of Avro schemas, by what they test.

mod apicurio;
mod compatibility;
mod data;
mod errors;
mod java;
mod logical;
mod random;
mod size;
mod text;

use super::AvroSchema;
use crate::Reference;

fn parse(text: &str) -> AvroSchema {
    AvroSchema::parse(text, &[]).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn reference(name: &str, text: &str, references: &[Reference]) -> Reference {
    Reference {
        name: name.to_owned(),
        text: text.to_owned(),
        references: references.to_vec(),
    }
}

/// A record `R` with these fields.
fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#)
}

/// Kinds and places of the differences, or an empty string.
fn verdict(reader: &AvroSchema, writer: &AvroSchema) -> String {
    let differences = reader.differences_from(writer);
    let differences = differences
        .iter()
        .map(|one| format!("{} {}", one.kind, one.path));
    differences.collect::<Vec<_>>().join(", ")
}
