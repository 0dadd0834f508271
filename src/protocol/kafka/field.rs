//! The encodings of all types of fields.

use std::mem::size_of;

use bytes::Bytes;
use uuid::Uuid;

use super::{DecodeError, Decoder, Encoder};
use crate::{Opaque, Records};
use klamm_model::{BrokerId, DirectoryId, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicId};

/// A type that can be a field of a message.
pub trait Field: Sized {
    /// Writes the value in the encoder's version.
    fn encode(&self, out: &mut Encoder);
    /// Reads a value in the decoder's version.
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError>;
    /// The field `throttle_time_ms`, if this is a struct that has it.
    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
}

/// A type that has an encoding for null. The provided one is for structs.
pub trait NullableField: Field {
    /// Writes the value, or null for `None`.
    fn encode_nullable(this: Option<&Self>, out: &mut Encoder) {
        encode_nullable_struct(this, out);
    }

    /// Reads a value; `None` for null.
    fn decode_nullable(input: &mut Decoder<'_>) -> Result<Option<Self>, DecodeError> {
        decode_nullable_struct(input)
    }
}

/// Encodes a struct that may be null, after a byte that tells whether it is.
pub fn encode_nullable_struct<T: Field>(value: Option<&T>, out: &mut Encoder) {
    match value {
        None => (-1i8).encode(out),
        Some(value) => {
            1i8.encode(out);
            value.encode(out);
        }
    }
}

/// The counterpart of [`encode_nullable_struct`].
pub fn decode_nullable_struct<T: Field>(input: &mut Decoder<'_>) -> Result<Option<T>, DecodeError> {
    match i8::decode(input)? {
        ..0 => Ok(None),
        _ => T::decode(input).map(Some),
    }
}

/// Conversions for a struct whose versions differ by more than their sets of fields. In memory it always
/// has the form of the latest version.
pub trait Adapt {
    /// Converts from the fields of `version` to the latest form, after decoding.
    fn upgrade(&mut self, _version: i16) {}
    /// Converts from the latest form to the fields of `version`, before encoding.
    fn downgrade(&mut self, _version: i16) {}
}

/// Encodes an optional field. `None` becomes the type's default if this version isn't `nullable`.
pub fn encode_option<T: NullableField + Default>(
    value: &Option<T>,
    nullable: bool,
    out: &mut Encoder,
) {
    match (value, nullable) {
        (Some(value), false) => value.encode(out),
        (None, false) => T::default().encode(out),
        (value, true) => T::encode_nullable(value.as_ref(), out),
    }
}

/// Decodes an optional field. Null is an error if this version isn't `nullable`.
pub fn decode_option<T: NullableField>(
    input: &mut Decoder<'_>,
    nullable: bool,
) -> Result<Option<T>, DecodeError> {
    match nullable {
        true => T::decode_nullable(input),
        false => T::decode(input).map(Some),
    }
}

/// Whether a tagged field has its default value, so that it can be omitted.
pub fn is_same<T: PartialEq>(value: &T, default: &T) -> bool {
    value == default
}

impl<T: NullableField> Field for Option<T> {
    fn encode(&self, out: &mut Encoder) {
        T::encode_nullable(self.as_ref(), out);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        T::decode_nullable(input)
    }
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl Field for $number {
            fn encode(&self, out: &mut Encoder) {
                out.put(&self.to_be_bytes());
            }

            fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
                input.take_array().map(<$number>::from_be_bytes)
            }
        }
    )*};
}

numbers! { i8 i16 i32 i64 u16 u32 u64 f64 }

macro_rules! newtypes {
    ($($name:ident)*) => {$(
        impl Field for $name {
            fn encode(&self, out: &mut Encoder) {
                self.0.encode(out);
            }

            fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
                Field::decode(input).map($name)
            }
        }
    )*};
}

newtypes! { BrokerId DirectoryId LeaderEpoch Offset Timestamp TopicId }

impl Field for bool {
    fn encode(&self, out: &mut Encoder) {
        out.put(&[u8::from(*self)]);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.take_array().map(|[byte]| byte != 0)
    }
}

impl Field for Uuid {
    fn encode(&self, out: &mut Encoder) {
        out.put(self.as_bytes());
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.take_array().map(Uuid::from_bytes)
    }
}

impl Field for ErrorCode {
    fn encode(&self, out: &mut Encoder) {
        self.code().encode(out);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        i16::decode(input).map(ErrorCode::from)
    }
}

fn not_null<T>(value: Option<T>) -> Result<T, DecodeError> {
    value.ok_or_else(|| DecodeError::new("null isn't allowed"))
}

impl Field for String {
    fn encode(&self, out: &mut Encoder) {
        String::encode_nullable(Some(self), out);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        not_null(String::decode_nullable(input)?)
    }
}

impl NullableField for String {
    fn encode_nullable(this: Option<&Self>, out: &mut Encoder) {
        out.put_string_length(this.map(String::len));
        out.put(this.map_or(&[], |text| text.as_bytes()));
    }

    fn decode_nullable(input: &mut Decoder<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(length) = input.string_length()? else {
            return Ok(None);
        };
        let text = std::str::from_utf8(input.take(length)?)
            .map_err(|_| DecodeError::new("the string isn't valid UTF-8"))?;
        input.charge(length)?;
        Ok(Some(text.to_string()))
    }
}

impl<T: Field> Field for Vec<T> {
    fn encode(&self, out: &mut Encoder) {
        Vec::encode_nullable(Some(self), out);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        not_null(Vec::decode_nullable(input)?)
    }
}

impl<T: Field> NullableField for Vec<T> {
    fn encode_nullable(this: Option<&Self>, out: &mut Encoder) {
        out.put_long_length(this.map(Vec::len));
        for element in this.into_iter().flatten() {
            element.encode(out);
        }
    }

    fn decode_nullable(input: &mut Decoder<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(count) = input.long_length()? else {
            return Ok(None);
        };
        input.charge(count.saturating_mul(size_of::<T>()))?;
        let mut elements = Vec::with_capacity(count);
        for index in 0..count {
            elements.push(T::decode(input).map_err(|error| error.at(index))?);
        }
        Ok(Some(elements))
    }
}

/// Null is read as no records, as Kafka does.
impl Field for Records {
    fn encode(&self, out: &mut Encoder) {
        out.put_long_length(Some(self.0.len()));
        out.put_payload(&self.0);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        match input.long_length()? {
            None => Ok(Records::default()),
            Some(length) => input.take_slice(length).map(Records),
        }
    }
}

/// Null is read as no bytes.
impl Field for Opaque {
    fn encode(&self, out: &mut Encoder) {
        out.put_long_length(Some(self.0.len()));
        out.put(&self.0);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let length = input.long_length()?.unwrap_or_default();
        input.charge(length)?;
        Ok(Opaque(Bytes::copy_from_slice(input.take(length)?)))
    }
}
