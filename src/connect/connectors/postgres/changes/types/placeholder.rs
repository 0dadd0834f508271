//! What stands for a large value that an update didn't change, since the log doesn't have it.

use bytes::Bytes;
use klamm_connect::{Decimal, Schema, Struct, Type, Value, logical};

use super::{Codec, Modes};
use crate::postgres::markers::placeholder_uuid;

impl Codec {
    /// `unavailable.value.placeholder` in a form that fits the schema. Null would be taken for the column's new value.
    pub fn placeholder(&self, modes: &Modes) -> Option<Value> {
        if !self.is_hstore {
            return placeholder(&self.schema, &modes.placeholder);
        }
        let text = String::from_utf8_lossy(&modes.placeholder)
            .replace('\\', "\\\\")
            .replace('"', "\\\"");
        self.parse(&format!("\"{text}\"=>\"{text}\"").into())
    }
}

fn placeholder(schema: &Schema, bytes: &Bytes) -> Option<Value> {
    Some(match (schema.kind(), schema.name()) {
        (_, Some("io.debezium.data.Uuid")) => placeholder_uuid(bytes).into(),
        (_, Some(logical::DECIMAL)) => {
            Decimal::from_bytes(bytes, schema.parameter(logical::SCALE)?.parse().ok()?)
                .ok()?
                .into()
        }
        (Type::String, _) => String::from_utf8_lossy(bytes).into_owned().into(),
        (Type::Bytes, _) => bytes.clone().into(),
        (Type::Array(element), _) => Value::Array(match placeholder(element, bytes) {
            Some(value) => vec![value],
            None => bytes
                .iter()
                .map(|&byte| number(element, byte as i8))
                .collect::<Option<_>>()?,
        }),
        (Type::Map(key, value), _) => {
            Value::Map(vec![(placeholder(key, bytes)?, placeholder(value, bytes)?)])
        }
        (Type::Struct(fields), _) => {
            let value = |schema: &Schema| match schema.is_optional() {
                true => Some(Value::Null),
                false => placeholder(schema, bytes).or_else(|| number(schema, 0)),
            };
            let values = fields.iter().map(|field| value(&field.schema));
            Struct::new(schema, values.collect::<Option<_>>()?).into()
        }
        _ => return None,
    })
}

/// An array of numbers gets one for each byte.
fn number(schema: &Schema, byte: i8) -> Option<Value> {
    Some(match (schema.kind(), schema.name()) {
        (_, Some(logical::DATE)) => Value::Date(byte.into()),
        (_, Some(logical::TIME)) => Value::Time((byte as u8).into()),
        (_, Some(logical::TIMESTAMP)) => Value::Timestamp(byte.into()),
        (Type::Int16, _) => Value::Int16(byte.into()),
        (Type::Int32, _) => Value::Int32(byte.into()),
        (Type::Int64, _) => Value::Int64(byte.into()),
        (Type::Float32, _) => Value::Float32(byte.into()),
        (Type::Float64, _) => Value::Float64(byte.into()),
        _ => return None,
    })
}
