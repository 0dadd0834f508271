//! [`MaskField`]: hides the values of fields.

use klamm_connect::{
    ConfigError, Data, Decimal, Error, Key, Record, Result, Settings, Struct, Text, Type, Value,
};

use super::maps::{Object, in_hash_order};
use super::structs::{self, Nulls};
use super::{PartTransform, in_field, names, numbers};

pub struct MaskField {
    fields: Vec<Text>,
    replacement: Option<Replacement>,
    nulls: Nulls,
}

impl MaskField {
    pub const KEYS: &[Key] = &[
        Key::list("fields", "The fields to hide.").required(),
        Key::string(
            "replacement",
            "What strings and numbers become. Without it, values become zero, false or empty.",
        ),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        Ok(Box::new(MaskField {
            fields: in_hash_order(&names(settings, "fields")),
            replacement: settings.get("replacement").map(|text| Replacement {
                text: text.into(),
                number: text.parse::<Decimal>().ok().map(Value::from),
            }),
            nulls: Nulls::of(settings),
        }))
    }

    fn mask(&self, value: &Value) -> Result<Value> {
        match &self.replacement {
            _ if value.is_null() => Ok(Value::Null),
            Some(replacement) => replacement.like(value),
            None => empty_like(value),
        }
    }
}

impl PartTransform for MaskField {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        if data.schema.is_none() {
            let mut object = Object::open(data.value)?;
            for name in &self.fields {
                object.convert(name, |value| self.mask(&value.rounded()))?;
            }
            return Ok(object.close());
        }
        let (schema, mut values) = structs::open(data.value)?;
        self.nulls.settle(schema.fields().iter().zip(&mut values))?;
        for name in &self.fields {
            if let Some(position) = schema.field_index(name) {
                values[position] = self.mask(&values[position]).map_err(in_field(name))?;
            }
        }
        Ok(Struct::new(&schema, values).into())
    }
}

struct Replacement {
    text: Text,
    /// The text as a decimal, if it is one.
    number: Option<Value>,
}

impl Replacement {
    fn like(&self, value: &Value) -> Result<Value> {
        let number = |kind| numbers::convert(self.number.as_ref()?, &kind);
        let replaced = match value {
            Value::String(_) => Some(self.text.clone().into()),
            Value::Int8(_) => number(Type::Int8),
            Value::Int16(_) => number(Type::Int16),
            Value::Int32(_) => number(Type::Int32),
            Value::Int64(_) => number(Type::Int64),
            Value::Float32(_) => number(Type::Float32),
            Value::Float64(_) => number(Type::Float64),
            Value::Decimal(_) => self.number.clone(),
            _ => None,
        };
        replaced.ok_or_else(|| {
            Error::data(format!(
                "{:?} can't replace {}",
                self.text,
                value.description()
            ))
        })
    }
}

fn empty_like(value: &Value) -> Result<Value> {
    Ok(match value {
        Value::Boolean(_) => Value::Boolean(false),
        Value::Int8(_) => Value::Int8(0),
        Value::Int16(_) => Value::Int16(0),
        Value::Int32(_) => Value::Int32(0),
        Value::Int64(_) => Value::Int64(0),
        Value::Float32(_) => Value::Float32(0.0),
        Value::Float64(_) => Value::Float64(0.0),
        Value::String(_) => Value::String(Text::new()),
        Value::Array(_) => Value::Array(Vec::new()),
        Value::Map(_) => Value::Map(Vec::new()),
        Value::Decimal(_) => Decimal::new(0, 0)?.into(),
        Value::Date(_) => Value::Date(0),
        Value::Time(_) => Value::Time(0),
        Value::Timestamp(_) => Value::Timestamp(0),
        Value::Null | Value::Bytes(_) | Value::Struct(_) => {
            return Err(Error::data(format!("can't mask {}", value.description())));
        }
    })
}
