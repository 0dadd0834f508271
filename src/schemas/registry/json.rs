//! JSON as Jackson writes it, so that records have the same bytes as those of a Java registry.

use std::io;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, Serializer};

use crate::ApiError;

/// Without white space, in the order of the fields.
pub(crate) fn to_bytes<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, ApiError> {
    let mut bytes = Vec::with_capacity(256);
    let mut serializer = Serializer::with_formatter(&mut bytes, Jackson);
    match value.serialize(&mut serializer) {
        Ok(()) => Ok(bytes),
        Err(error) => Err(ApiError::new(500, format!("Can't write JSON: {error}"))),
    }
}

/// Reads an explicit `null` as if the field were absent.
pub(crate) fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Differs from serde's format in control characters, which have upper-case digits.
struct Jackson;

impl Formatter for Jackson {
    fn write_char_escape<W>(&mut self, writer: &mut W, escape: CharEscape) -> io::Result<()>
    where
        W: ?Sized + io::Write,
    {
        match escape {
            CharEscape::AsciiControl(byte) => write!(writer, "\\u{byte:04X}"),
            other => CompactFormatter.write_char_escape(writer, other),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_as_jackson_does() {
        let text = "\"\\/\u{8}\t\n\u{c}\r\u{1f}\u{7f}ö\u{2028}😀";
        let expected = "\"\\\"\\\\/\\b\\t\\n\\f\\r\\u001F\u{7f}ö\u{2028}😀\"";
        assert_eq!(super::to_bytes(text).unwrap(), expected.as_bytes());
    }
}
