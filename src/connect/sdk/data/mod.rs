//! Kafka Connect's data model: values, and the schemas that describe them.
//!
//! Connectors, transforms and converters exchange [`Data`], so each of them works with all the others.

mod decimal;
mod footprint;
mod schema;
mod value;

pub use decimal::Decimal;
pub use schema::{Field, Schema, Type, logical};
pub use value::{Struct, Value};

/// An immutable string. Clones and slices share its buffer.
pub use bytestring::ByteString as Text;

/// A key, a value or a header's value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Data {
    /// `None` for schemaless data, in which objects are maps instead of structs.
    pub schema: Option<Schema>,
    /// The value, which matches the schema.
    pub value: Value,
}

impl Data {
    /// A value with its schema.
    pub fn new(schema: &Schema, value: impl Into<Value>) -> Data {
        Data {
            schema: Some(schema.clone()),
            value: value.into(),
        }
    }

    /// A value without a schema.
    pub fn schemaless(value: impl Into<Value>) -> Data {
        Data {
            schema: None,
            value: value.into(),
        }
    }
}

impl From<Struct> for Data {
    fn from(value: Struct) -> Data {
        Data {
            schema: Some(value.schema().clone()),
            value: Value::Struct(value),
        }
    }
}
