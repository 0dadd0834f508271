//! [`Placeholder`]: what Debezium sends for a large value that an update hasn't changed.

use base64::prelude::{Engine, BASE64_STANDARD, BASE64_URL_SAFE};
use klamm_connect::{Error, Value};
use md5::{Digest, Md5};

/// Recognises the forms that it takes in the various types.
pub struct Placeholder {
    bytes: Vec<u8>,
    /// The text itself, its encodings for binary columns, an hstore as JSON, and the UUID that is derived from it.
    texts: [String; 6],
}

impl Placeholder {
    pub fn new(configured: &str) -> Placeholder {
        let decoded = (configured.strip_prefix("hex:")).and_then(|it| hex::decode(it).ok());
        let bytes = decoded.unwrap_or_else(|| configured.into());
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let texts = [
            serde_json::json!({ &text: &text }).to_string(),
            text,
            hex::encode(&bytes),
            BASE64_STANDARD.encode(&bytes),
            BASE64_URL_SAFE.encode(&bytes),
            uuid::Builder::from_md5_bytes(Md5::digest(&bytes).into())
                .into_uuid()
                .to_string(),
        ];
        Placeholder { bytes, texts }
    }

    pub fn is(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => self.texts.iter().any(|it| it == &**text),
            Value::Bytes(bytes) => *bytes == self.bytes,
            Value::Array(items) => match &items[..] {
                [item @ (Value::String(_) | Value::Bytes(_))] => self.is(item),
                _ => {
                    let numbers = self.bytes.iter().map(|&byte| Some((byte as i8).into()));
                    items.iter().map(Value::as_i64).eq(numbers)
                }
            },
            Value::Map(entries) => {
                matches!(&entries[..], [(key, value)] if self.is(key) && self.is(value))
            }
            _ => false,
        }
    }
}

/// The error for a record with a placeholder whose value the table can't supply either.
pub fn unavailable(cause: &str) -> Error {
    Error::data(format!(
        "the record has a placeholder for an unchanged large value, but {cause}; \
         give the source's table REPLICA IDENTITY FULL"
    ))
}
