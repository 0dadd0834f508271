//! Infers a value's type from its text, as Kafka Connect does for headers.

use std::collections::HashSet;

use jiff::Timestamp;

use super::text::DAY_MS;
use super::to_text;
use crate::{Data, Decimal, Schema, Type, Value};

/// Longer text is a string.
const TYPED_BYTES_MAX: usize = 4096;

/// Like Kafka Connect's `Values.parseString`: `7` is an int8, `[1,300]` an array of int16, and `2026-01-31` a date.
///
/// Text stays a string unless [`to_text`] gives it back exactly. Java reads `007` as 7, and `12:30` as 12.
pub fn parse_text(text: &str) -> Data {
    let typed = (text.len() <= TYPED_BYTES_MAX).then(|| typed(text));
    let exact = typed.flatten().filter(|data| to_text(&data.value) == text);
    exact.unwrap_or_else(|| Data::new(&Schema::of(Type::String), text))
}

fn typed(text: &str) -> Option<Data> {
    let between = |open, close| text.strip_prefix(open)?.strip_suffix(close);
    if let Some(items) = between('[', ']') {
        let (schema, items) = elements(split(items, ','))?;
        return Some(Data::new(&Schema::of(Type::Array(schema)), items));
    }
    if let Some(entries) = between('{', '}') {
        let entries = split(entries, ',').map(|entry| {
            let key = split(entry, ':').next()?;
            Some((key, entry.get(key.len() + 1..)?))
        });
        let (keys, values): (Vec<_>, Vec<_>) = entries.collect::<Option<_>>()?;
        if HashSet::<_>::from_iter(&keys).len() < keys.len() {
            return None;
        }
        let (key_schema, keys) = elements(keys.into_iter())?;
        let (value_schema, values) = elements(values.into_iter())?;
        let map = Value::Map(keys.into_iter().zip(values).collect());
        return Some(Data::new(
            &Schema::of(Type::Map(key_schema, value_schema)),
            map,
        ));
    }
    scalar(text)
}

/// Splits the text at each separator outside of quotes.
fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    text.split(move |character| {
        is_quoted ^= character == '"';
        character == separator && !is_quoted
    })
}

/// Strings or other scalars of one type. Integers get the type of the widest.
fn elements<'a>(texts: impl Iterator<Item = &'a str>) -> Option<(Schema, Vec<Value>)> {
    let element = |text: &str| match text.strip_prefix('"') {
        Some(rest) => Some(Data::new(
            &Schema::of(Type::String),
            rest.strip_suffix('"')?,
        )),
        None => scalar(text),
    };
    let mut all: Vec<Data> = texts.map(element).collect::<Option<_>>()?;
    let integers: Option<Vec<i64>> = all.iter().map(|data| data.value.as_i64()).collect();
    if let Some(integers) = integers {
        let widest = integers.iter().map(|&number| number.max(!number)).max()?;
        all = Vec::from_iter(integers.iter().map(|&number| integer(number, widest)));
    }
    let schema = all.first()?.schema.clone()?;
    let is_uniform = all.iter().all(|data| data.schema.as_ref() == Some(&schema));
    is_uniform.then(|| (schema, all.into_iter().map(|data| data.value).collect()))
}

fn scalar(text: &str) -> Option<Data> {
    if let Ok(value) = text.parse::<bool>() {
        return Some(Data::new(&Schema::of(Type::Boolean), value));
    }
    if let Ok(number) = text.parse() {
        return Some(integer(number, number));
    }
    let is_numeric =
        (text.trim_start_matches('-')).starts_with(|first: char| first.is_ascii_digit());
    is_numeric.then(|| time(text).or_else(|| fraction(text)))?
}

/// The number in the smallest type that holds `widest`.
fn integer(number: i64, widest: i64) -> Data {
    let (kind, value) = match widest {
        -0x80..0x80 => (Type::Int8, Value::Int8(number as i8)),
        -0x8000..0x8000 => (Type::Int16, Value::Int16(number as i16)),
        -0x8000_0000..0x8000_0000 => (Type::Int32, Value::Int32(number as i32)),
        _ => (Type::Int64, Value::Int64(number)),
    };
    Data::new(&Schema::of(kind), value)
}

/// The number in the first type that keeps its digits.
fn fraction(text: &str) -> Option<Data> {
    let number: f64 = text.parse().ok()?;
    let floats = [
        (Type::Float32, Value::Float32(text.parse().ok()?)),
        (Type::Float64, Value::Float64(number)),
    ];
    if let Some((kind, value)) = floats.into_iter().find(|(_, it)| to_text(it) == text) {
        return Some(Data::new(&Schema::of(kind), value));
    }
    let decimal: Decimal = text.parse().ok()?;
    Some(Data::new(&Schema::decimal(decimal.scale()), decimal))
}

fn time(text: &str) -> Option<Data> {
    let millis = |text: &str| Some(text.parse::<Timestamp>().ok()?.as_millisecond());
    let (schema, value) = match text.len() {
        10 => {
            let days = millis(&format!("{text}T00:00Z"))? / DAY_MS;
            (Schema::date(), Value::Date(days as i32))
        }
        13 => {
            let millis = millis(&format!("1970-01-01T{text}"))?;
            (Schema::time(), Value::Time(millis as i32))
        }
        24 => (Schema::timestamp(), Value::Timestamp(millis(text)?)),
        _ => return None,
    };
    Some(Data::new(&schema, value))
}
