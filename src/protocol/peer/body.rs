//! Encodes and decodes the bodies of frames: MessagePack by serde, as for clients. Records in them
//! aren't copied.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::codec::EncodeError;
use crate::deserializer;
use crate::frame::Segments;
use crate::records::with_frame;
use crate::scan::{Payload, REQUEST_VALUES_MAX, ScanError, scan};
use crate::sink::Sink;

/// Why a body can't be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BodyError {
    /// The body isn't valid MessagePack or exceeds a limit.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The reason, after the field's path.
    #[error("{0}")]
    Field(String),
}

/// Encodes a struct as an array of its fields.
pub fn encode_body<T: Serialize>(body: &T) -> Result<Segments, EncodeError> {
    let mut sink = Sink::of_part();
    body.serialize(&mut rmp_serde::Serializer::new(&mut sink))
        .map_err(|error| EncodeError(error.to_string()))?;
    sink.into_segments()
}

/// Decodes a body. The limits are those of a client's request.
pub fn decode_body<T: DeserializeOwned>(body: &Bytes) -> Result<T, BodyError> {
    scan(body, REQUEST_VALUES_MAX, Payload::Bytes)?;
    with_frame(body, || deserializer::decode_body(body)).map_err(BodyError::Field)
}
