//! [`Value`] and [`Struct`].

use std::borrow::Cow;

use bytes::Bytes;

use super::{Decimal, Field, Schema, Text};

/// A value of one of Kafka Connect's types.
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(missing_docs, reason = "the names of the primitive types say it all")]
pub enum Value {
    #[default]
    Null,
    Boolean(bool),
    Int8(i8),
    Int16(i16),
    Int32(i32),
    Int64(i64),
    Float32(f32),
    Float64(f64),
    String(Text),
    Bytes(Bytes),
    Array(Vec<Value>),
    /// Keys and their values. The keys are distinct.
    Map(Vec<(Value, Value)>),
    Struct(Struct),
    Decimal(Box<Decimal>),
    /// Days since 1970-01-01.
    Date(i32),
    /// Milliseconds since midnight.
    Time(i32),
    /// Milliseconds since 1970-01-01 00:00 UTC.
    Timestamp(i64),
}

impl Value {
    /// Whether it is [`Value::Null`].
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// The text of a string.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    /// An integer of any size.
    pub fn as_i64(&self) -> Option<i64> {
        match *self {
            Value::Int8(number) => Some(number.into()),
            Value::Int16(number) => Some(number.into()),
            Value::Int32(number) => Some(number.into()),
            Value::Int64(number) => Some(number),
            _ => None,
        }
    }

    /// What Java has in place of this value without a schema: a float64 for a decimal that isn't an integer.
    pub fn rounded(&self) -> Cow<'_, Value> {
        match self {
            Value::Decimal(number) if number.scale() != 0 => {
                let text = format!("{}e{}", number.unscaled(), -number.scale());
                text.parse().map_or(Cow::Borrowed(self), |number| {
                    Cow::Owned(Value::Float64(number))
                })
            }
            _ => Cow::Borrowed(self),
        }
    }

    /// A struct's field or a map's entry with this name.
    pub fn get(&self, name: &str) -> Option<&Value> {
        match self {
            Value::Struct(fields) => fields.get(name),
            Value::Map(entries) => (entries.iter())
                .find(|(key, _)| key.as_str() == Some(name))
                .map(|(_, value)| value),
            _ => None,
        }
    }

    /// What kind of value it is, for messages: "a string", "an int32".
    pub fn description(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Boolean(_) => "a boolean",
            Value::Int8(_) => "an int8",
            Value::Int16(_) => "an int16",
            Value::Int32(_) => "an int32",
            Value::Int64(_) => "an int64",
            Value::Float32(_) => "a float32",
            Value::Float64(_) => "a float64",
            Value::String(_) => "a string",
            Value::Bytes(_) => "bytes",
            Value::Array(_) => "an array",
            Value::Map(_) => "a map",
            Value::Struct(_) => "a struct",
            Value::Decimal(_) => "a decimal",
            Value::Date(_) => "a date",
            Value::Time(_) => "a time",
            Value::Timestamp(_) => "a timestamp",
        }
    }
}

macro_rules! values_from {
    ($($source:ty => $variant:ident),* $(,)?) => {$(
        impl From<$source> for Value {
            fn from(value: $source) -> Value {
                Value::$variant(value.into())
            }
        }
    )*};
}

values_from! {
    bool => Boolean,
    i8 => Int8,
    i16 => Int16,
    i32 => Int32,
    i64 => Int64,
    f32 => Float32,
    f64 => Float64,
    Text => String,
    String => String,
    &str => String,
    Bytes => Bytes,
    Vec<Value> => Array,
    Struct => Struct,
    Decimal => Decimal,
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}

/// One value for each field of a schema.
#[derive(Clone, Debug, PartialEq)]
pub struct Struct {
    schema: Schema,
    values: Vec<Value>,
}

impl Struct {
    /// The values are in the order of the fields.
    ///
    /// # Panics
    ///
    /// If the schema has another number of fields.
    pub fn new(schema: &Schema, values: Vec<Value>) -> Struct {
        assert_eq!(
            schema.fields().len(),
            values.len(),
            "one value for each field"
        );
        Struct {
            schema: schema.clone(),
            values,
        }
    }

    /// The schema.
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// A field's value. Null isn't replaced by the field's default.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.schema
            .field_index(name)
            .map(|index| &self.values[index])
    }

    /// The fields with their values.
    pub fn fields(&self) -> impl ExactSizeIterator<Item = (&Field, &Value)> {
        self.schema.fields().iter().zip(&self.values)
    }

    /// The values, in the order of the fields.
    pub fn values(&self) -> &[Value] {
        &self.values
    }

    /// The values, to change them in place.
    pub fn values_mut(&mut self) -> &mut [Value] {
        &mut self.values
    }

    /// The values, in the order of the fields.
    pub fn into_values(self) -> Vec<Value> {
        self.values
    }
}
