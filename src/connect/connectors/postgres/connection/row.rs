//! [`Row`], and the [`Reader`] of the fields of messages.

use std::str::FromStr;

use bytes::{Buf, Bytes};
use klamm_connect::Text;

use super::SqlError;

/// A row of a result. A column that it doesn't have counts as NULL.
#[derive(Clone, Debug, PartialEq)]
pub struct Row(pub Vec<Option<Text>>);

impl Row {
    pub(super) fn parse_message(body: Bytes) -> Result<Row, SqlError> {
        let mut reader = Reader::new(body);
        let count = reader.u16()?;
        let mut values = Vec::with_capacity(count.into());
        for _ in 0..count {
            values.push(match reader.u32()? {
                u32::MAX => None,
                length => Some(reader.text(length)?),
            });
        }
        Ok(Row(values))
    }

    /// A value, unless it is NULL.
    pub fn get(&self, column: usize) -> Option<&str> {
        self.0.get(column)?.as_deref()
    }

    /// A value, or empty text for NULL.
    pub fn text(&self, column: usize) -> &str {
        self.get(column).unwrap_or_default()
    }

    /// Whether a boolean is true.
    pub fn flag(&self, column: usize) -> bool {
        self.text(column) == "t"
    }

    /// A number, or another value that can be parsed.
    pub fn parse<T: FromStr>(&self, column: usize) -> Result<T, SqlError> {
        let text = self.text(column);
        text.parse()
            .map_err(|_| SqlError::malformed(format_args!("the unexpected value {text:?}")))
    }
}

/// Reads the fields of a message in order. Text and bytes share the message's buffer.
pub struct Reader(Bytes);

#[expect(
    missing_docs,
    reason = "the integers are big-endian, and their names say the rest"
)]
impl Reader {
    pub fn new(body: Bytes) -> Reader {
        Reader(body)
    }

    pub fn u8(&mut self) -> Result<u8, SqlError> {
        self.0.try_get_u8().map_err(|_| truncated())
    }

    pub fn u16(&mut self) -> Result<u16, SqlError> {
        self.0.try_get_u16().map_err(|_| truncated())
    }

    pub fn u32(&mut self) -> Result<u32, SqlError> {
        self.0.try_get_u32().map_err(|_| truncated())
    }

    pub fn u64(&mut self) -> Result<u64, SqlError> {
        self.0.try_get_u64().map_err(|_| truncated())
    }

    /// So many bytes.
    pub fn bytes(&mut self, length: u32) -> Result<Bytes, SqlError> {
        match length as usize <= self.0.len() {
            true => Ok(self.0.split_to(length as usize)),
            false => Err(truncated()),
        }
    }

    /// So many bytes of UTF-8.
    pub fn text(&mut self, length: u32) -> Result<Text, SqlError> {
        Text::try_from(self.bytes(length)?)
            .map_err(|_| SqlError::malformed("text that isn't UTF-8"))
    }

    /// Text that ends with a zero byte. It is copied, since names outlive their messages.
    pub fn string(&mut self) -> Result<String, SqlError> {
        let length = memchr::memchr(0, &self.0).ok_or_else(truncated)?;
        let text = self.text(length as u32)?;
        self.0.advance(1);
        Ok(text.to_string())
    }
}

fn truncated() -> SqlError {
    SqlError::malformed("a truncated message")
}
