//! The one reader of Avro's binary encoding. Its users turn its tokens into JSON, connectors' values or SQL's rows.

#![expect(missing_docs, reason = "the names are those of Avro's specification")]

use super::place::Place;
use super::types::{Enum, Kind, Primitive, Record, Type, TypeId};
use crate::SchemaError;
use klamm_model::plural;
use klamm_value::Scalar;
use klamm_wire::varint;

/// How deep values may be nested.
const DEPTH_MAX: usize = 500;

/// A whole value, or the beginning of one whose parts follow.
pub enum Token<'data, 'schema> {
    Scalar(Scalar<'data>),
    Symbol(&'schema str),
    /// Items of this type follow. See [`Reader::next_item`].
    Array(TypeId),
    /// Likewise, but each item comes after its key, which is a string.
    Map(TypeId),
    /// A value of the first type follows, which is one of the others.
    Union(TypeId, &'schema [TypeId]),
    Record(&'schema Record),
}

/// The position in an array or a map, whose items come in blocks.
#[derive(Default)]
pub struct Items {
    pub count: usize,
    left_in_block: u64,
}

/// The bytes of a record that aren't read yet.
#[derive(Clone)]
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
        self.spend(1, place)?;
        self.depth += 1;
        Ok(())
    }

    pub fn end_value(&mut self) {
        self.depth -= 1;
    }

    #[inline]
    pub fn token<'s>(
        &mut self,
        of: &'s Type,
        place: &Place<'_>,
    ) -> Result<Token<'a, 's>, SchemaError> {
        Ok(match &of.kind {
            Kind::Primitive(kind) => Token::Scalar(self.scalar(*kind, place)?),
            Kind::Fixed(size) => Token::Scalar(Scalar::Bytes(self.fixed((*size).into(), place)?)),
            Kind::Enum(symbols) => Token::Symbol(self.symbol(symbols, place)?),
            Kind::Array(item) => Token::Array(*item),
            Kind::Map(item) => Token::Map(*item),
            Kind::Union(branches) => Token::Union(self.branch(branches, place)?, branches),
            Kind::Record(record) => Token::Record(record),
        })
    }

    #[inline]
    fn scalar(&mut self, kind: Primitive, place: &Place<'_>) -> Result<Scalar<'a>, SchemaError> {
        Ok(match kind {
            Primitive::Null => Scalar::Null,
            Primitive::Boolean => Scalar::Boolean(self.boolean(place)?),
            Primitive::Int => Scalar::Integer(self.int(place)?.into()),
            Primitive::Long => Scalar::Integer(self.long(place)?),
            Primitive::Float => Scalar::Float(self.float(place)?),
            Primitive::Double => Scalar::Double(self.double(place)?),
            Primitive::Bytes => Scalar::Bytes(self.bytes(place)?),
            Primitive::String => Scalar::String(self.string(place)?),
        })
    }

    /// A reader of a field's default. Its bytes count as values here, since each item of an array may repeat it.
    pub fn of_default<'d>(
        &mut self,
        encoded: &'d [u8],
        place: &Place<'_>,
    ) -> Result<Reader<'d>, SchemaError> {
        self.spend(encoded.len(), place)?;
        Ok(Reader {
            rest: encoded,
            depth: self.depth,
            values_left: self.values_left,
        })
    }

    fn spend(&mut self, values: usize, place: &Place<'_>) -> Result<(), SchemaError> {
        self.values_left = (self.values_left.checked_sub(values))
            .ok_or_else(|| place.error("there are too many zero-length values"))?;
        Ok(())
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

    fn fixed(&mut self, size: i64, place: &Place<'_>) -> Result<&'a [u8], SchemaError> {
        let size = usize::try_from(size).map_err(|_| place.error("a size is negative"))?;
        self.rest.split_off(..size).ok_or_else(|| truncated(place))
    }

    fn symbol<'e>(&mut self, of: &'e Enum, place: &Place<'_>) -> Result<&'e str, SchemaError> {
        let index = self.long(place)?;
        let symbol = usize::try_from(index).ok();
        let symbol = symbol.and_then(|index| of.symbols.get_index(index));
        let missing = || place.error(format!("there is no symbol {index}"));
        let symbol = symbol.ok_or_else(missing)?;
        Ok(of.replaced.get(symbol).unwrap_or(symbol))
    }

    /// The type of a union's value.
    fn branch(&mut self, of: &[TypeId], place: &Place<'_>) -> Result<TypeId, SchemaError> {
        let index = self.long(place)?;
        let branch = usize::try_from(index).ok().and_then(|index| of.get(index));
        let missing = || place.error(format!("the union has no type {index}"));
        branch.copied().ok_or_else(missing)
    }

    /// The index of the item that follows. `None` after the last.
    pub fn next_item(
        &mut self,
        items: &mut Items,
        place: &Place<'_>,
    ) -> Result<Option<usize>, SchemaError> {
        if items.left_in_block == 0 {
            items.left_in_block = match self.long(place)? {
                0 => return Ok(None),
                // The size of the block follows, for readers that skip it.
                count @ ..0 => self.long(place).map(|_| count.unsigned_abs())?,
                count => count.unsigned_abs(),
            };
        }
        items.left_in_block -= 1;
        items.count += 1;
        Ok(Some(items.count - 1))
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
