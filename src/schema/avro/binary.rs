//! Reads the parts of Avro's binary encoding.

#![expect(missing_docs, reason = "the names are those of Avro's specification")]

use super::place::Place;
use super::types::{Enum, TypeId};
use crate::SchemaError;
use klamm_model::plural;
use klamm_wire::varint;

/// How deep values may be nested.
const DEPTH_MAX: usize = 500;

/// The bytes of a record that aren't read yet.
pub struct Reader<'a> {
    rest: &'a [u8],
    depth: usize,
    values_left: usize,
}

impl<'a> Reader<'a> {
    /// The number of values needs a limit, because `null` and empty records take no bytes.
    pub fn new(bytes: &'a [u8], values_max: usize) -> Reader<'a> {
        Reader {
            rest: bytes,
            depth: 0,
            values_left: values_max,
        }
    }

    /// Fails if bytes are left.
    pub fn finish(&self) -> Result<(), SchemaError> {
        match self.rest.len() {
            0 => Ok(()),
            more => {
                Err(Place::ROOT.error(format!("{} after the value", plural(more, "extra byte"))))
            }
        }
    }

    /// Counts a value and its depth.
    pub fn begin_value(&mut self, place: &Place<'_>) -> Result<(), SchemaError> {
        if self.depth == DEPTH_MAX {
            let message = format!("values are nested more than {DEPTH_MAX} levels deep");
            return Err(place.error(message));
        }
        self.values_left = (self.values_left.checked_sub(1))
            .ok_or_else(|| place.error("there are too many zero-length values"))?;
        self.depth += 1;
        Ok(())
    }

    pub fn end_value(&mut self) {
        self.depth -= 1;
    }

    pub fn boolean(&mut self, place: &Place<'_>) -> Result<bool, SchemaError> {
        match self.array(place)? {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(place.error(format!("{other} is not a valid boolean"))),
        }
    }

    pub fn int(&mut self, place: &Place<'_>) -> Result<i32, SchemaError> {
        let number = i32::try_from(self.long(place)?);
        number.map_err(|_| place.error("a number is too large for an int"))
    }

    pub fn long(&mut self, place: &Place<'_>) -> Result<i64, SchemaError> {
        varint::read_wrapping(&mut self.rest).ok_or_else(|| truncated(place))
    }

    pub fn float(&mut self, place: &Place<'_>) -> Result<f32, SchemaError> {
        self.array(place).map(f32::from_le_bytes)
    }

    pub fn double(&mut self, place: &Place<'_>) -> Result<f64, SchemaError> {
        self.array(place).map(f64::from_le_bytes)
    }

    pub fn string(&mut self, place: &Place<'_>) -> Result<&'a str, SchemaError> {
        let bytes = self.bytes(place)?;
        std::str::from_utf8(bytes).map_err(|_| place.error("a string isn't UTF-8"))
    }

    pub fn bytes(&mut self, place: &Place<'_>) -> Result<&'a [u8], SchemaError> {
        let size = self.long(place)?;
        self.fixed(size, place)
    }

    pub fn fixed(&mut self, size: i64, place: &Place<'_>) -> Result<&'a [u8], SchemaError> {
        let size = usize::try_from(size).map_err(|_| place.error("a size is negative"))?;
        self.rest.split_off(..size).ok_or_else(|| truncated(place))
    }

    pub fn symbol<'e>(&mut self, of: &'e Enum, place: &Place<'_>) -> Result<&'e str, SchemaError> {
        let index = self.long(place)?;
        let symbol = usize::try_from(index).ok();
        let symbol = symbol.and_then(|index| of.symbols.get_index(index));
        let missing = || place.error(format!("there is no symbol {index}"));
        symbol.map(String::as_str).ok_or_else(missing)
    }

    /// The type of a union's value.
    pub fn branch(&mut self, of: &[TypeId], place: &Place<'_>) -> Result<TypeId, SchemaError> {
        let index = self.long(place)?;
        let branch = usize::try_from(index).ok().and_then(|index| of.get(index));
        let missing = || place.error(format!("the union has no type {index}"));
        branch.copied().ok_or_else(missing)
    }

    /// The number of items in the next block of an array or a map. `None` after the last block.
    pub fn block(&mut self, place: &Place<'_>) -> Result<Option<u64>, SchemaError> {
        let count = self.long(place)?;
        if count < 0 {
            // The size of the block follows, for readers that skip it.
            self.long(place)?;
        }
        Ok((count != 0).then_some(count.unsigned_abs()))
    }

    fn array<const N: usize>(&mut self, place: &Place<'_>) -> Result<[u8; N], SchemaError> {
        let (first, rest) = (self.rest.split_first_chunk()).ok_or_else(|| truncated(place))?;
        self.rest = rest;
        Ok(*first)
    }
}

fn truncated(place: &Place<'_>) -> SchemaError {
    place.error("the data is truncated")
}
