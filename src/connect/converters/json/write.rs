//! Writes values as JSON, byte for byte as Kafka Connect does.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::read::is_string;
use crate::fault::{Converted, Fault};
use crate::json_schema;
use crate::logical;
use crate::nulls::Nulls;
use klamm_connect::{Key, Schema, Settings, Struct, Type, Value, java};
use klamm_value::json::plain_length;

/// How decimals are written. Both forms are read.
#[derive(Clone, Copy, PartialEq)]
pub enum Decimals {
    Base64,
    Numeric,
}

impl Decimals {
    pub const KEY: Key = Key::choice(
        "decimal.format",
        &["BASE64", "NUMERIC"],
        "Whether a decimal is written as the bytes of its unscaled value, or as a number.",
    )
    .default("BASE64");

    pub fn of(settings: &Settings) -> Decimals {
        match settings.text(Decimals::KEY.name) {
            "NUMERIC" => Decimals::Numeric,
            _ => Decimals::Base64,
        }
    }
}

pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    decimals: Decimals,
    nulls: Nulls,
    /// Whether some types are written as JsonSchemaConverter does.
    pub has_json_schema: bool,
}

impl<'a> Writer<'a> {
    pub fn new(out: &'a mut Vec<u8>, decimals: Decimals, nulls: Nulls) -> Writer<'a> {
        Writer {
            out,
            decimals,
            nulls,
            has_json_schema: false,
        }
    }

    pub fn value(&mut self, schema: Option<&Schema>, value: &Value) -> Converted<()> {
        match schema {
            Some(schema) => self.typed(schema, value),
            None => self.schemaless(value),
        }
    }

    fn typed(&mut self, schema: &Schema, value: &Value) -> Converted<()> {
        if self.has_json_schema && json_schema::write_special(self, schema, value)? {
            return Ok(());
        }
        match (schema.kind(), value) {
            (Type::String, Value::String(text)) => self.string(text),
            (_, Value::Null) => match self.nulls.replacement(schema)? {
                Value::Null => self.raw("null"),
                default => self.typed(schema, default)?,
            },
            (Type::Boolean, Value::Boolean(_))
            | (Type::Float32, Value::Float32(_))
            | (Type::Float64, Value::Float64(_)) => self.schemaless(value)?,
            (Type::Bytes, Value::Decimal(_)) if self.decimals == Decimals::Numeric => {
                self.schemaless(value)?
            }
            (Type::Bytes, _) => self.bytes(&logical::to_bytes(schema, value)?),
            (Type::Array(items), Value::Array(values)) => self.array(Some(items), values)?,
            (Type::Map(keys, values), Value::Map(entries)) => match is_string(keys) {
                true => self.object(Some(values), entries)?,
                false => self.pairs(Some(keys), Some(values), entries)?,
            },
            (Type::Struct(_), _) => self.fields(logical::to_struct(schema, value)?)?,
            (kind, _) => match logical::to_integer(kind, value) {
                Some(number) => self.integer(number),
                None => return Err(Fault::mismatch(schema, value)),
            },
        }
        Ok(())
    }

    fn schemaless(&mut self, value: &Value) -> Converted<()> {
        match *value {
            Value::Null => self.raw("null"),
            Value::Boolean(true) => self.raw("true"),
            Value::Boolean(false) => self.raw("false"),
            Value::Int8(number) => self.integer(number.into()),
            Value::Int16(number) => self.integer(number.into()),
            Value::Int32(it) | Value::Date(it) | Value::Time(it) => self.integer(it.into()),
            Value::Int64(number) | Value::Timestamp(number) => self.integer(number),
            Value::Float32(number) if number.is_finite() => java::write_f32(number, self.out),
            Value::Float64(number) if number.is_finite() => java::write_f64(number, self.out),
            Value::Float32(_) | Value::Float64(_) => self.string(&java::to_text(value)),
            Value::Decimal(ref decimal) => self.raw(&java::decimal_text(decimal)),
            Value::String(ref text) => self.string(text),
            Value::Bytes(ref bytes) => self.bytes(bytes),
            Value::Array(ref items) => self.array(None, items)?,
            Value::Map(ref entries) => {
                match entries.iter().all(|(key, _)| key.as_str().is_some()) {
                    true => self.object(None, entries)?,
                    false => self.pairs(None, None, entries)?,
                }
            }
            Value::Struct(ref fields) => self.fields(fields)?,
        }
        Ok(())
    }

    fn fields(&mut self, fields: &Struct) -> Converted<()> {
        self.out.push(b'{');
        for (field, value) in fields.fields() {
            self.name(&field.name);
            (self.typed(&field.schema, value)).map_err(|fault| fault.in_field(&field.name))?;
            self.out.push(b',');
        }
        self.close(b'}');
        Ok(())
    }

    fn array(&mut self, schema: Option<&Schema>, items: &[Value]) -> Converted<()> {
        self.out.push(b'[');
        for (index, item) in items.iter().enumerate() {
            (self.value(schema, item)).map_err(|fault| fault.in_item(index))?;
            self.out.push(b',');
        }
        self.close(b']');
        Ok(())
    }

    fn object(&mut self, schema: Option<&Schema>, entries: &[(Value, Value)]) -> Converted<()> {
        self.out.push(b'{');
        for (key, value) in entries {
            let not_text = || {
                Fault::new(format!(
                    "a map's key is {}, not a string",
                    key.description()
                ))
            };
            let name = key.as_str().ok_or_else(not_text)?;
            self.name(name);
            (self.value(schema, value)).map_err(|fault| fault.in_field(name))?;
            self.out.push(b',');
        }
        self.close(b'}');
        Ok(())
    }

    fn pairs(
        &mut self,
        keys: Option<&Schema>,
        values: Option<&Schema>,
        entries: &[(Value, Value)],
    ) -> Converted<()> {
        self.out.push(b'[');
        for (index, (key, value)) in entries.iter().enumerate() {
            self.out.push(b'[');
            (self.value(keys, key)).map_err(|fault| fault.in_item(index))?;
            self.out.push(b',');
            (self.value(values, value)).map_err(|fault| fault.in_item(index))?;
            self.raw("],");
        }
        self.close(b']');
        Ok(())
    }

    /// Ends an array or object in which a comma follows each child.
    #[inline]
    pub fn close(&mut self, bracket: u8) {
        match self.out.last_mut() {
            Some(last @ b',') => *last = bracket,
            _ => self.out.push(bracket),
        }
    }

    #[inline]
    pub fn raw(&mut self, json: &str) {
        self.out.extend_from_slice(json.as_bytes());
    }

    #[inline]
    pub fn name(&mut self, name: &str) {
        self.string(name);
        self.out.push(b':');
    }

    pub fn integer(&mut self, number: i64) {
        self.raw(itoa::Buffer::new().format(number));
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.out.push(b'"');
        let start = self.out.len();
        self.out.resize(start + bytes.len().div_ceil(3) * 4, 0);
        let encoded = BASE64_STANDARD.encode_slice(bytes, &mut self.out[start..]);
        encoded.expect("there is room for it");
        self.out.push(b'"');
    }

    pub fn string(&mut self, mut text: &str) {
        self.out.push(b'"');
        loop {
            let (plain, rest) = text.split_at(plain_length::<true>(text.as_bytes()));
            self.raw(plain);
            let Some(character) = rest.chars().next() else {
                return self.out.push(b'"');
            };
            let (special, rest) = rest.split_at(character.len_utf8());
            text = rest;
            match character {
                '"' => self.raw("\\\""),
                '\\' => self.raw("\\\\"),
                '\u{8}' => self.raw("\\b"),
                '\u{c}' => self.raw("\\f"),
                '\n' => self.raw("\\n"),
                '\r' => self.raw("\\r"),
                '\t' => self.raw("\\t"),
                '\u{80}'..='\u{ffff}' => self.raw(special),
                // Besides control characters, Java escapes those that are surrogate pairs in UTF-16, such as emoji.
                _ => special.encode_utf16().for_each(|unit| self.code_unit(unit)),
            }
        }
    }

    fn code_unit(&mut self, unit: u16) {
        let digit = |shift: u16| b"0123456789ABCDEF"[usize::from(unit >> shift & 0xf)];
        self.raw("\\u");
        self.out.extend([12, 8, 4, 0].map(digit));
    }
}
