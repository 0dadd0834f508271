//! [`Compact`]: rows in postcard's format, which takes a fraction of the time of MessagePack with its names.
//!
//! It stores fields and variants by their positions, so their order must stay.

use klamm_streams::Error;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Most values fit without growing.
const INITIAL_BYTES: usize = 256;

/// In a store or an internal topic, it is a string of bytes.
#[derive(Clone)]
pub struct Compact<T>(pub T);

impl<T: Serialize> Serialize for Compact<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::with_capacity(INITIAL_BYTES);
        append(&mut bytes, &self.0);
        serializer.serialize_bytes(&bytes)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Compact<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        postcard::from_bytes(bytes)
            .map(Compact)
            .map_err(D::Error::custom)
    }
}

pub fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    postcard::to_extend(value, bytes).expect("the lengths of its lists are known");
}

/// Reads the next of the values that were appended.
pub fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, Error> {
    let (value, rest) = postcard::take_from_bytes(bytes)
        .map_err(|error| Error::Data(format!("can't read a stored row: {error}")))?;
    *bytes = rest;
    Ok(value)
}
