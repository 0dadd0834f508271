//! Schemas of a registry: parses them, gives them a normal text, and finds out whether one reads what another has written.
//!
//! Everything here is a pure function. Each format has its module with the same three steps, and [`Schema`] chooses the
//! module.

pub mod avro;
pub mod json;
pub mod protobuf;

mod difference;
mod error;
mod framing;
#[cfg(test)]
mod oracle;
mod resolution;
mod tags;

use std::borrow::Cow;

pub use avro::AvroJson;
pub use difference::Difference;
pub use error::SchemaError;
pub use framing::{Framed, RecordPart, SchemaIdentifier};
pub use tags::{Entity, EntityType, SchemaTags};

/// The formats of schemas, with Confluent's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaType {
    /// The default: requests and answers leave it out.
    #[default]
    Avro,
    /// JSON Schema.
    Json,
    /// A `.proto` file.
    Protobuf,
}

impl SchemaType {
    /// In the order in which `/schemas/types` lists them.
    pub const ALL: [SchemaType; 3] = [SchemaType::Json, SchemaType::Protobuf, SchemaType::Avro];

    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub fn name(self) -> &'static str {
        match self {
            SchemaType::Avro => "AVRO",
            SchemaType::Json => "JSON",
            SchemaType::Protobuf => "PROTOBUF",
        }
    }

    /// Accepts any letter case.
    pub fn from_name(name: &str) -> Option<SchemaType> {
        SchemaType::ALL
            .into_iter()
            .find(|known| known.name().eq_ignore_ascii_case(name))
    }
}

/// A schema that another one refers to, with those that it refers to itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// As the referring schema writes it: a full name (Avro), a URL (JSON) or the path of an import (Protobuf).
    pub name: String,
    /// The text of the schema.
    pub text: String,
    /// The references of that schema.
    pub references: Vec<Reference>,
}

/// How strict the rules for a schema are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Checks {
    /// For schemas that are registered now.
    New,
    /// For those that a registry has already. Avro may have any namespace, letters of any script and any default, and
    /// JSON Schema may refer to remote schemas, which accept anything.
    Stored,
}

/// A valid schema of any format.
#[derive(Clone, Debug)]
pub enum Schema {
    /// See [`avro`].
    Avro(avro::AvroSchema),
    /// See [`json`].
    Json(json::JsonSchema),
    /// See [`protobuf`].
    Protobuf(protobuf::ProtobufSchema),
}

impl Schema {
    /// Parses a text of at most some MB, nested at most some hundred levels deep. The error says what is wrong and where.
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        references: &[Reference],
    ) -> Result<Schema, SchemaError> {
        Ok(match schema_type {
            SchemaType::Avro => Schema::Avro(avro::AvroSchema::parse(text, references)?),
            SchemaType::Json => Schema::Json(json::JsonSchema::parse(text, references)?),
            SchemaType::Protobuf => {
                Schema::Protobuf(protobuf::ProtobufSchema::parse(text, references)?)
            }
        })
    }

    /// Parses what a registry has stored, maybe by fewer checks than [`Schema::parse`] has.
    pub fn parse_stored(
        schema_type: SchemaType,
        text: &str,
        references: &[Reference],
    ) -> Result<Schema, SchemaError> {
        Ok(match schema_type {
            SchemaType::Avro => Schema::Avro(avro::AvroSchema::parse_stored(text, references)?),
            SchemaType::Json => Schema::Json(json::JsonSchema::parse_stored(text, references)?),
            SchemaType::Protobuf => Schema::parse(schema_type, text, references)?,
        })
    }

    /// Its format.
    pub fn schema_type(&self) -> SchemaType {
        match self {
            Schema::Avro(_) => SchemaType::Avro,
            Schema::Json(_) => SchemaType::Json,
            Schema::Protobuf(_) => SchemaType::Protobuf,
        }
    }

    /// The text that the registry stores: two texts that differ only in white space have the same.
    pub fn text(&self) -> &str {
        match self {
            Schema::Avro(schema) => schema.text(),
            Schema::Json(schema) => schema.text(),
            Schema::Protobuf(schema) => schema.text(),
        }
    }

    /// The text with `normalize=true`: two schemas that mean the same have the same, as far as Confluent's registry says so.
    pub fn normalized_text(&self) -> String {
        match self {
            Schema::Avro(schema) => schema.normalized_text(),
            Schema::Json(schema) => schema.normalized_text(),
            Schema::Protobuf(schema) => schema.normalized_text(),
        }
    }

    /// The JSON text, on one line, of the data that a serialiser has written with this schema. The data is what follows the
    /// schema's id in a record. JSON isn't checked against its schema.
    pub fn decode(&self, data: &[u8], form: AvroJson) -> Result<String, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.decode(data, form),
            Schema::Json(_) => json::compact(data),
            Schema::Protobuf(schema) => schema.decode(data),
        }
    }

    /// Like [`Schema::decode`], but for people: the decimals and times of Protobuf and Debezium are text too, and Protobuf's
    /// fields have their names from the `.proto` file. The result may not be valid for [`Schema::encode`].
    pub fn interpret(&self, data: &[u8]) -> Result<String, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.to_json(data, AvroJson::Readable, true),
            Schema::Json(_) => json::compact(data),
            Schema::Protobuf(schema) => schema.interpret(data),
        }
    }

    /// Checks that the data, as for [`Schema::decode`], is a value of this schema.
    pub fn validate(&self, data: &[u8]) -> Result<(), SchemaError> {
        match self {
            Schema::Avro(schema) => schema.validate(data),
            Schema::Json(schema) => schema.validate(data),
            Schema::Protobuf(schema) => schema.validate(data),
        }
    }

    /// The name from which serialisers can derive the subject: the full name of the Avro type or of the data's Protobuf
    /// message, or the title of the JSON schema.
    pub fn record_name(&self, data: &[u8]) -> Option<Cow<'_, str>> {
        match self {
            Schema::Avro(schema) => schema.name().map(Cow::from),
            Schema::Json(schema) => schema.title().map(Cow::from),
            Schema::Protobuf(schema) => {
                let (path, _) = protobuf::decode_message_path(data)?;
                schema.message_name(&path).map(Cow::from)
            }
        }
    }

    /// The data of a record for which this is the JSON text. Of a Protobuf schema it is the first message. If the JSON
    /// doesn't fit the schema, the error's place is a JSON pointer into it.
    pub fn encode(&self, json: &str, form: AvroJson) -> Result<Vec<u8>, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.encode(json, form),
            Schema::Json(schema) => schema.encode(json),
            Schema::Protobuf(schema) => schema.encode(json),
        }
    }

    /// Why this schema, as the reader's, can't read what was written with `writer`. Empty if it can. Schemas of two formats
    /// are never compatible.
    pub fn differences_from(&self, writer: &Schema) -> Vec<Difference> {
        match (self, writer) {
            (Schema::Avro(reader), Schema::Avro(writer)) => reader.differences_from(writer),
            (Schema::Json(reader), Schema::Json(writer)) => reader.differences_from(writer),
            (Schema::Protobuf(reader), Schema::Protobuf(writer)) => reader.differences_from(writer),
            _ => vec![Difference::new(
                "SCHEMA_TYPE_CHANGED",
                "/",
                format!(
                    "the schema is {} and the earlier one is {}",
                    self.schema_type().name(),
                    writer.schema_type().name()
                ),
            )],
        }
    }
}
