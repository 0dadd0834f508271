//! What the formats share in mapping values: logical types, which they store as the numbers and bytes beneath them, and
//! the forms of enums, maps and unions.

use std::borrow::Cow;

use bytes::Bytes;

use crate::fault::{Converted, Fault};
use klamm_connect::java::hash_map_order;
use klamm_connect::{Decimal, Field, Losses, Schema, Struct, Type, Value, logical};

pub const DAY_MS: i64 = 86_400_000;

/// The value of a schema with an integer type.
#[inline]
pub fn from_integer(schema: &Schema, number: i64) -> Converted<Value> {
    let value = match (schema.kind(), schema.name()) {
        (Type::Int64, Some(logical::TIMESTAMP)) => Ok(Value::Timestamp(number)),
        (Type::Int32, Some(logical::DATE)) => number.try_into().map(Value::Date),
        (Type::Int32, Some(logical::TIME)) if !(0..=DAY_MS).contains(&number) => {
            return Err(Fault::new(format!("a time must be from 0 to {DAY_MS} ms")));
        }
        (Type::Int32, Some(logical::TIME)) => number.try_into().map(Value::Time),
        (Type::Int8, _) => number.try_into().map(Value::Int8),
        (Type::Int16, _) => number.try_into().map(Value::Int16),
        (Type::Int32, _) => number.try_into().map(Value::Int32),
        _ => Ok(Value::Int64(number)),
    };
    value.map_err(|_| out_of_range(schema.kind()))
}

/// The number beneath a value, if that has the schema's integer type.
#[inline]
pub fn to_integer(kind: &Type, value: &Value) -> Option<i64> {
    match (kind, value) {
        (Type::Int8, &Value::Int8(number)) => Some(number.into()),
        (Type::Int16, &Value::Int16(number)) => Some(number.into()),
        (Type::Int32, &(Value::Int32(it) | Value::Date(it) | Value::Time(it))) => Some(it.into()),
        (Type::Int64, &(Value::Int64(number) | Value::Timestamp(number))) => Some(number),
        _ => None,
    }
}

pub fn is_integer(kind: &Type) -> bool {
    matches!(kind, Type::Int8 | Type::Int16 | Type::Int32 | Type::Int64)
}

pub fn out_of_range(kind: &Type) -> Fault {
    Fault::new(format!("the number doesn't fit {}", kind.name()))
}

pub fn is_decimal(schema: &Schema) -> bool {
    schema.name() == Some(logical::DECIMAL) && matches!(schema.kind(), Type::Bytes)
}

/// The value of a schema with the type bytes.
pub fn from_bytes(schema: &Schema, bytes: Bytes) -> Converted<Value> {
    match is_decimal(schema) {
        true if bytes.is_empty() => Err(Fault::new("a decimal has no bytes")),
        true => Ok(Decimal::from_bytes(&bytes, scale(schema)?)?.into()),
        false => Ok(bytes.into()),
    }
}

/// The bytes beneath a value of a schema with the type bytes.
pub fn to_bytes<'a>(schema: &Schema, value: &'a Value) -> Converted<Cow<'a, [u8]>> {
    match value {
        Value::Bytes(bytes) => Ok(Cow::Borrowed(bytes)),
        Value::Decimal(decimal) if is_decimal(schema) => Ok(match scale(schema)? {
            scale if scale == decimal.scale() => decimal.to_bytes().into(),
            scale => decimal.with_scale(scale)?.to_bytes().into(),
        }),
        other => Err(Fault::mismatch(schema, other)),
    }
}

pub fn scale(schema: &Schema) -> Converted<i32> {
    let scale = schema
        .parameter(logical::SCALE)
        .and_then(|it| it.parse().ok());
    scale
        .ok_or_else(|| Fault::new("a decimal's schema needs an integer as its parameter \"scale\""))
}

/// The value as a struct with the schema's fields. Its own schema may differ otherwise, as that of a default does.
#[inline]
pub fn to_struct<'a>(schema: &Schema, value: &'a Value) -> Converted<&'a Struct> {
    match value {
        Value::Struct(it) if it.schema() == schema || it.schema().fields() == schema.fields() => {
            Ok(it)
        }
        other => Err(Fault::mismatch(schema, other)),
    }
}

/// The symbols of an enum, each with its parameter's value. `marker` is the parameter that makes the schema an enum.
pub fn symbols<'a>(
    schema: &'a Schema,
    marker: &'a str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let symbol = move |name: &'a str| name.strip_prefix(marker)?.strip_prefix('.');
    (schema.parameters()).filter_map(move |(name, value)| Some((symbol(name)?, value)))
}

/// The fields of the struct that stands for an entry of a map.
pub fn entry_fields(keys: &Schema, values: &Schema) -> [Field; 2] {
    [("key", keys), ("value", values)].map(|(name, schema)| Field::new(name, schema.clone()))
}

/// A map of entries that were read, in Java's order.
pub fn map_of(mut entries: Vec<(Value, Value)>, losses: Losses<'_>) -> Value {
    let read = entries.len();
    hash_map_order(&mut entries);
    if entries.len() < read {
        losses.report("a map has the same key twice, and keeps only its last value");
    }
    Value::Map(entries)
}

/// The position and value of the field that is set in a struct which stands for a union.
pub fn union_member(union: &Struct) -> Converted<Option<(usize, &Value)>> {
    let mut members = union
        .values()
        .iter()
        .enumerate()
        .filter(|(_, value)| !value.is_null());
    match (members.next(), members.next()) {
        (member, None) => Ok(member),
        _ => Err(Fault::new("several members of a union are set")),
    }
}

/// The struct that stands for a union with this member.
pub fn union_of(union: &Schema, index: usize, member: Value) -> Value {
    let mut values = vec![Value::Null; union.fields().len()];
    values[index] = member;
    Struct::new(union, values).into()
}
