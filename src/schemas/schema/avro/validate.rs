//! Checks that bytes are a value of a type. It allocates nothing, and its time is linear in the number of bytes.

use super::binary::{Items, Reader, Token};
use super::place::Place;
use super::types::{Origin, TypeId, Types};
use crate::SchemaError;

/// A record may have this many values, and [`VALUES_PER_BYTE_MAX`] more for each byte.
const VALUES_MAX: usize = 1000;
const VALUES_PER_BYTE_MAX: usize = 16;

pub fn validate(types: &Types, root: TypeId, bytes: &[u8]) -> Result<(), SchemaError> {
    let mut reader = Reader::new(bytes, VALUES_MAX + VALUES_PER_BYTE_MAX * bytes.len());
    skip(types, root, &mut reader, &Place::ROOT)?;
    reader.finish()
}

/// Checks the next value, and passes over it.
pub fn skip(
    types: &Types,
    id: TypeId,
    reader: &mut Reader<'_>,
    place: &Place<'_>,
) -> Result<(), SchemaError> {
    reader.begin_value(place)?;
    let mut items = Items::default();
    match reader.token(types.get(id), place)? {
        Token::Scalar(_) | Token::Symbol(_) => {}
        Token::Union(branch, _) => skip(types, branch, reader, place)?,
        Token::Array(item) => {
            while let Some(index) = reader.next_item(&mut items, place)? {
                skip(types, item, reader, &place.index(index))?;
            }
        }
        Token::Map(item) => {
            while reader.next_item(&mut items, place)?.is_some() {
                let key = reader.string(place)?;
                skip(types, item, reader, &place.key(key))?;
            }
        }
        Token::Record(record) => {
            for (name, field) in &record.fields {
                if !matches!(field.origin, Origin::Default(_)) {
                    skip(types, field.field_type, reader, &place.key(name))?;
                }
            }
        }
    }
    reader.end_value();
    Ok(())
}
