//! A common interface to the two encodings, so that only a listener needs to know which one it uses.

use bytes::Bytes;

use super::kafka::{self, KafkaError};
use super::{ApiKey, EncodeError, Request, Response, Segments, codec};
use klamm_model::Refusal;

/// The encoding of a listener's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Klamm's own, see `docs/reference/protocol.md`. Responses come in any order.
    MessagePack,
    /// Apache Kafka's. Responses come in the order of the requests.
    Kafka,
}

/// The parts of a request's header that are needed to encode its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// Version of the request, and of its response.
    pub version: i16,
    /// Chosen by the client, and returned in the response.
    pub correlation_id: i32,
}

/// A decoded request.
#[derive(Debug)]
pub struct Decoded {
    /// Needed to encode the response.
    pub envelope: Envelope,
    /// The client's name, for logs and quotas.
    pub client_id: Option<String>,
    /// The request's body.
    pub request: Request,
}

/// A request that can't be decoded.
#[derive(Debug)]
pub struct Refused {
    /// The reason, for the log.
    pub reason: String,
    /// The response for the client. Without one the connection has to be closed.
    pub answer: Option<Segments>,
}

impl Encoding {
    /// Decodes a frame, without its length.
    pub fn decode(self, frame: &Bytes) -> Result<Decoded, Refused> {
        match self {
            Encoding::MessagePack => match codec::decode_request(frame) {
                Ok((header, request)) => Ok(Decoded {
                    envelope: Envelope {
                        version: header.api_version,
                        correlation_id: header.correlation_id,
                    },
                    client_id: header.client_id,
                    request,
                }),
                Err(error) => Err(Refused {
                    reason: error.to_string(),
                    answer: error.encode(),
                }),
            },
            Encoding::Kafka => match kafka::decode_request(frame) {
                Ok((header, request)) => Ok(Decoded {
                    envelope: Envelope {
                        version: header.version,
                        correlation_id: header.correlation_id,
                    },
                    client_id: header.client_id,
                    request,
                }),
                Err(error) => Err(Refused {
                    reason: error.to_string(),
                    answer: KafkaError::encode(&error),
                }),
            },
        }
    }

    /// The API of a request, whose body isn't decoded.
    pub fn api_of(self, frame: &[u8]) -> Option<ApiKey> {
        ApiKey::from_code(match self {
            Encoding::MessagePack => codec::request_header(frame)?.api_key,
            Encoding::Kafka => i16::from_be_bytes(*frame.first_chunk()?),
        })
    }

    /// The response that refuses a request as a whole, whose body isn't decoded. Kafka's encoding has none.
    pub fn refuse(self, frame: &[u8], refusal: &Refusal) -> Option<Segments> {
        let header = match self {
            Encoding::MessagePack => codec::request_header(frame)?,
            Encoding::Kafka => return None,
        };
        let Refusal { code, message } = refusal;
        Some(codec::encode_error(header.correlation_id, *code, message))
    }

    /// Encodes the response. If that fails, the connection has to be closed.
    pub fn encode(self, envelope: Envelope, response: &Response) -> Result<Segments, EncodeError> {
        let Envelope {
            version,
            correlation_id,
        } = envelope;
        match self {
            Encoding::MessagePack => codec::encode_response(correlation_id, response),
            Encoding::Kafka => kafka::encode_response(version, correlation_id, response),
        }
    }
}
