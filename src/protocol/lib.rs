//! The messages between clients and brokers, and between brokers ([`peer`]).
//!
//! Each API has a file in `messages/` with its request and response, which have Kafka's names and fields. serde
//! encodes them in MessagePack, as arrays of the fields in the order of the struct. [`Api`] connects
//! the pair to its key; dispatch and ApiVersions both come from the list in [`mod@api`].
//! `docs/reference/protocol.md` describes the protocol for authors of clients.

pub mod api;
pub mod codec;
mod deserializer;
pub mod encoding;
pub mod frame;
pub mod kafka;
mod messages;
mod opaque;
pub mod peer;
mod pieces;
mod receive;
mod records;
pub mod sasl;
pub mod scan;
mod sink;

#[cfg(test)]
mod arbitrary;
#[cfg(test)]
mod tests;

pub use api::{Api, ApiKey, Request, Response};
pub use codec::{
    Answer, DecodeError, EncodeError, ErrorResponse, RequestError, RequestHeader, decode_request,
    decode_response, encode_error, encode_request, encode_response, response_correlation_id,
};
pub use encoding::{Decoded, Encoding, Envelope, Refused};
pub use frame::{
    ANSWER_BYTES_MAX, FRAME_BYTES_MAX, FRAME_BYTES_MAX_INITIAL, FRAME_BYTES_MAX_UNGREETED,
    FrameError, Segments, split_frame,
};
pub use messages::*;
pub use opaque::Opaque;
pub use pieces::Pieces;
pub use receive::try_receive;
pub use records::Records;
