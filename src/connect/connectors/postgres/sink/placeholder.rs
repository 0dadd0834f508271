//! [`Placeholder`]: what Debezium sends for a large value that an update hasn't changed.

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE, Engine};
use klamm_connect::{Error, Value};

use super::types::Meaning;
use crate::postgres::markers::placeholder_uuid;

/// Recognises the forms that it takes in the various types.
pub struct Placeholder {
    bytes: Vec<u8>,
    /// The text itself, its encodings for binary columns, an hstore as JSON, and the UUID that is derived from it.
    texts: [String; 6],
}

impl Placeholder {
    pub fn new(bytes: Vec<u8>) -> Placeholder {
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let texts = [
            serde_json::json!({ &text: &text }).to_string(),
            text,
            hex::encode(&bytes),
            BASE64_STANDARD.encode(&bytes),
            BASE64_URL_SAFE.encode(&bytes),
            placeholder_uuid(&bytes),
        ];
        Placeholder { bytes, texts }
    }

    /// Debezium has only some of these forms, and Klamm's source has all.
    pub fn is(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => self.texts.iter().any(|it| it == &**text),
            Value::Bytes(bytes) => *bytes == self.bytes,
            Value::Decimal(number) => {
                let is_as_long = number.unscaled().bits().div_ceil(8) == self.bytes.len() as u64;
                is_as_long && number.to_bytes() == self.bytes
            }
            // A decimal of any scale, or a shape
            Value::Struct(fields) => {
                let is_logical = Meaning::of(fields.schema()) != Meaning::Plain;
                is_logical && fields.values().iter().any(|it| self.is(it))
            }
            Value::Array(items) => match &items[..] {
                [item] if self.is(item) => true,
                _ => {
                    let mut pairs = items.iter().zip(&self.bytes);
                    items.len() == self.bytes.len() && pairs.all(|(it, byte)| is_byte(it, *byte))
                }
            },
            Value::Map(entries) => {
                matches!(&entries[..], [(key, value)] if self.is(key) && self.is(value))
            }
            _ => false,
        }
    }
}

/// An array of numbers has one for each byte of the placeholder.
fn is_byte(value: &Value, byte: u8) -> bool {
    let signed = byte as i8;
    match *value {
        Value::Float32(number) => number == f32::from(signed),
        Value::Float64(number) => number == f64::from(signed),
        Value::Date(days) => days == i32::from(signed),
        Value::Time(ms) => ms == i32::from(byte),
        Value::Timestamp(ms) => ms == i64::from(signed),
        _ => value.as_i64() == Some(signed.into()),
    }
}

/// The error for a record with a placeholder whose value the table can't supply either.
pub fn unavailable(cause: &str) -> Error {
    Error::data(format!(
        "the record has a placeholder for an unchanged large value, but {cause}; \
         give the source's table REPLICA IDENTITY FULL"
    ))
}
