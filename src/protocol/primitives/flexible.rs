//! Field encoding for Kafka's flexible message versions (KIP-482): compact lengths, and tagged fields after each
//! struct.

use std::sync::Arc;

use bytes::{BufMut, Bytes};

use crate::fields::Reader;
use crate::varint;

/// Writes an unsigned varint.
pub fn put_varint(out: &mut Vec<u8>, value: u32) {
    varint::write_unsigned(value.into(), |byte| out.push(byte));
}

/// Nullable lengths are stored as length + 1; 0 means null.
fn put_length(out: &mut Vec<u8>, length: usize) {
    put_varint(out, length as u32 + 1);
}

/// Writes a string.
pub fn put_compact(out: &mut Vec<u8>, text: &str) {
    put_compact_bytes(out, text.as_bytes());
}

/// Writes a string, or null.
pub fn put_compact_nullable(out: &mut Vec<u8>, text: Option<&str>) {
    match text {
        Some(text) => put_compact(out, text),
        None => put_varint(out, 0),
    }
}

/// Writes bytes with their length.
pub fn put_compact_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len());
    out.put_slice(bytes);
}

/// Writes an array; `put` writes one element.
pub fn put_array<E>(
    out: &mut Vec<u8>,
    elements: impl ExactSizeIterator<Item = E>,
    mut put: impl FnMut(&mut Vec<u8>, E),
) {
    put_length(out, elements.len());
    elements.for_each(|element| put(out, element));
}

/// Writes tagged fields. Takes their encoded content, in the order of the tags.
pub fn put_tagged(out: &mut Vec<u8>, fields: &[(u32, Vec<u8>)]) {
    put_varint(out, fields.len() as u32);
    for (tag, bytes) in fields {
        put_varint(out, *tag);
        put_varint(out, bytes.len() as u32);
        out.put_slice(bytes);
    }
}

impl Reader<'_> {
    fn varint(&mut self, field: &str) -> Result<u32, String> {
        varint::read_u32(&mut self.0).map_err(|error| format!("{field}: {error}"))
    }

    /// `None` means null.
    fn length(&mut self, field: &str) -> Result<Option<usize>, String> {
        Ok((self.varint(field)? as usize).checked_sub(1))
    }

    /// Reads a string, or null.
    pub fn compact_nullable(&mut self, field: &str) -> Result<Option<Arc<str>>, String> {
        let text = self.length(field)?.map(|it| self.take_str(it, field));
        Ok(text.transpose()?.map(Arc::from))
    }

    /// Reads a string that can't be null.
    pub fn compact(&mut self, field: &str) -> Result<Arc<str>, String> {
        let text = self.compact_nullable(field)?;
        text.ok_or_else(|| format!("{field} can't be null"))
    }

    /// Reads bytes; null counts as empty.
    pub fn compact_bytes(&mut self, field: &str) -> Result<Bytes, String> {
        let length = self.length(field)?.unwrap_or_default();
        Ok(Bytes::copy_from_slice(self.take(length, field)?))
    }

    /// Reads an array; null counts as empty. The vector grows with the elements read, not with the length that the
    /// input claims.
    pub fn array<E>(
        &mut self,
        field: &str,
        mut element: impl FnMut(&mut Self) -> Result<E, String>,
    ) -> Result<Vec<E>, String> {
        let count = self.length(field)?.unwrap_or_default();
        (0..count).map(|_| element(self)).collect()
    }

    /// Calls `read` with the tag and the content of each tagged field that is present.
    pub fn tagged(
        &mut self,
        mut read: impl FnMut(u32, &mut Reader<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        for _ in 0..self.varint("the tagged fields")? {
            let tag = self.varint("a tag")?;
            let size = self.varint("a tagged field")? as usize;
            read(tag, &mut Reader(self.take(size, "a tagged field")?))?;
        }
        Ok(())
    }
}
