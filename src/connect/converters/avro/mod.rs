//! AvroConverter, with Confluent's mapping between Kafka Connect's schemas and Avro's.
//!
//! What Avro can't express is kept in properties such as `connect.name`. A union of several types is a struct with one
//! field for each.

mod anything;
mod decode;
mod encode;
mod generate;
mod plan;
mod translate;

use std::borrow::Cow;

use crate::fault::{Converted, Fault};
use crate::nulls::Nulls;
use crate::registry::{self, Decode, Encode, Mapping, Registered, names};
use klamm_connect::{Key, Result, Schema, Settings, Value};
use klamm_schema::SchemaType;
use klamm_schema::avro::AvroSchema;
use plan::Plan;

pub const KEYS: &[Key] = registry::with_common_keys![
    names::SCRUB_KEY,
    Key::boolean(
        "enhanced.avro.schema.support",
        "Whether enums are written as enums, and the fields of a union have full names."
    )
    .default("false"),
    Key::boolean(
        "connect.meta.data",
        "Whether names, versions and parameters are kept in properties of the Avro schema."
    )
    .default("true"),
    Key::boolean(
        "allow.optional.map.keys",
        "Whether a map with optional keys is an Avro map."
    )
    .default("false")
    .only_default(),
    Key::boolean(
        "flatten.singleton.unions",
        "Whether a union of one type is that type."
    )
    .default("true")
    .only_default(),
    Key::boolean("discard.type.doc.default", "An earlier mapping of docs.")
        .default("false")
        .only_default(),
];

/// The name of a record whose struct has none.
const UNNAMED: &str = "io.confluent.connect.avro.ConnectDefault";
/// The record for an entry of a map whose keys aren't strings.
const MAP_ENTRY: &str = "io.confluent.connect.avro.MapEntry";
/// The name of the struct that stands for a union.
const UNION: &str = "io.confluent.connect.avro.Union";

/// Parameters that keep what only Avro has.
mod parameter {
    pub const ENUM: &str = "io.confluent.connect.avro.Enum";
    pub const ENUM_DOC: &str = "io.confluent.connect.avro.enum.doc.";
    pub const ENUM_DEFAULT: &str = "io.confluent.connect.avro.enum.default.";
    pub const RECORD_DOC: &str = "io.confluent.connect.avro.record.doc";
    pub const FIELD_DOC: &str = "io.confluent.connect.avro.field.doc.";
    /// Says that the default was the field's, and not in `connect.default`.
    pub const FIELD_DEFAULT: &str = "io.confluent.connect.avro.field.default";
    pub const FIXED_SIZE: &str = "connect.fixed.size";
}

/// The precision of a decimal whose schema has none.
const DEFAULT_PRECISION: i32 = 64;

/// How schemas are mapped to Avro. The defaults are those of Confluent's converter.
#[derive(Clone, Copy, Debug)]
pub struct AvroOptions {
    /// `scrub.invalid.names`: characters that Avro doesn't allow in a name are replaced.
    pub scrubs_names: bool,
    /// `enhanced.avro.schema.support`: enums stay enums.
    pub is_enhanced: bool,
    /// `connect.meta.data`: properties such as `connect.name` are written.
    pub has_metadata: bool,
    /// `ignore.default.for.nullables`: null isn't replaced by its field's default.
    pub keeps_nulls: bool,
}

impl Default for AvroOptions {
    fn default() -> AvroOptions {
        AvroOptions {
            scrubs_names: false,
            is_enhanced: false,
            has_metadata: true,
            keeps_nulls: false,
        }
    }
}

impl AvroOptions {
    fn name(self, name: &str) -> Cow<'_, str> {
        match self.scrubs_names {
            true => names::scrub(name),
            false => name.into(),
        }
    }
}

/// Writes the values of one schema in Avro's binary encoding, without framing.
pub struct AvroEncoder {
    avro: AvroSchema,
    /// `None` for schemaless data.
    plan: Option<Plan>,
}

impl AvroEncoder {
    /// Schemaless data gets Confluent's record `Anything`.
    pub fn new(schema: Option<&Schema>, options: AvroOptions) -> Result<AvroEncoder> {
        let avro = generate::generate(schema, options)?;
        Ok(AvroEncoder::with_target(schema, avro, options)?)
    }

    fn with_target(
        schema: Option<&Schema>,
        avro: AvroSchema,
        options: AvroOptions,
    ) -> Converted<AvroEncoder> {
        let plan = match schema {
            Some(schema) => Some(plan::plan(schema, &avro, options)?),
            None if avro.text() == anything::SCHEMA => None,
            None => {
                return Err(Fault::new(
                    "data without a schema can't be written with a chosen Avro schema",
                ));
            }
        };
        Ok(AvroEncoder { avro, plan })
    }

    /// The Avro schema, as JSON.
    pub fn schema_text(&self) -> &str {
        self.avro.text()
    }

    /// Appends one value. After an error `out` is unchanged.
    pub fn encode(&self, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        Ok(self
            .write(value, out)
            .inspect_err(|_| out.truncate(start))?)
    }

    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
        match &self.plan {
            Some(plan) => encode::write(plan, value, out),
            None => anything::write(value, out),
        }
    }
}

pub fn mapping(settings: &Settings) -> Box<dyn Mapping> {
    Box::new(AvroMapping(AvroOptions {
        scrubs_names: settings.boolean(names::SCRUB_KEY.name),
        is_enhanced: settings.boolean("enhanced.avro.schema.support"),
        has_metadata: settings.boolean("connect.meta.data"),
        keeps_nulls: Nulls::of_confluent(settings) == Nulls::Keep,
    }))
}

struct AvroMapping(AvroOptions);

impl Mapping for AvroMapping {
    fn schema_type(&self) -> SchemaType {
        SchemaType::Avro
    }

    fn generate(&self, schema: Option<&Schema>) -> Converted<Registered> {
        generate::generate(schema, self.0).map(Registered::Avro)
    }

    fn encoder(&self, schema: Option<&Schema>, target: Registered) -> Converted<Encode> {
        let Registered::Avro(avro) = target else {
            return Err(self.wrong_format(&target));
        };
        let encoder = AvroEncoder::with_target(schema, avro, self.0)?;
        Ok(Box::new(move |value, out, _| {
            let start = out.len();
            encoder.write(value, out)?;
            if encoder.avro.is_raw_bytes() {
                // Removes the length, whose last byte is the first below 0x80.
                let last = out[start..].iter().take_while(|&&it| it >= 0x80).count();
                out.drain(start..=start + last);
            }
            Ok(())
        }))
    }

    fn decoder(
        &self,
        source: Registered,
        _: &[i32],
        version: Option<i32>,
    ) -> Converted<(Option<Schema>, Decode)> {
        let Registered::Avro(avro) = source else {
            return Err(self.wrong_format(&source));
        };
        if avro.text() == anything::SCHEMA {
            return Ok((None, Box::new(anything::read)));
        }
        let schema = translate::translate(&avro, version, self.0)?;
        Ok((
            Some(schema.clone()),
            Box::new(move |data, losses| match avro.is_raw_bytes() {
                true => crate::logical::from_bytes(&schema, data),
                false => decode::read(avro.types(), avro.root(), &schema, &data, losses),
            }),
        ))
    }
}
