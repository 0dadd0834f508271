//! Tests of whole schemas.

mod apicurio;
mod bad_input;
mod compatibility;
mod confluent;
mod data;
mod lenient;
mod message_path;
mod properties;
mod random;
mod texts;

use super::ProtobufSchema;
use crate::Reference;

fn parse(text: &str) -> ProtobufSchema {
    parse_with(text, &[])
}

fn parse_with(text: &str, references: &[Reference]) -> ProtobufSchema {
    match ProtobufSchema::parse(text, references) {
        Ok(schema) => schema,
        Err(error) => panic!("{error} in\n{text}"),
    }
}

fn reference(name: &str, text: &str) -> Reference {
    Reference {
        name: name.to_owned(),
        text: text.to_owned(),
        references: Vec::new(),
    }
}

/// A file of proto3.
fn proto3(body: &str) -> String {
    format!("syntax = \"proto3\"; {body}")
}
