//! The converters of raw bytes, numbers and booleans.

use bytes::Bytes;

use crate::fault::Fault;
use klamm_connect::{Data, Error, Result, Schema, Type, Value};

/// Converts values of one primitive type. Numbers are big-endian.
pub struct BinaryConverter {
    schema: Schema,
}

impl BinaryConverter {
    pub fn new(kind: Type) -> BinaryConverter {
        let schema = Schema::of(kind).optional();
        BinaryConverter { schema }
    }

    pub fn encode(&self, value: &Value, out: &mut Vec<u8>) -> Result<bool> {
        match (self.schema.kind(), &*value.rounded()) {
            (_, Value::Null) => return Ok(false),
            (Type::Bytes, Value::Bytes(bytes)) => out.extend_from_slice(bytes),
            (Type::Boolean, Value::Boolean(value)) => out.push(u8::from(*value)),
            (Type::Int16, Value::Int16(number)) => out.extend(number.to_be_bytes()),
            (Type::Int32, Value::Int32(number)) => out.extend(number.to_be_bytes()),
            (Type::Int64, Value::Int64(number)) => out.extend(number.to_be_bytes()),
            (Type::Float32, Value::Float32(number)) => out.extend(number.to_be_bytes()),
            (Type::Float64, Value::Float64(number)) => out.extend(number.to_be_bytes()),
            (kind, other) => {
                let (kind, found) = (kind.name(), other.description());
                let message = format!("this converter takes {kind}, but the value is {found}");
                return Err(Fault::new(message).into());
            }
        }
        Ok(true)
    }

    pub fn decode(&self, bytes: Option<Bytes>) -> Result<Data> {
        let Some(bytes) = bytes else {
            return Ok(Data::new(&self.schema, Value::Null));
        };
        let value: Value = match self.schema.kind() {
            Type::Boolean => match self.exactly(&bytes)? {
                [byte @ (0 | 1)] => (byte == 1).into(),
                _ => return Err(Error::data("a boolean's byte must be 0 or 1")),
            },
            Type::Int16 => i16::from_be_bytes(self.exactly(&bytes)?).into(),
            Type::Int32 => i32::from_be_bytes(self.exactly(&bytes)?).into(),
            Type::Int64 => i64::from_be_bytes(self.exactly(&bytes)?).into(),
            Type::Float32 => f32::from_be_bytes(self.exactly(&bytes)?).into(),
            Type::Float64 => f64::from_be_bytes(self.exactly(&bytes)?).into(),
            _ => bytes.into(),
        };
        Ok(Data::new(&self.schema, value))
    }

    fn exactly<const N: usize>(&self, bytes: &[u8]) -> Result<[u8; N]> {
        let (kind, length) = (self.schema.kind().name(), bytes.len());
        let error = |_| Error::data(format!("{kind} needs a length of {N}, but it is {length}"));
        bytes.try_into().map_err(error)
    }
}
