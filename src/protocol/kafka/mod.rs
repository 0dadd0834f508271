//! Kafka's binary encoding of the messages.
//!
//! Each struct describes its fields with attributes, as Kafka's message files do: their versions,
//! whether they may be null, and whether they are tagged. `#[derive(Kafka)]` (`src/protocol/kafka-derive`)
//! implements [`Field`] from them. The list in [`super::api`] contains the supported versions of each
//! API, and the first *flexible* one (KIP-482), with compact lengths and tagged fields after each
//! struct.
//!
//! Input is untrusted: a length is checked against the remaining bytes, and the memory for a decoded
//! message is limited. Errors name the field. Records aren't copied: they are slices of the received
//! frame, and separate buffers in a vectored write.

mod decoder;
mod encoder;
mod field;
mod message;
#[cfg(test)]
mod tests;

pub use decoder::{DecodeError, Decoder, Tag};
pub use encoder::Encoder;
pub use field::{
    Adapt, Field, NullableField, decode_nullable_struct, decode_option, encode_nullable_struct,
    encode_option, is_same,
};
pub use message::{
    KafkaError, KafkaHeader, decode_request, encode_request, encode_response, response_body,
};
