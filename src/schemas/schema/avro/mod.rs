//! Avro schemas, with the rules of Java's Avro library and the texts of Confluent's registry.

mod attributes;
mod binary;
mod branches;
mod calendar;
mod compare;
mod decimal;
mod decode;
mod defaults;
mod difference;
mod encode;
mod json;
mod logical;
mod name;
mod normal;
mod parse;
mod place;
mod read;
mod readable;
mod resolve;
mod tags;
mod types;
mod validate;
mod write;

#[cfg(test)]
mod tests;

use crate::{Checks, Difference, Reference, SchemaError};
use klamm_wire::varint;
use parse::Parser;
use std::collections::HashSet;
use types::{Kind, Primitive, TypeId, Types};
use write::{Form, write};

/// The parts of a parsed schema, for codecs whose values aren't JSON.
pub mod model {
    pub use super::binary::{Items, Reader, Token};
    pub use super::decode::next_as_json;
    pub use super::json::{Json, Properties};
    pub use super::name::Name;
    pub use super::place::Place;
    pub use super::types::{
        Enum, Field, Kind, Named, Order, Origin, Primitive, Record, Type, TypeId, Types,
    };
    pub use super::validate::skip;
}

/// How records are written in JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AvroJson {
    /// Logical types as people write them, such as `"12.34"` and `"2026-01-31"`. A union's value names its type only
    /// if it could have several besides `null`.
    #[default]
    Readable,
    /// The same, but logical types are the numbers and bytes that they are stored as.
    Underlying,
    /// The JSON encoding of Avro's specification: logical types as they are stored, and each union's value with the name
    /// of its type.
    Standard,
}

/// A valid schema with its references.
#[derive(Clone, Debug)]
pub struct AvroSchema {
    text: String,
    types: Types,
    root: TypeId,
    /// The names that the texts of the references define at their top.
    known: Vec<String>,
}

impl AvroSchema {
    /// See [`Schema::parse`](crate::Schema::parse).
    pub fn parse(text: &str, references: &[Reference]) -> Result<AvroSchema, SchemaError> {
        AvroSchema::parse_with(Checks::New, text, references)
    }

    /// Parses what a registry has stored. Older ones accepted defaults that don't fit, and any letters in names.
    pub fn parse_stored(text: &str, references: &[Reference]) -> Result<AvroSchema, SchemaError> {
        AvroSchema::parse_with(Checks::Stored, text, references)
    }

    fn parse_with(
        checks: Checks,
        text: &str,
        references: &[Reference],
    ) -> Result<AvroSchema, SchemaError> {
        let mut parser = Parser::new(checks);
        let mut known = Vec::new();
        for Reference { name, text, .. } in innermost_first(references) {
            let top = parser.parse(text).map_err(|error| {
                let message = format!("in the reference {name:?}: {}", error.message);
                SchemaError::new(message, error.place)
            })?;
            known.extend(parser.name_of(top).map(str::to_owned));
        }
        let root = parser.parse(text)?;
        let types = parser.into_types();
        let text = write(&types, root, &known, Form::Plain)
            .map_err(|_| SchemaError::new("the types are nested too deeply", "/"))?;
        Ok(AvroSchema {
            text,
            types,
            root,
            known,
        })
    }

    /// See [`Schema::text`](crate::Schema::text).
    pub fn text(&self) -> &str {
        &self.text
    }

    /// See [`Schema::normalized_text`](crate::Schema::normalized_text).
    pub fn normalized_text(&self) -> String {
        // It is nested as deep as the plain text, which could be written.
        write(&self.types, self.root, &self.known, Form::Normal)
            .unwrap_or_else(|_| self.text.clone())
    }

    /// The text with the definitions of all references in it, which clients ask for with `format=resolved`.
    pub fn resolved_text(&self) -> String {
        write(&self.types, self.root, &[], Form::Plain).unwrap_or_else(|_| self.text.clone())
    }

    /// See [`Schema::decode`](crate::Schema::decode).
    pub fn decode(&self, data: &[u8], form: AvroJson) -> Result<String, SchemaError> {
        self.to_json(data, form, false)
    }

    pub(crate) fn to_json(
        &self,
        data: &[u8],
        form: AvroJson,
        interprets: bool,
    ) -> Result<String, SchemaError> {
        if !self.is_raw_bytes() {
            return decode::decode(&self.types, self.root, data, form, interprets);
        }
        let mut with_length = Vec::new();
        varint::append(&mut with_length, data.len() as i64);
        with_length.extend_from_slice(data);
        decode::decode(&self.types, self.root, &with_length, form, interprets)
    }

    pub(crate) fn read_as(
        &self,
        reader: &AvroSchema,
        history: &[&AvroSchema],
    ) -> Result<AvroSchema, SchemaError> {
        // Such a value is framed differently, and has nothing to resolve.
        match self.is_raw_bytes() || reader.is_raw_bytes() {
            true => Ok(self.clone()),
            false => resolve::resolve(self, reader, history),
        }
    }

    /// See [`Schema::validate`](crate::Schema::validate).
    pub fn validate(&self, data: &[u8]) -> Result<(), SchemaError> {
        match self.is_raw_bytes() {
            true => Ok(()),
            false => validate::validate(&self.types, self.root, data),
        }
    }

    /// All types of the schema and of its references.
    pub fn types(&self) -> &Types {
        &self.types
    }

    /// The outermost type.
    pub fn root(&self) -> TypeId {
        self.root
    }

    /// The binary encoding of a default of this type.
    pub fn encode_default(
        &self,
        id: TypeId,
        default: &model::Json,
    ) -> Result<Vec<u8>, SchemaError> {
        encode::encode(&self.types, id, default, AvroJson::Standard)
    }

    /// Confluent's serialisers write a value of the schema `"bytes"` without its length.
    pub fn is_raw_bytes(&self) -> bool {
        matches!(
            self.types.get(self.root).kind,
            Kind::Primitive(Primitive::Bytes)
        )
    }

    /// The full name of the outermost type, if it has one.
    pub fn name(&self) -> Option<&str> {
        let root = self.types.get(self.root);
        root.named.is_some().then(|| root.full_name())
    }

    /// See [`Schema::encode`](crate::Schema::encode).
    pub fn encode(&self, json: &str, form: AvroJson) -> Result<Vec<u8>, SchemaError> {
        let encoded = encode::encode(&self.types, self.root, &read::read_record(json)?, form)?;
        if !self.is_raw_bytes() {
            return Ok(encoded);
        }
        let mut after_length = &encoded[..];
        varint::read_wrapping(&mut after_length);
        Ok(after_length.to_vec())
    }

    /// See [`Schema::differences_from`](crate::Schema::differences_from).
    pub fn differences_from(&self, writer: &AvroSchema) -> Vec<Difference> {
        compare::differences((&self.types, self.root), (&writer.types, writer.root))
    }
}

/// All references, each after those that it needs. Of several with the same name the first counts.
fn innermost_first(references: &[Reference]) -> Vec<&Reference> {
    let mut ordered = Vec::new();
    let mut names = HashSet::new();
    let mut open = vec![references.iter()];
    let mut waiting: Vec<&Reference> = Vec::new();
    while let Some(rest) = open.last_mut() {
        match rest.next() {
            Some(reference) => {
                if names.insert(reference.name.as_str()) {
                    waiting.push(reference);
                    open.push(reference.references.iter());
                }
            }
            None => {
                open.pop();
                ordered.extend(waiting.pop());
            }
        }
    }
    ordered
}
