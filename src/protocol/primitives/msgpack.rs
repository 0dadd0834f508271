//! Decodes what rmp-serde has written, with little machine code.
//!
//! rmp-serde's decoder handles every type of MessagePack again for each struct, variant and field name, which would be two
//! thirds of `klamm-raft`. This module reads the maps, arrays and enums, and leaves only the scalars to rmp-serde.
//! It refuses two forms that rmp-serde reads but never writes: an index instead of a name, and `bin` for a `Vec<u8>`.

use std::io::{BufRead, ErrorKind};

use rmp::Marker;
use rmp_serde::decode::{Error, ReadReader};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess,
    Unexpected, VariantAccess, Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};

/// The deepest nesting that is accepted. Klamm's own types have only a few levels.
const DEPTH_MAX: usize = 32;

/// Reads one value. The reader is a trait object, so that serde's code for a type is compiled only once.
pub fn read<T: DeserializeOwned>(from: &mut dyn BufRead) -> Result<T, Error> {
    T::deserialize(&mut Input::new(from))
}

/// The bytes that aren't decoded yet.
struct Input<'a> {
    scalars: rmp_serde::Deserializer<ReadReader<&'a mut dyn BufRead>>,
    depth: usize,
    /// The latest name of a field or a variant. All names share its memory.
    name: String,
}

impl<'a> Input<'a> {
    fn new(from: &'a mut dyn BufRead) -> Input<'a> {
        let mut scalars = rmp_serde::Deserializer::new(from);
        // It also skips the values of unknown fields, which may be nested.
        scalars.set_max_depth(DEPTH_MAX);
        Input {
            scalars,
            depth: 0,
            name: String::new(),
        }
    }

    /// The type of the next value, which stays unread.
    fn marker(&mut self) -> Result<Marker, Error> {
        let buffered = self.scalars.get_mut().fill_buf();
        match buffered.map_err(Error::InvalidMarkerRead)?.first() {
            Some(byte) => Ok(Marker::from_u8(*byte)),
            None => Err(Error::InvalidMarkerRead(ErrorKind::UnexpectedEof.into())),
        }
    }

    fn is_map(&mut self) -> Result<bool, Error> {
        Ok(matches!(
            self.marker()?,
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32
        ))
    }

    fn begin_map(&mut self) -> Result<Items<'_, 'a>, Error> {
        let count = rmp::decode::read_map_len(self.scalars.get_mut())?;
        self.begin(count)
    }

    fn begin_array(&mut self) -> Result<Items<'_, 'a>, Error> {
        let count = rmp::decode::read_array_len(self.scalars.get_mut())?;
        self.begin(count)
    }

    /// A variant is a map from its name to its content, or only its name.
    fn begin_variant(&mut self) -> Result<Items<'_, 'a>, Error> {
        if !self.is_map()? {
            return self.begin(0);
        }
        match rmp::decode::read_map_len(self.scalars.get_mut())? {
            1 => self.begin(1),
            count => Err(Error::LengthMismatch(count)),
        }
    }

    fn begin(&mut self, count: u32) -> Result<Items<'_, 'a>, Error> {
        if self.depth == DEPTH_MAX {
            return Err(Error::DepthLimitExceeded);
        }
        self.depth += 1;
        Ok(Items {
            input: self,
            count,
            taken: 0,
        })
    }
}

impl<'de> Deserializer<'de> for &mut Input<'_> {
    type Error = Error;

    forward_to_deserialize_any! {
        bool f32 f64 i8 i16 i32 i64 u8 u16 u32 u64 char str string bytes byte_buf unit ignored_any
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scalars.deserialize_any(visitor)
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scalars.deserialize_i128(visitor)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scalars.deserialize_u128(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.scalars.deserialize_unit_struct(name, visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        String::deserialize_in_place(&mut self.scalars, &mut self.name)?;
        visitor.visit_str(&self.name)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.marker()? != Marker::Null {
            return visitor.visit_some(self);
        }
        self.scalars.get_mut().consume(1);
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut entries = self.begin_map()?;
        let value = visitor.visit_map(&mut entries)?;
        entries.finish()?;
        Ok(value)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut elements = self.begin_array()?;
        let value = visitor.visit_seq(&mut elements)?;
        elements.finish()?;
        Ok(value)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.is_map()? {
            true => self.deserialize_map(visitor),
            false => self.deserialize_seq(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let mut content = self.begin_variant()?;
        let value = visitor.visit_enum(&mut content)?;
        content.finish()?;
        Ok(value)
    }
}

/// The elements of an array, the entries of a map, or the content of a variant.
struct Items<'i, 'a> {
    input: &'i mut Input<'a>,
    count: u32,
    taken: u32,
}

impl<'a> Items<'_, 'a> {
    fn variant_content(&mut self) -> Result<&mut Input<'a>, Error> {
        if self.left() == 0 {
            let expected = "a variant with content";
            return Err(de::Error::invalid_type(Unexpected::UnitVariant, &expected));
        }
        self.taken += 1;
        Ok(self.input)
    }

    fn left(&self) -> usize {
        (self.count - self.taken) as usize
    }

    /// Fails if the visitor has left items unread.
    fn finish(&mut self) -> Result<(), Error> {
        self.input.depth -= 1;
        match self.left() {
            0 => Ok(()),
            _ => Err(Error::LengthMismatch(self.taken)),
        }
    }
}

impl<'de> SeqAccess<'de> for Items<'_, '_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        if self.left() == 0 {
            return Ok(None);
        }
        self.taken += 1;
        seed.deserialize(&mut *self.input).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left())
    }
}

impl<'de> MapAccess<'de> for Items<'_, '_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.input)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left())
    }
}

impl<'de> EnumAccess<'de> for &mut Items<'_, '_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.input)?, self))
    }
}

impl<'de> VariantAccess<'de> for &mut Items<'_, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.next_element::<()>().map(drop)
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.variant_content()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.variant_content()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.variant_content()?
            .deserialize_struct("", fields, visitor)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeMap;
    use std::io::BufReader;
    use std::net::IpAddr;

    use bytes::Bytes;
    use serde::Serialize;
    use uuid::Uuid;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Unit,
        Newtype(Option<Box<Shape>>),
        Tuple(i8, f64),
        Struct {
            id: Uuid,
            #[serde(default)]
            added: u16,
        },
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sample {
        shapes: Vec<Shape>,
        by_name: BTreeMap<String, (i64, bool)>,
        bytes: Bytes,
        salt: Vec<u8>,
        address: Option<IpAddr>,
        wide: (i128, u128),
    }

    fn sample() -> Sample {
        let id = Uuid::from_u128(7);
        Sample {
            shapes: vec![
                Shape::Newtype(None),
                Shape::Newtype(Some(Box::new(Shape::Unit))),
                Shape::Tuple(-100, 0.5),
                Shape::Struct { id, added: 300 },
            ],
            by_name: [("ä".into(), (i64::MIN, true))].into(),
            bytes: Bytes::from_static(b"abc"),
            salt: vec![1, 200],
            address: Some([127, 0, 0, 1].into()),
            wide: (i128::MIN, u128::MAX),
        }
    }

    /// Reads one byte at a time, as if each were a chunk of a snapshot.
    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
        read(&mut BufReader::with_capacity(1, bytes))
    }

    #[test]
    fn reads_what_rmp_serde_writes_and_refuses_every_shorter_part() {
        let named = rmp_serde::to_vec_named(&sample()).unwrap();
        for bytes in [named, rmp_serde::to_vec(&sample()).unwrap()] {
            assert_eq!(decode::<Sample>(&bytes).unwrap(), sample());
            for end in 0..bytes.len() {
                assert!(decode::<Sample>(&bytes[..end]).is_err(), "{end}");
            }
        }
    }

    #[test]
    fn changed_bytes_are_refused_or_read_as_by_rmp_serde() {
        let original = rmp_serde::to_vec_named(&sample()).unwrap();
        let mut accepted = 0;
        for position in 0..original.len() {
            for byte in 0..=u8::MAX {
                let mut bytes = original.clone();
                bytes[position] = byte;
                if let Ok(decoded) = decode::<Sample>(&bytes) {
                    let expected: Sample = rmp_serde::from_slice(&bytes).unwrap();
                    // As text, since a NaN doesn't equal itself.
                    assert_eq!(format!("{decoded:?}"), format!("{expected:?}"));
                    accepted += 1;
                }
            }
        }
        assert!(accepted > original.len(), "{accepted}");
    }

    #[test]
    fn unknown_fields_are_skipped() {
        #[derive(Deserialize)]
        struct Earlier {
            salt: Vec<u8>,
        }
        let bytes = rmp_serde::to_vec_named(&sample()).unwrap();
        assert_eq!(decode::<Earlier>(&bytes).unwrap().salt, [1, 200]);
    }

    #[test]
    fn an_empty_map_is_no_variant() {
        assert_eq!(decode::<Shape>(b"\xa4Unit").unwrap(), Shape::Unit);
        assert!(decode::<Shape>(b"\x80\xa4Unit").is_err());
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth| {
            let wrap = |inner, _| Shape::Newtype(Some(Box::new(inner)));
            rmp_serde::to_vec_named(&(1..depth).fold(Shape::Unit, wrap)).unwrap()
        };
        assert!(decode::<Shape>(&nested(DEPTH_MAX)).is_ok());
        let refused = decode::<Shape>(&nested(DEPTH_MAX + 1));
        assert_matches!(refused, Err(Error::DepthLimitExceeded));
    }
}
