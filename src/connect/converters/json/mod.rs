//! JsonConverter: JSON, alone or in an envelope with its schema.
//!
//! Values are written straight into the caller's buffer, and read without an intermediate tree. An envelope's schema is
//! often ten times as long as its payload, so each schema is written once and parsed once.

pub mod encoding;
pub mod meaning;
pub mod read;
mod schema;
pub mod write;

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;

use crate::cache::{Budget, Cache};
use crate::fault::{Converted, Fault};
use crate::nulls::Nulls;
use klamm_connect::{ConfigError, Data, Error, Key, Losses, Result, Schema, Settings, Value};
use klamm_value::json::Lexer;
use read::Reader;
use write::{Decimals, Writer};

const SCHEMA_CONTENT: &str = "schema.content";

pub const KEYS: &[Key] = crate::converter::keys![
    Key::boolean(
        "schemas.enable",
        "Whether each record is an envelope with a schema and a payload."
    )
    .default("true"),
    Key::string(
        SCHEMA_CONTENT,
        "For sinks: the schema of all records, which then have no envelope."
    ),
    Decimals::KEY,
    Nulls::KEY,
    Key::ignored("schemas.cache.size"),
];

/// Appends JSON without an envelope. Decimals are numbers, and null isn't replaced by a default. After an error `out` is
/// unchanged.
pub fn write_json(data: &Data, out: &mut Vec<u8>) -> Result<()> {
    write_plain(data, Decimals::Numeric, out)
}

/// Like [`write_json`], but a decimal with a schema is the base64 of its unscaled value.
pub fn write_json_base64(data: &Data, out: &mut Vec<u8>) -> Result<()> {
    write_plain(data, Decimals::Base64, out)
}

fn write_plain(data: &Data, decimals: Decimals, out: &mut Vec<u8>) -> Result<()> {
    let start = out.len();
    let mut writer = Writer::new(out, decimals, Nulls::Keep);
    let written = writer.value(data.schema.as_ref(), &data.value);
    Ok(written.inspect_err(|_| out.truncate(start))?)
}

/// Reads JSON as a schemaless value, as JsonConverter does with `schemas.enable=false`.
pub fn read_json(bytes: Bytes) -> Result<Value> {
    let text = encoding::text_of(bytes)?;
    Ok(Reader::new(&text, Nulls::Keep, Losses::IGNORED).whole(Reader::schemaless)?)
}

pub struct JsonConverter {
    has_schemas: bool,
    /// From `schema.content`.
    schema: Option<Schema>,
    decimals: Decimals,
    nulls: Nulls,
    /// Each schema's envelope, up to the payload.
    beginnings: Cache<Schema, Vec<u8>>,
    parsed: EnvelopeSchemas,
}

impl JsonConverter {
    pub fn new(settings: &Settings) -> Result<JsonConverter, ConfigError> {
        let nulls = Nulls::of(settings);
        let schema = (settings.get(SCHEMA_CONTENT)).map(|text| schema::parse(text, nulls));
        let invalid = |fault: Fault| ConfigError::new(SCHEMA_CONTENT, Error::from(fault));
        Ok(JsonConverter {
            has_schemas: settings.boolean("schemas.enable"),
            schema: schema.transpose().map_err(invalid)?,
            decimals: Decimals::of(settings),
            nulls,
            beginnings: Cache::default(),
            parsed: EnvelopeSchemas::default(),
        })
    }

    pub fn encode(&mut self, data: &Data, out: &mut Vec<u8>) -> Result<bool> {
        match &data.schema {
            None if data.value.is_null() => return Ok(false),
            _ if !self.has_schemas => {}
            None => out.extend_from_slice(br#"{"schema":null,"payload":"#),
            Some(schema) => self.begin_envelope(schema, out)?,
        }
        Writer::new(out, self.decimals, self.nulls).value(data.schema.as_ref(), &data.value)?;
        if self.has_schemas {
            out.push(b'}');
        }
        Ok(true)
    }

    fn begin_envelope(&mut self, schema: &Schema, out: &mut Vec<u8>) -> Converted<()> {
        if let Some(beginning) = self.beginnings.get(schema) {
            out.extend_from_slice(beginning);
            return Ok(());
        }
        let start = out.len();
        let mut writer = Writer::new(out, self.decimals, self.nulls);
        writer.raw(r#"{"schema":"#);
        schema::write(schema, None, &mut writer)?;
        writer.raw(r#","payload":"#);
        let beginning = &out[start..];
        let bytes = beginning.len() + schema.footprint();
        self.beginnings
            .insert(schema.clone(), beginning.to_vec(), bytes);
        Ok(())
    }

    pub fn decode(&mut self, bytes: Option<Bytes>, losses: Losses<'_>) -> Result<Data> {
        let Some(bytes) = bytes else {
            return Ok(Data::default());
        };
        let text = encoding::text_of(bytes)?;
        let reader = Reader::new(&text, self.nulls, losses);
        Ok(match (self.has_schemas, &self.schema) {
            (false, _) if text.trim_ascii().is_empty() => Data::default(),
            (false, _) => Data::schemaless(reader.whole(Reader::schemaless)?),
            (true, Some(schema)) => Data::new(schema, reader.whole(|it| it.value(schema))?),
            (true, None) => reader.whole(|it| self.envelope(it))?,
        })
    }

    fn envelope(&mut self, reader: &mut Reader<'_>) -> Converted<Data> {
        let no_envelope = || {
            Fault::new(
                "with schemas.enable=true, a record must be an object of exactly \"schema\" and \"payload\"; \
                 for plain JSON, set schemas.enable=false",
            )
        };
        if reader.lexer.peek() != b'{' {
            reader.lexer.skip_value()?;
            return Err(no_envelope());
        }
        let (mut schema, mut value, mut early_payload) = (None, None, None);
        let mut members = reader.lexer.open()?;
        while let Some(name) = reader.lexer.next_member(&mut members)? {
            let has_payload = value.is_some() || early_payload.is_some();
            match (&*name, &schema) {
                ("schema", None) => schema = Some(self.parsed.next(&mut reader.lexer, self.nulls)?),
                ("payload", Some(schema)) if !has_payload => {
                    value = Some(reader.any(schema.as_ref())?)
                }
                ("payload", None) if !has_payload => early_payload = Some(reader.postpone()?),
                _ => return Err(no_envelope()),
            }
        }
        let schema = schema.ok_or_else(no_envelope)?;
        let value = match early_payload {
            Some(payload) => reader.resume(payload, schema.as_ref())?,
            None => value.ok_or_else(no_envelope)?,
        };
        Ok(Data { schema, value })
    }
}

/// Schemas by their texts. No JSON object is the beginning of another, so the greatest text that doesn't sort after the
/// rest of a record is the only one with which that rest can begin.
#[derive(Default)]
pub struct EnvelopeSchemas {
    schemas: BTreeMap<Box<str>, Schema>,
    budget: Budget,
}

impl EnvelopeSchemas {
    /// The schema and the payload's text, if the JSON has the form of an envelope.
    pub fn open<'a>(&mut self, json: &'a str) -> Option<(Converted<Option<Schema>>, &'a str)> {
        let (mut lexer, mut schema, mut payload) = (Lexer::new(json), None, None);
        let mut members = (lexer.peek() == b'{').then(|| lexer.open())?.ok()?;
        while let Some(name) = lexer.next_member(&mut members).ok()? {
            match &*name {
                "schema" if matches!(lexer.peek(), b'{' | b'n') => {
                    schema = Some(self.next(&mut lexer, Nulls::Keep))
                }
                "payload" => payload = Some(lexer.skip_value().ok()?),
                _ => return None,
            }
        }
        schema.zip(payload).filter(|_| lexer.end().is_ok())
    }

    /// Reads a schema, or `null`.
    fn next(&mut self, lexer: &mut Lexer<'_>, nulls: Nulls) -> Converted<Option<Schema>> {
        if lexer.skip_word("null") {
            return Ok(None);
        }
        let rest = lexer.rest();
        let mut candidates = self.schemas.range::<str, _>((Unbounded, Included(rest)));
        if let Some((_, schema)) = candidates
            .next_back()
            .filter(|(text, _)| lexer.skip_word(text))
        {
            return Ok(Some(schema.clone()));
        }
        let text = lexer.skip_value()?;
        let schema = schema::parse(text, nulls)
            .map_err(|fault| Fault::new(format!("invalid schema: {}", Error::from(fault))))?;
        if self.budget.overflows_with(text.len() + schema.footprint()) {
            self.schemas.clear();
        }
        self.schemas.insert(text.into(), schema.clone());
        Ok(Some(schema))
    }
}
