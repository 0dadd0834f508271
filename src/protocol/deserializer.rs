//! Decodes the body of a MessagePack message, and names the field in an error.
//!
//! Structs and lists are arrays, which this module reads. rmp-serde decodes the values in them. Its own code for arrays
//! knows no field names, and handles every type of MessagePack again for each of the several hundred structs, which
//! would be a third of the binary.

use std::fmt;

use rmp::Marker;
use rmp_serde::decode::{Error, ReadRefReader};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, Expected, SeqAccess, Visitor,
};
use serde::forward_to_deserialize_any;

use super::kafka::DecodeError;
use super::scan::{ScanError, read_value};

/// Each byte as an integer of MessagePack, since a `bin` can stand for a list of small integers.
static INTEGERS: [[u8; 2]; 256] = {
    let mut integers = [[Marker::U8.to_u8(), 0]; 256];
    let mut byte = 0;
    while byte < integers.len() {
        integers[byte][1] = byte as u8;
        byte += 1;
    }
    integers
};

/// Decodes a body that has passed [`scan`](super::scan::scan), which limits its depth and its lengths.
pub(super) fn decode_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    T::deserialize(&mut Input { rest: body }).map_err(|error| error.to_string())
}

impl de::Error for DecodeError {
    fn custom<T: fmt::Display>(reason: T) -> DecodeError {
        DecodeError::new(reason)
    }
}

/// The bytes that aren't decoded yet.
struct Input<'de> {
    rest: &'de [u8],
}

type Scalar<'de> = rmp_serde::Deserializer<ReadRefReader<'de, [u8]>>;

impl<'de> Input<'de> {
    #[inline]
    fn marker(&self) -> Option<Marker> {
        self.rest.first().copied().map(Marker::from_u8)
    }

    #[inline]
    fn is_array(&self) -> bool {
        matches!(
            self.marker(),
            Some(Marker::FixArray(_) | Marker::Array16 | Marker::Array32)
        )
    }

    #[inline]
    fn take(&mut self, bytes: usize) -> Result<&'de [u8], DecodeError> {
        (self.rest.split_off(..bytes)).ok_or_else(|| DecodeError::new(ScanError::Cut))
    }

    /// Takes the next value. Of an array it only takes the length.
    #[inline]
    fn scalar(&mut self) -> Result<Scalar<'de>, DecodeError> {
        let value = read_value(self.rest, 0).map_err(DecodeError::new)?;
        self.take(value.from + value.skip)
            .map(Scalar::from_read_ref)
    }

    /// Begins a struct with these fields, or a list if there are none.
    fn elements<'a>(
        &'a mut self,
        fields: &'static [&'static str],
        expected: &dyn Expected,
    ) -> Result<Elements<'a, 'de>, DecodeError> {
        let value = read_value(self.rest, 0).map_err(DecodeError::new)?;
        if !self.is_array() && !value.is_bin {
            let Err(error) = self.scalar()?.deserialize_any(WrongType(expected));
            return Err(DecodeError::new(error));
        }
        let bin = &self.take(value.from + value.skip)?[value.from..];
        Ok(Elements {
            input: self,
            bin,
            integer: Input { rest: &[] },
            fields,
            count: value.elements.max(bin.len()),
            taken: 0,
        })
    }
}

macro_rules! forward_to_rmp_serde {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            // Most numbers have one byte.
            if let [number @ 0..=0x7f, rest @ ..] = self.rest {
                self.rest = rest;
                return visitor.visit_u8(*number);
            }
            self.scalar()?.$method(visitor).map_err(DecodeError::new)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Input<'de> {
    type Error = DecodeError;

    forward_to_rmp_serde! {
        deserialize_bool deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit tuple_struct map identifier ignored_any
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.is_array() {
            true => self.deserialize_seq(visitor),
            false => self
                .scalar()?
                .deserialize_any(visitor)
                .map_err(DecodeError::new),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.marker() != Some(Marker::Null) {
            return visitor.visit_some(self);
        }
        self.take(1)?;
        visitor.visit_none()
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let mut elements = self.elements(fields, &visitor)?;
        let value = visitor.visit_seq(&mut elements)?;
        elements.finish()?;
        Ok(value)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.deserialize_struct("", &[], visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let value = self.scalar()?.deserialize_unit_struct(name, visitor);
        value.map_err(DecodeError::new)
    }

    /// Only for variants without fields. The others would be maps.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let value = self.scalar()?.deserialize_enum(name, variants, visitor);
        value.map_err(DecodeError::new)
    }
}

/// The fields of a struct, or the elements of a list.
struct Elements<'a, 'de> {
    input: &'a mut Input<'de>,
    /// The elements, if they came as a `bin`.
    bin: &'de [u8],
    /// The current one of those.
    integer: Input<'de>,
    fields: &'static [&'static str],
    count: usize,
    taken: usize,
}

impl<'de> Elements<'_, 'de> {
    #[inline]
    fn next_input(&mut self) -> Option<&mut Input<'de>> {
        if self.taken == self.count {
            return None;
        }
        self.taken += 1;
        let Some(byte) = self.bin.split_off_first() else {
            return Some(self.input);
        };
        self.integer.rest = &INTEGERS[usize::from(*byte)];
        Some(&mut self.integer)
    }

    /// Adds the current element to the error's path.
    #[cold]
    fn locate(&self, error: DecodeError) -> DecodeError {
        match self.fields.get(self.taken - 1) {
            Some(field) => error.inside(field),
            None => error.at(self.taken - 1),
        }
    }

    /// Fails if there are more elements than fields.
    fn finish(&self) -> Result<(), DecodeError> {
        match self.taken == self.count {
            true => Ok(()),
            false => Err(DecodeError::new(Error::LengthMismatch(self.taken as u32))),
        }
    }
}

impl<'de> SeqAccess<'de> for Elements<'_, 'de> {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, DecodeError> {
        let Some(input) = self.next_input() else {
            return Ok(None);
        };
        match seed.deserialize(input) {
            Ok(element) => Ok(Some(element)),
            Err(error) => Err(self.locate(error)),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.count - self.taken)
    }
}

/// Refuses any value, with a message that names it and what was expected.
struct WrongType<'a>(&'a dyn Expected);

impl Visitor<'_> for WrongType<'_> {
    type Value = std::convert::Infallible;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::scan::{Payload, scan};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sample {
        name: Option<String>,
        small_numbers: Vec<i8>,
        pairs: Vec<(i64, bool)>,
        bytes: Bytes,
        #[serde(default)]
        optional: u16,
    }

    #[track_caller]
    fn is_decoded_as_by_rmp_serde(body: &[u8]) -> bool {
        let ours = decode_body::<Sample>(body).ok();
        assert_eq!(ours, rmp_serde::from_slice(body).ok(), "{body:x?}");
        ours.is_some()
    }

    #[test]
    fn any_change_of_a_byte_has_the_same_effect_as_in_rmp_serde() {
        let usual = b"\x95\xa1a\x92\x01\x02\x91\x92\xcd\x01\x00\xc3\xc4\x01b\x07";
        let with_bin_and_list_swapped = b"\x94\xc0\xc4\x02\x01\x02\x90\x91\x62";
        let with_a_field_too_many = b"\x96\xc0\x90\x90\x90\x07\x08";
        assert!(!is_decoded_as_by_rmp_serde(with_a_field_too_many));
        for body in [&usual[..], with_bin_and_list_swapped] {
            assert!(is_decoded_as_by_rmp_serde(body));
            for (at, byte) in (0..body.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
                let mut changed = body.to_vec();
                changed[at] = byte;
                if scan(&changed, 100, Payload::Bytes).is_ok() {
                    is_decoded_as_by_rmp_serde(&changed);
                }
            }
        }
    }
}
