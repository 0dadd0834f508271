//! Reads JSON into values, with or without a schema.

use std::borrow::Cow;
use std::str::FromStr;

use base64::engine::general_purpose::{GeneralPurpose, PAD_INDIFFERENT};
use base64::{alphabet, Engine};

use super::lexer::{Lexer, Number};
use crate::allowance::Allowance;
use crate::fault::{Converted, Fault};
use crate::json_schema;
use crate::logical::{self, out_of_range};
use crate::nulls::Nulls;
use klamm_connect::java::hash_map_order;
use klamm_connect::{Decimal, Field, Schema, Struct, Text, Type, Value};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    PAD_INDIFFERENT.with_decode_allow_trailing_bits(true),
);

/// Strings without escapes share the buffer of the text.
#[derive(Clone)]
pub struct Reader<'a> {
    pub lexer: Lexer<'a>,
    pub allowance: Allowance,
    text: &'a Text,
    nulls: Nulls,
    /// Whether some types are read as JsonSchemaConverter does.
    pub has_json_schema: bool,
}

impl<'a> Reader<'a> {
    pub fn new(text: &'a Text, nulls: Nulls) -> Reader<'a> {
        let lexer = Lexer::new(text);
        Reader {
            lexer,
            allowance: Allowance::for_bytes(text.len()),
            text,
            nulls,
            has_json_schema: false,
        }
    }

    /// Reads something that must be all of the text.
    pub fn whole<T>(mut self, read: impl FnOnce(&mut Self) -> Converted<T>) -> Converted<T> {
        let value = read(&mut self)?;
        self.lexer.end().map(|()| value)
    }

    pub fn any(&mut self, schema: Option<&Schema>) -> Converted<Value> {
        match schema {
            Some(schema) => self.value(schema),
            None => self.schemaless(),
        }
    }

    pub fn schemaless(&mut self) -> Converted<Value> {
        Ok(match self.lexer.peek() {
            b'{' => self.object(None)?,
            b'[' => self.array(None)?,
            b'"' => self.string()?.into(),
            b'-' | b'0'..=b'9' => match self.lexer.number()? {
                number if number.is_integer => integer(&number, &Type::Int64)?.into(),
                number => float::<f64>(&number, &Type::Float64)?.into(),
            },
            _ if self.lexer.skip_word("null") => Value::Null,
            _ => self.lexer.boolean()?.into(),
        })
    }

    pub fn value(&mut self, schema: &Schema) -> Converted<Value> {
        if self.has_json_schema && json_schema::is_special(schema) && self.lexer.peek() != b'n' {
            return json_schema::read_special(self, schema);
        }
        let kind = schema.kind();
        Ok(match (self.lexer.peek(), kind) {
            (b'n', _) if self.lexer.skip_word("null") => self.null(schema)?,
            (b't' | b'f', Type::Boolean) => self.lexer.boolean()?.into(),
            (b'-' | b'0'..=b'9', _) => number(&self.lexer.number()?, schema)?,
            (b'"', Type::String) => self.string()?.into(),
            (b'"', Type::Bytes) => {
                logical::from_bytes(schema, base64(&self.lexer.string()?)?.into())?
            }
            (b'"', Type::Float32) => (self.not_finite(schema)? as f32).into(),
            (b'"', Type::Float64) => self.not_finite(schema)?.into(),
            (b'[', Type::Array(items)) => self.array(Some(items))?,
            (b'{', Type::Map(keys, values)) if is_string(keys) => self.object(Some(values))?,
            (b'[', Type::Map(keys, values)) if !is_string(keys) => self.pairs(keys, values)?,
            (b'{', Type::Map(..)) => return Err(not_pairs()),
            (b'{', Type::Struct(fields)) => Struct::new(schema, self.fields(fields)?).into(),
            _ => return Err(Fault::expected(schema, self.lexer.describe_value()?)),
        })
    }

    /// The value of a field that is null or missing.
    fn null(&mut self, schema: &Schema) -> Converted<Value> {
        self.allowance.copy(self.nulls.replacement(schema)?)
    }

    pub fn string(&mut self) -> Converted<Text> {
        self.lexer.string().map(|string| self.share(string))
    }

    fn share(&self, string: Cow<'_, str>) -> Text {
        match string {
            Cow::Borrowed(part) => self.text.slice_ref(part),
            Cow::Owned(string) => string.into(),
        }
    }

    /// JSON has no such numbers, so they are written as strings.
    fn not_finite(&mut self, schema: &Schema) -> Converted<f64> {
        match &*self.lexer.string()? {
            "NaN" => Ok(f64::NAN),
            "Infinity" => Ok(f64::INFINITY),
            "-Infinity" => Ok(f64::NEG_INFINITY),
            _ => Err(Fault::expected(schema, "a string")),
        }
    }

    fn array(&mut self, schema: Option<&Schema>) -> Converted<Value> {
        let (mut array, mut items) = (self.lexer.open()?, Vec::new());
        while self.lexer.next_item(&mut array)? {
            items.push(
                self.any(schema)
                    .map_err(|fault| fault.in_item(items.len()))?,
            );
        }
        Ok(Value::Array(items))
    }

    fn object(&mut self, schema: Option<&Schema>) -> Converted<Value> {
        let (mut object, mut entries) = (self.lexer.open()?, Vec::new());
        while let Some(name) = self.lexer.next_member(&mut object)? {
            let value = self.any(schema).map_err(|fault| fault.in_field(&name))?;
            entries.push((self.share(name).into(), value));
        }
        hash_map_order(&mut entries);
        Ok(Value::Map(entries))
    }

    fn pairs(&mut self, keys: &Schema, values: &Schema) -> Converted<Value> {
        let (mut array, mut entries) = (self.lexer.open()?, Vec::new());
        while self.lexer.next_item(&mut array)? {
            entries.push(
                self.pair(keys, values)
                    .map_err(|fault| fault.in_item(entries.len()))?,
            );
        }
        hash_map_order(&mut entries);
        Ok(Value::Map(entries))
    }

    fn pair(&mut self, key: &Schema, value: &Schema) -> Converted<(Value, Value)> {
        if self.lexer.peek() != b'[' {
            return Err(not_pairs());
        }
        let mut array = self.lexer.open()?;
        let mut next = |schema| match self.lexer.next_item(&mut array)? {
            true => self.value(schema),
            false => Err(not_pairs()),
        };
        let pair = (next(key)?, next(value)?);
        match self.lexer.next_item(&mut array)? {
            true => Err(not_pairs()),
            false => Ok(pair),
        }
    }

    /// Members that the schema lacks are skipped.
    pub fn fields(&mut self, fields: &[Field]) -> Converted<Vec<Value>> {
        let mut object = self.lexer.open()?;
        let mut values = Vec::with_capacity(fields.len());
        let mut is_in_order = true;
        while let Some(name) = self.lexer.next_member(&mut object)? {
            // The members are usually in the order of the fields.
            let mut candidates = (values.len()..fields.len()).chain(0..values.len());
            let Some(index) = candidates.find(|&index| *fields[index].name == *name) else {
                self.lexer.skip_value()?;
                continue;
            };
            let value = self.value(&fields[index].schema);
            let value = value.map_err(|fault| fault.in_field(&name))?;
            if index == values.len() {
                values.push(value);
            } else {
                is_in_order = false;
                values.resize(values.len().max(index + 1), Value::Null);
                values[index] = value;
            }
        }
        if !is_in_order || values.len() < fields.len() {
            values.resize(fields.len(), Value::Null);
            for (field, value) in fields
                .iter()
                .zip(&mut values)
                .filter(|(_, it)| it.is_null())
            {
                *value = self
                    .null(&field.schema)
                    .map_err(|fault| fault.in_field(&field.name))?;
            }
        }
        Ok(values)
    }
}

pub fn is_string(schema: &Schema) -> bool {
    matches!(schema.kind(), Type::String)
}

fn not_pairs() -> Fault {
    Fault::new("a map whose keys aren't strings must be an array of [key, value] pairs")
}

fn number(number: &Number<'_>, schema: &Schema) -> Converted<Value> {
    match schema.kind() {
        kind @ (Type::Int8 | Type::Int16 | Type::Int32 | Type::Int64) => {
            logical::from_integer(schema, integer(number, kind)?)
        }
        kind @ Type::Float32 => float::<f32>(number, kind).map(Value::from),
        kind @ Type::Float64 => float::<f64>(number, kind).map(Value::from),
        _ if logical::is_decimal(schema) => Ok(number.text.parse::<Decimal>()?.into()),
        _ => Err(Fault::expected(schema, "a number")),
    }
}

/// `1.0` and `1e3` are integers too.
fn integer(number: &Number<'_>, kind: &Type) -> Converted<i64> {
    if number.is_integer {
        return number.text.parse().map_err(|_| out_of_range(kind));
    }
    // Keeps a short text with a huge exponent from being expanded.
    let size = float::<f64>(number, kind)?.abs();
    let decimal: Decimal = number.text.parse()?;
    if decimal.unscaled().bits() == 0 {
        return Ok(0);
    }
    let whole = (size >= 1.0).then(|| decimal.with_scale(0).ok()).flatten();
    let whole = whole.ok_or_else(|| out_of_range(kind))?;
    whole.unscaled().try_into().map_err(|_| out_of_range(kind))
}

fn float<F: FromStr + Into<f64> + Copy>(number: &Number<'_>, kind: &Type) -> Converted<F> {
    let value = number.text.parse::<F>().ok();
    (value.filter(|&value| value.into().is_finite())).ok_or_else(|| out_of_range(kind))
}

fn base64(text: &str) -> Converted<Vec<u8>> {
    let without_line_breaks = |_| BASE64.decode(text.replace([' ', '\t', '\r', '\n'], ""));
    let bytes = BASE64.decode(text).or_else(without_line_breaks);
    bytes.map_err(|_| Fault::new("bytes must be written in base64"))
}
