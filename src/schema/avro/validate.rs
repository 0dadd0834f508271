//! Checks that bytes are a value of a type. It allocates nothing, and its time is linear in the number of bytes.

use super::binary::Reader;
use super::place::Place;
use super::types::{Kind, Primitive, TypeId, Types};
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
    match &types.get(id).kind {
        Kind::Primitive(kind) => primitive(*kind, reader, place)?,
        Kind::Fixed(size) => reader.fixed((*size).into(), place).map(drop)?,
        Kind::Enum(symbols) => reader.symbol(symbols, place).map(drop)?,
        Kind::Union(branches) => skip(types, reader.branch(branches, place)?, reader, place)?,
        Kind::Array(item) => {
            let mut indexes = 0..;
            while let Some(count) = reader.block(place)? {
                for (_, index) in (0..count).zip(&mut indexes) {
                    skip(types, *item, reader, &place.index(index))?;
                }
            }
        }
        Kind::Map(item) => {
            while let Some(count) = reader.block(place)? {
                for _ in 0..count {
                    let key = reader.string(place)?;
                    skip(types, *item, reader, &place.key(key))?;
                }
            }
        }
        Kind::Record(record) => {
            for (name, field) in &record.fields {
                skip(types, field.field_type, reader, &place.key(name))?;
            }
        }
    }
    reader.end_value();
    Ok(())
}

fn primitive(
    kind: Primitive,
    reader: &mut Reader<'_>,
    place: &Place<'_>,
) -> Result<(), SchemaError> {
    match kind {
        Primitive::Null => Ok(()),
        Primitive::Boolean => reader.boolean(place).map(drop),
        Primitive::Int => reader.int(place).map(drop),
        Primitive::Long => reader.long(place).map(drop),
        Primitive::Float => reader.float(place).map(drop),
        Primitive::Double => reader.double(place).map(drop),
        Primitive::Bytes => reader.bytes(place).map(drop),
        Primitive::String => reader.string(place).map(drop),
    }
}
