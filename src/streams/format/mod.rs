//! How keys and values are written in topics.

#[cfg(feature = "registry")]
mod protobuf_json;
#[cfg(feature = "registry")]
mod registered;

use std::fmt::Display;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use klamm_record::RecordView;
#[cfg(feature = "registry")]
pub use {
    klamm_serdes::{NewSchema, RegistryClient, SchemaType},
    registered::Registered,
};

use crate::Error;

/// Converts between a type and the bytes of a key or value.
pub trait Format<T>: Send + Sync + 'static {
    /// Appends the bytes.
    fn encode(&self, data: &T, out: &mut Vec<u8>) -> Result<(), FormatError>;

    /// Reads the bytes.
    fn decode(&self, bytes: &[u8]) -> Result<T, FormatError>;

    /// Whether the data is written as null instead of being encoded.
    fn is_null(&self, _data: &T) -> bool {
        false
    }

    /// Reads a key or value of this record. Only formats that accept null, or need the headers, override it.
    fn decode_in(&self, bytes: Option<&[u8]>, _record: &RecordView<'_>) -> Result<T, FormatError> {
        self.decode(bytes.ok_or_else(FormatError::null)?)
    }
}

/// Why a key or value can't be converted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FormatError {
    /// The data is at fault.
    #[error("{0}")]
    Malformed(String),
    /// Something else is, such as a registry that doesn't answer. The record is tried again.
    #[error("{0}")]
    Unavailable(String),
}

impl FormatError {
    /// The data is at fault, for this reason.
    pub fn malformed(reason: impl Display) -> FormatError {
        FormatError::Malformed(reason.to_string())
    }

    fn null() -> FormatError {
        FormatError::malformed("it is null, which needs the format Nullable or Ignored")
    }

    pub(crate) fn within(mut self, place: impl Display) -> FormatError {
        let (FormatError::Malformed(reason) | FormatError::Unavailable(reason)) = &mut self;
        *reason = format!("{place}: {reason}");
        self
    }
}

impl From<FormatError> for Error {
    fn from(error: FormatError) -> Error {
        match error {
            FormatError::Malformed(reason) => Error::Data(reason),
            FormatError::Unavailable(reason) => Error::Unavailable(reason),
        }
    }
}

/// A `String` in UTF-8.
#[derive(Clone, Copy, Debug)]
pub struct Text;

impl Format<String> for Text {
    fn encode(&self, text: &String, out: &mut Vec<u8>) -> Result<(), FormatError> {
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn decode(&self, bytes: &[u8]) -> Result<String, FormatError> {
        String::from_utf8(bytes.into()).map_err(FormatError::malformed)
    }
}

/// Any of serde's types as JSON.
#[derive(Clone, Copy, Debug)]
pub struct Json;

impl<T: Serialize + DeserializeOwned> Format<T> for Json {
    fn encode(&self, data: &T, out: &mut Vec<u8>) -> Result<(), FormatError> {
        serde_json::to_writer(out, data).map_err(FormatError::malformed)
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, FormatError> {
        if let [0, _, _, _, _, ..] = bytes {
            return Err(FormatError::malformed(
                "it isn't JSON, but may have a schema's id, which needs the format Registered",
            ));
        }
        let text = str::from_utf8(bytes).map_err(FormatError::malformed)?;
        // The first line of a file may begin with a byte order mark.
        serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(FormatError::malformed)
    }
}

/// The bytes themselves, as a `Vec<u8>`.
#[derive(Clone, Copy, Debug)]
pub struct Raw;

impl Format<Vec<u8>> for Raw {
    fn encode(&self, bytes: &Vec<u8>, out: &mut Vec<u8>) -> Result<(), FormatError> {
        out.extend_from_slice(bytes);
        Ok(())
    }

    fn decode(&self, bytes: &[u8]) -> Result<Vec<u8>, FormatError> {
        Ok(bytes.into())
    }
}

/// A number as Kafka's `LongSerializer` and its relatives write it.
#[derive(Clone, Copy, Debug)]
pub struct BigEndian;

macro_rules! big_endian {
    ($($number:ty),*) => {$(
        impl Format<$number> for BigEndian {
            fn encode(&self, number: &$number, out: &mut Vec<u8>) -> Result<(), FormatError> {
                out.extend_from_slice(&number.to_be_bytes());
                Ok(())
            }

            fn decode(&self, bytes: &[u8]) -> Result<$number, FormatError> {
                let (found, expected) = (bytes.len(), size_of::<$number>());
                let wrong = |_| FormatError::Malformed(format!("it has {found} bytes instead of {expected}"));
                bytes.try_into().map(<$number>::from_be_bytes).map_err(wrong)
            }
        }
    )*};
}

big_endian!(i16, i32, i64, u16, u32, u64, f32, f64);

/// An `Option` of another format's type. `None` is null.
#[derive(Clone, Copy, Debug)]
pub struct Nullable<F>(pub F);

impl<T, F: Format<T>> Format<Option<T>> for Nullable<F> {
    fn encode(&self, data: &Option<T>, out: &mut Vec<u8>) -> Result<(), FormatError> {
        data.iter().try_for_each(|data| self.0.encode(data, out))
    }

    fn decode(&self, bytes: &[u8]) -> Result<Option<T>, FormatError> {
        self.0.decode(bytes).map(Some)
    }

    fn is_null(&self, data: &Option<T>) -> bool {
        data.is_none()
    }

    fn decode_in(
        &self,
        bytes: Option<&[u8]>,
        record: &RecordView<'_>,
    ) -> Result<Option<T>, FormatError> {
        bytes.map(|_| self.0.decode_in(bytes, record)).transpose()
    }
}

/// Reads anything as `()`, and writes null.
#[derive(Clone, Copy, Debug)]
pub struct Ignored;

impl Format<()> for Ignored {
    fn encode(&self, _: &(), _: &mut Vec<u8>) -> Result<(), FormatError> {
        Ok(())
    }

    fn decode(&self, _: &[u8]) -> Result<(), FormatError> {
        Ok(())
    }

    fn is_null(&self, _: &()) -> bool {
        true
    }

    fn decode_in(&self, _: Option<&[u8]>, _: &RecordView<'_>) -> Result<(), FormatError> {
        Ok(())
    }
}
