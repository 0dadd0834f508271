//! Fields with fixed-size lengths, in Kafka's message format, for coordinators' records and the consumer protocol.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};

/// Writes a string. Its length always fits: names arrive with a 16-bit length.
pub fn put_string(out: &mut Vec<u8>, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

/// Writes a string, or null.
pub fn put_nullable(out: &mut Vec<u8>, text: Option<&str>) {
    match text {
        Some(text) => put_string(out, text),
        None => out.put_i16(-1),
    }
}

/// Writes bytes with their length.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_i32(bytes.len() as i32);
    out.put_slice(bytes);
}

/// Reads fields from the front of the bytes. Each method takes the field's name for its errors.
pub struct Reader<'a>(pub &'a [u8]);

macro_rules! numbers {
    ($($number:ident $get:ident)*) => {$(
        /// Reads a big-endian number.
        pub fn $number(&mut self, field: &str) -> Result<$number, String> {
            self.0.$get().map_err(|_| format!("{field} is truncated"))
        }
    )*};
}

impl<'a> Reader<'a> {
    numbers! { i8 try_get_i8 i16 try_get_i16 i32 try_get_i32 i64 try_get_i64 u128 try_get_u128 }

    pub(crate) fn take(&mut self, length: usize, field: &str) -> Result<&'a [u8], String> {
        let taken = self.0.split_off(..length);
        taken.ok_or_else(|| format!("{field} is truncated"))
    }

    pub(crate) fn take_str(&mut self, length: usize, field: &str) -> Result<&'a str, String> {
        let text = std::str::from_utf8(self.take(length, field)?);
        text.map_err(|_| format!("{field} isn't UTF-8"))
    }

    pub(crate) fn nullable_str(&mut self, field: &str) -> Result<Option<&'a str>, String> {
        let length = usize::try_from(self.i16(field)?).ok();
        length.map(|it| self.take_str(it, field)).transpose()
    }

    /// Reads a string, or null.
    pub fn nullable(&mut self, field: &str) -> Result<Option<Arc<str>>, String> {
        Ok(self.nullable_str(field)?.map(Arc::from))
    }

    /// Reads a string that can't be null.
    pub fn string(&mut self, field: &str) -> Result<Arc<str>, String> {
        let text = self.nullable(field)?;
        text.ok_or_else(|| format!("{field} can't be null"))
    }

    /// Reads bytes that can't be null.
    pub fn bytes(&mut self, field: &str) -> Result<Bytes, String> {
        let length = self.i32(field)?;
        let length = usize::try_from(length).map_err(|_| format!("{field} can't be null"))?;
        Ok(Bytes::copy_from_slice(self.take(length, field)?))
    }
}
