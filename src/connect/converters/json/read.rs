//! Reads JSON into values, with or without a schema.

use std::borrow::Cow;
use std::mem::replace;
use std::str::FromStr;

use base64::engine::general_purpose::{GeneralPurpose, PAD_INDIFFERENT};
use base64::{Engine, alphabet};
use foldhash::HashMap;

use crate::allowance::Allowance;
use crate::fault::{Converted, Fault};
use crate::json_schema;
use crate::logical::{self, out_of_range};
use crate::nulls::Nulls;
use klamm_connect::{Decimal, Field, Losses, Schema, Struct, Text, Type, Value, java};
use klamm_value::json::{Lexer, Number, Open};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    PAD_INDIFFERENT.with_decode_allow_trailing_bits(true),
);

/// After this many members that aren't in the order of their fields, an index is faster than a search.
const SEARCHES_MAX: usize = 16;

/// Strings without escapes share the buffer of the text.
pub struct Reader<'a> {
    pub lexer: Lexer<'a>,
    pub allowance: Allowance,
    pub losses: Losses<'a>,
    text: &'a Text,
    nulls: Nulls,
    /// A buffer for the text of a float64.
    digits: Vec<u8>,
    /// Whether some types are read as JsonSchemaConverter does.
    pub has_json_schema: bool,
}

impl<'a> Reader<'a> {
    pub fn new(text: &'a Text, nulls: Nulls, losses: Losses<'a>) -> Reader<'a> {
        Reader {
            lexer: Lexer::new(text),
            losses,
            allowance: Allowance::for_bytes(text.len()),
            text,
            nulls,
            digits: Vec::new(),
            has_json_schema: false,
        }
    }

    /// Reads something that must be all of the text.
    pub fn whole<T>(mut self, read: impl FnOnce(&mut Self) -> Converted<T>) -> Converted<T> {
        let value = read(&mut self)?;
        self.lexer.end()?;
        Ok(value)
    }

    /// Skips a value whose schema isn't known yet, and returns where it begins.
    pub fn postpone(&mut self) -> Converted<Lexer<'a>> {
        let start = self.lexer.clone();
        self.lexer.skip_value()?;
        Ok(start)
    }

    /// Reads a value that [`Reader::postpone`] has skipped.
    pub fn resume(&mut self, start: Lexer<'a>, schema: Option<&Schema>) -> Converted<Value> {
        let current = replace(&mut self.lexer, start);
        let value = self.any(schema);
        self.lexer = current;
        value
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
            b'-' | b'0'..=b'9' => self.schemaless_number()?,
            _ if self.lexer.skip_word("null") => Value::Null,
            _ => self.lexer.boolean()?.into(),
        })
    }

    /// An int64 or a float64 as in Java, unless that would be written with other digits.
    fn schemaless_number(&mut self) -> Converted<Value> {
        let number = self.lexer.number()?;
        if let Some(Ok(whole)) = number.is_integer.then(|| number.text.parse::<i64>()) {
            return Ok(whole.into());
        }
        let rounded = float::<f64>(&number, &Type::Float64)?;
        self.digits.clear();
        java::write_f64(rounded, &mut self.digits);
        match self.digits == number.text.as_bytes() {
            true => Ok(rounded.into()),
            false => self
                .allowance
                .admit(exactly(&number, rounded, &self.digits)?),
        }
    }

    pub fn value(&mut self, schema: &Schema) -> Converted<Value> {
        if self.has_json_schema && json_schema::is_special(schema) && self.lexer.peek() != b'n' {
            return json_schema::read_special(self, schema);
        }
        let kind = schema.kind();
        Ok(match (self.lexer.peek(), kind) {
            (b'n', _) if self.lexer.skip_word("null") => self.explicit_null(schema)?,
            (b't' | b'f', Type::Boolean) => self.lexer.boolean()?.into(),
            (b'-' | b'0'..=b'9', _) => match number(&self.lexer.number()?, schema)? {
                decimal @ Value::Decimal(_) => self.allowance.admit(decimal)?,
                other => other,
            },
            (b'"', Type::String) => self.string()?.into(),
            (b'"', Type::Bytes) => {
                let bytes = base64(&self.lexer.string()?)?;
                self.allowance
                    .admit(logical::from_bytes(schema, bytes.into())?)?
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

    fn explicit_null(&mut self, schema: &Schema) -> Converted<Value> {
        let value = self.null(schema, self.nulls)?;
        if schema.is_optional() && !value.is_null() {
            self.losses.report(match self.has_json_schema {
                true => {
                    "null is read as its field's default; see the converter's \
                     ignore.default.for.nullables"
                }
                false => {
                    "null is read as its field's default; see the converter's \
                     replace.null.with.default"
                }
            });
        }
        Ok(value)
    }

    /// The value of a field that is null or missing.
    fn null(&mut self, schema: &Schema, nulls: Nulls) -> Converted<Value> {
        self.allowance.admit(nulls.replacement(schema)?.clone())
    }

    pub fn string(&mut self) -> Converted<Text> {
        let string = self.lexer.string()?;
        Ok(self.share(string))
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
        Ok(logical::map_of(entries, self.losses))
    }

    fn pairs(&mut self, keys: &Schema, values: &Schema) -> Converted<Value> {
        let (mut array, mut entries) = (self.lexer.open()?, Vec::new());
        while self.lexer.next_item(&mut array)? {
            entries.push(
                self.pair(keys, values)
                    .map_err(|fault| fault.in_item(entries.len()))?,
            );
        }
        Ok(logical::map_of(entries, self.losses))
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

    pub fn fields(&mut self, fields: &[Field]) -> Converted<Vec<Value>> {
        let mut object = self.lexer.open()?;
        let mut values = Vec::with_capacity(fields.len());
        // The members are usually the fields, in their order.
        loop {
            match (
                self.lexer.next_member(&mut object)?,
                fields.get(values.len()),
            ) {
                (Some(name), Some(field)) if *name == *field.name => {
                    values.push(self.field(field)?)
                }
                (None, None) => return Ok(values),
                (next, _) => return self.remaining_fields(fields, values, next, object),
            }
        }
    }

    /// Continues an object whose members are missing, unknown or in another order, at the member `next`.
    fn remaining_fields(
        &mut self,
        fields: &[Field],
        values: Vec<Value>,
        mut next: Option<Cow<'a, str>>,
        mut object: Open,
    ) -> Converted<Vec<Value>> {
        self.allowance.spend_on_names(&fields[values.len()..])?;
        let mut finder = FieldFinder::new(fields, values.len());
        let mut values = Vec::from_iter(values.into_iter().map(Some));
        values.resize(fields.len(), None);
        while let Some(name) = next {
            if let Some(index) = finder.find(&name) {
                if values[index].replace(self.field(&fields[index])?).is_some() {
                    self.losses
                        .report_in(&name, "it occurs twice, and keeps only its last value");
                }
            } else {
                self.lexer.skip_value()?;
                self.losses
                    .report_in(&name, "the schema lacks it, so it is skipped");
            }
            next = self.lexer.next_member(&mut object)?;
        }
        // JSON Schema's defaults are for missing members, so they apply even if null is kept.
        let nulls = if self.has_json_schema {
            Nulls::Replace
        } else {
            self.nulls
        };
        let complete = |(value, field): (Option<Value>, &Field)| match value {
            Some(value) => Ok(value),
            None => (self.null(&field.schema, nulls)).map_err(|fault| fault.in_field(&field.name)),
        };
        values.into_iter().zip(fields).map(complete).collect()
    }

    #[inline]
    fn field(&mut self, Field { name, schema }: &Field) -> Converted<Value> {
        self.value(schema).map_err(|fault| fault.in_field(name))
    }
}

/// Finds the fields for the members of one object.
struct FieldFinder<'a> {
    fields: &'a [Field],
    /// The position after the last field that was found.
    expected: usize,
    searches: usize,
    index: Option<HashMap<&'a str, usize>>,
}

impl<'a> FieldFinder<'a> {
    fn new(fields: &'a [Field], expected: usize) -> FieldFinder<'a> {
        FieldFinder {
            fields,
            expected,
            searches: 0,
            index: None,
        }
    }

    fn find(&mut self, name: &str) -> Option<usize> {
        let fields = self.fields;
        let is_named = |&position: &usize| *fields[position].name == *name;
        let position = if self.expected < fields.len() && is_named(&self.expected) {
            self.expected
        } else if self.searches < SEARCHES_MAX {
            self.searches += 1;
            (self.expected..fields.len())
                .chain(0..self.expected)
                .find(is_named)?
        } else {
            let build = || fields.iter().map(|it| &*it.name).zip(0..).collect();
            *self.index.get_or_insert_with(build).get(name)?
        };
        self.expected = position + 1;
        Some(position)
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

/// A decimal, unless `rounded` only spells the exponent differently, or has the sign of a zero. `digits` is its text.
fn exactly(number: &Number<'_>, rounded: f64, digits: &[u8]) -> Converted<Value> {
    let decimal: Decimal = number.text.parse()?;
    let is_same = || {
        let written = String::from_utf8_lossy(digits).parse::<Decimal>();
        written.is_ok_and(|written| {
            let scale = written.scale().max(decimal.scale());
            // A float64 has far fewer digits, and these would take long to compare.
            scale < 400 && written.with_scale(scale) == decimal.with_scale(scale)
        })
    };
    let is_negative_zero = rounded.is_sign_negative() && decimal.unscaled().bits() == 0;
    match is_negative_zero || number.text.contains(['e', 'E']) && is_same() {
        true => Ok(rounded.into()),
        false => Ok(decimal.into()),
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

/// Reads bytes as Kafka Connect writes them in JSON.
pub fn base64(text: &str) -> Converted<Vec<u8>> {
    let without_line_breaks = |_| BASE64.decode(text.replace([' ', '\t', '\r', '\n'], ""));
    let bytes = BASE64.decode(text).or_else(without_line_breaks);
    bytes.map_err(|_| Fault::new("bytes must be written in base64"))
}
