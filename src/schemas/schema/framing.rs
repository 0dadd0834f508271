//! How a record names the schemas of its key and value: Confluent's wire format.
//!
//! Serialisers begin a key or value with a zero byte and the schema's id, in 4 bytes. Newer ones can write a 1 and the
//! schema's GUID instead, and can put either prefix into a header. The path of a Protobuf message follows the prefix, in
//! the same place.

use std::borrow::Cow;
use std::fmt;

use uuid::Uuid;

const MAGIC_OF_ID: u8 = 0;
const MAGIC_OF_GUID: u8 = 1;

/// The parts of a record that can have a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordPart {
    /// Its default subject is `TOPIC-key`.
    Key,
    /// Its default subject is `TOPIC-value`.
    Value,
}

/// Identifies a registered schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaIdentifier {
    /// Unique in one context of one registry.
    Id(u32),
    /// The same in all registries.
    Guid(Uuid),
}

/// A key or value that names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    /// The schema with which it was written.
    pub schema: SchemaIdentifier,
    rest_of_header: &'a [u8],
    rest: &'a [u8],
}

impl RecordPart {
    /// Reads this part of a record with these headers. `None` if it names no schema.
    #[inline]
    pub fn unframe<'a>(
        self,
        bytes: &'a [u8],
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Option<Framed<'a>> {
        let name: &[u8] = match self {
            RecordPart::Key => b"__key_schema_id",
            RecordPart::Value => b"__value_schema_id",
        };
        // As in Confluent's deserialisers, the last header counts.
        let header = headers.filter(|(key, _)| *key == name).last();
        let header = header.and_then(|(_, value)| value);
        let (schema, after) = SchemaIdentifier::split(header.unwrap_or(bytes))?;
        let (rest_of_header, rest) = match header {
            Some(_) => (after, bytes),
            None => (&[][..], after),
        };
        Some(Framed {
            schema,
            rest_of_header,
            rest,
        })
    }
}

impl SchemaIdentifier {
    /// The key or value for data of this schema.
    pub fn frame(self, data: &[u8]) -> Vec<u8> {
        match self {
            SchemaIdentifier::Id(id) => [&[MAGIC_OF_ID], &id.to_be_bytes()[..], data].concat(),
            SchemaIdentifier::Guid(guid) => [&[MAGIC_OF_GUID], &guid.as_bytes()[..], data].concat(),
        }
    }

    #[inline]
    fn split(bytes: &[u8]) -> Option<(SchemaIdentifier, &[u8])> {
        match bytes {
            [MAGIC_OF_ID, rest @ ..] => {
                let (id, rest) = rest.split_first_chunk()?;
                Some((SchemaIdentifier::Id(u32::from_be_bytes(*id)), rest))
            }
            [MAGIC_OF_GUID, rest @ ..] => {
                let (guid, rest) = rest.split_first_chunk()?;
                Some((SchemaIdentifier::Guid(Uuid::from_bytes(*guid)), rest))
            }
            _ => None,
        }
    }
}

impl<'a> Framed<'a> {
    /// Everything after the prefix, as [`Schema::decode`](crate::Schema::decode) takes it.
    pub fn data(&self) -> Cow<'a, [u8]> {
        match self.rest_of_header {
            [] => self.rest.into(),
            message_path => [message_path, self.rest].concat().into(),
        }
    }
}

impl fmt::Display for RecordPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RecordPart::Key => "key",
            RecordPart::Value => "value",
        })
    }
}

impl fmt::Display for SchemaIdentifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaIdentifier::Id(id) => id.fmt(f),
            SchemaIdentifier::Guid(guid) => guid.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unframe(bytes: &[u8], headers: &[(&str, &[u8])]) -> Option<(SchemaIdentifier, Vec<u8>)> {
        let headers = (headers.iter()).map(|(name, value)| (name.as_bytes(), Some(*value)));
        let framed = RecordPart::Value.unframe(bytes, headers)?;
        Some((framed.schema, framed.data().into_owned()))
    }

    #[test]
    fn the_prefix_names_the_schema() {
        let expected = (SchemaIdentifier::Id(258), vec![9]);
        assert_eq!(unframe(&[0, 0, 0, 1, 2, 9], &[]), Some(expected));
        for bytes in [&[][..], &[0, 0, 0, 1], &[1, 0, 0, 0, 1], b"plain text"] {
            assert_eq!(unframe(bytes, &[]), None);
        }
    }

    #[test]
    fn the_last_header_names_the_schema_and_the_protobuf_message() {
        let guid = SchemaIdentifier::Guid(Uuid::from_u128(7));
        let other = SchemaIdentifier::Id(1).frame(&[]);
        let headers = [
            ("__value_schema_id", &other[..]),
            ("__value_schema_id", &guid.frame(&[2, 2])),
            ("__key_schema_id", &other),
        ];
        assert_eq!(unframe(&[9], &headers), Some((guid, vec![2, 2, 9])));
    }
}
