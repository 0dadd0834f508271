//! Field encoding for Kafka's flexible message versions (KIP-482): compact lengths, and tagged fields after each
//! struct.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use uuid::Uuid;

use super::fields::Reader;
use klamm_model::TopicId;

pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u32) {
    while value >= 0x80 {
        out.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// Nullable lengths are stored as length + 1; 0 means null.
fn put_length(out: &mut Vec<u8>, length: usize) {
    put_varint(out, length as u32 + 1);
}

pub(crate) fn put_compact(out: &mut Vec<u8>, text: &str) {
    put_compact_bytes(out, text.as_bytes());
}

pub(crate) fn put_compact_nullable(out: &mut Vec<u8>, text: Option<&str>) {
    match text {
        Some(text) => put_compact(out, text),
        None => put_varint(out, 0),
    }
}

pub(crate) fn put_compact_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len());
    out.put_slice(bytes);
}

pub(crate) fn put_array<E>(
    out: &mut Vec<u8>,
    elements: impl ExactSizeIterator<Item = E>,
    mut put: impl FnMut(&mut Vec<u8>, E),
) {
    put_length(out, elements.len());
    elements.for_each(|element| put(out, element));
}

/// Writes tagged fields. Takes their encoded content, in the order of the tags.
pub(crate) fn put_tagged(out: &mut Vec<u8>, fields: &[(u32, Vec<u8>)]) {
    put_varint(out, fields.len() as u32);
    for (tag, bytes) in fields {
        put_varint(out, *tag);
        put_varint(out, bytes.len() as u32);
        out.put_slice(bytes);
    }
}

impl Reader<'_> {
    fn varint(&mut self, field: &str) -> Result<u32, String> {
        let mut value = 0u32;
        for shift in [0, 7, 14, 21, 28] {
            let byte = self.take(1, field)?[0];
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(format!("{field} has a length that isn't one"))
    }

    /// `None` means null.
    fn length(&mut self, field: &str) -> Result<Option<usize>, String> {
        Ok((self.varint(field)? as usize).checked_sub(1))
    }

    pub(crate) fn compact_nullable(&mut self, field: &str) -> Result<Option<Arc<str>>, String> {
        let Some(length) = self.length(field)? else {
            return Ok(None);
        };
        let text = std::str::from_utf8(self.take(length, field)?);
        text.map(|text| Some(text.into()))
            .map_err(|_| format!("{field} isn't UTF-8"))
    }

    pub(crate) fn compact(&mut self, field: &str) -> Result<Arc<str>, String> {
        let text = self.compact_nullable(field)?;
        text.ok_or_else(|| format!("{field} can't be null"))
    }

    pub(crate) fn compact_bytes(&mut self, field: &str) -> Result<Bytes, String> {
        let length = self.length(field)?.unwrap_or_default();
        Ok(Bytes::copy_from_slice(self.take(length, field)?))
    }

    /// Reads an array; null counts as empty. The vector grows with the elements read, not with the length that the
    /// input claims.
    pub(crate) fn array<E>(
        &mut self,
        field: &str,
        mut element: impl FnMut(&mut Self) -> Result<E, String>,
    ) -> Result<Vec<E>, String> {
        let count = self.length(field)?.unwrap_or_default();
        (0..count).map(|_| element(self)).collect()
    }

    /// Calls `read` with the tag and the content of each tagged field that is present.
    pub(crate) fn tagged(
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

    pub(crate) fn topic_id(&mut self, field: &str) -> Result<TopicId, String> {
        let id = Uuid::from_slice(self.take(16, field)?);
        id.map(TopicId).map_err(|e| format!("{field}: {e}"))
    }
}
