//! Encodes and decodes whole messages: a header and the body of a request or response.
//!
//! A request's header is `[api_key i16, api_version i16, correlation_id i32, client_id nullable
//! string]`, followed by tagged fields in flexible versions. The client ID's length is always an
//! `i16`. A response's header is the correlation ID, followed by tagged fields in flexible versions,
//! except for ApiVersions: a client reads that before it knows the broker's versions (KIP-511).

use bytes::Bytes;
use thiserror::Error;

use super::{DecodeError, Decoder, Encoder, Field, NullableField, Tag};
use crate::{ApiKey, EncodeError, Request, RequestHeader, Response, Segments, api_versions};
use klamm_model::ErrorCode;

/// The header of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaHeader {
    /// The request's API.
    pub api: ApiKey,
    /// Version of the request, and of its response.
    pub version: i16,
    /// Chosen by the client, and returned in the response.
    pub correlation_id: i32,
    /// The client's name, for logs and quotas.
    pub client_id: Option<String>,
}

/// The error of a request that can't be decoded. Kafka's responses have no field for such errors, so the
/// connection is closed. The exception is an unsupported version of ApiVersions.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs)] // The messages describe the variants.
pub enum KafkaError {
    #[error("can't read the request's header: {0}")]
    Header(DecodeError),
    #[error("unknown API key {0}")]
    UnknownApi(i16),
    #[error("{} version {version} isn't supported, only {from} to {to}", api.name())]
    UnsupportedVersion {
        api: ApiKey,
        version: i16,
        from: i16,
        to: i16,
        correlation_id: i32,
    },
    #[error("can't read the {} request of version {version}: {error}", api.name())]
    Body {
        api: ApiKey,
        version: i16,
        error: DecodeError,
    },
}

/// Decodes a request frame without its length. Bytes after the body are ignored, as Kafka does:
/// librdkafka 2.12 sends three extra bytes when it requests the metadata of all topics.
pub fn decode_request(frame: &Bytes) -> Result<(KafkaHeader, Request), KafkaError> {
    let mut input = Decoder::new(frame);
    let header = decode_header(&mut input)?;
    let KafkaHeader { api, version, .. } = header;
    match Request::decode_kafka(api, &mut input) {
        Ok(request) => Ok((header, request)),
        Err(error) => Err(KafkaError::Body {
            api,
            version,
            error,
        }),
    }
}

fn decode_header(input: &mut Decoder<'_>) -> Result<KafkaHeader, KafkaError> {
    let mut ids = || -> Result<(i16, i16, i32), DecodeError> {
        let key = i16::decode(input).map_err(|e| e.inside("api_key"))?;
        let version = i16::decode(input).map_err(|e| e.inside("api_version"))?;
        let id = i32::decode(input).map_err(|e| e.inside("correlation_id"))?;
        Ok((key, version, id))
    };
    let (key, version, correlation_id) = ids().map_err(KafkaError::Header)?;
    let known = ApiKey::from_code(key).and_then(|api| Some((api, api.kafka_versions()?)));
    let Some((api, versions)) = known else {
        return Err(KafkaError::UnknownApi(key));
    };
    if !versions.contains(&version) {
        return Err(KafkaError::UnsupportedVersion {
            api,
            version,
            from: *versions.start(),
            to: *versions.end(),
            correlation_id,
        });
    }
    let mut rest = || -> Result<Option<String>, DecodeError> {
        let client_id = String::decode_nullable(input).map_err(|e| e.inside("client_id"))?;
        input.set_version(version, api.is_flexible(version));
        input.tagged_fields(&mut |_, _| Ok(Tag::Unknown))?;
        Ok(client_id)
    };
    Ok(KafkaHeader {
        api,
        version,
        correlation_id,
        client_id: rest().map_err(KafkaError::Header)?,
    })
}

/// Encodes the response to a request with this version and correlation ID.
pub fn encode_response(
    version: i16,
    correlation_id: i32,
    response: &Response,
) -> Result<Segments, EncodeError> {
    let api = response.key();
    let mut out = Encoder::new();
    correlation_id.encode(&mut out);
    let flexible = api.is_flexible(version);
    if flexible && api != ApiKey::ApiVersions {
        out.tagged_count(0);
    }
    out.set_version(version, flexible);
    response.encode_kafka(&mut out);
    out.finish()
}

/// Encodes a request, whose body `body` writes.
pub fn encode_request(
    api: ApiKey,
    header: &RequestHeader,
    body: &dyn Fn(&mut Encoder),
) -> Result<Segments, EncodeError> {
    let mut out = Encoder::new();
    header.api_key.encode(&mut out);
    header.api_version.encode(&mut out);
    header.correlation_id.encode(&mut out);
    String::encode_nullable(header.client_id.as_ref(), &mut out);
    let flexible = api.is_flexible(header.api_version);
    if flexible {
        out.tagged_count(0);
    }
    out.set_version(header.api_version, flexible);
    body(&mut out);
    out.finish()
}

/// Skips the header of a response frame without its length, and returns the decoder for its body.
pub fn response_body(api: ApiKey, version: i16, frame: &Bytes) -> Result<Decoder<'_>, DecodeError> {
    let mut input = Decoder::of_response(frame);
    i32::decode(&mut input)?;
    input.set_version(version, api.is_flexible(version));
    if api != ApiKey::ApiVersions {
        input.tagged_fields(&mut |_, _| Ok(Tag::Unknown))?;
    }
    Ok(input)
}

impl KafkaError {
    /// The response frame, if there is one: an unsupported version of ApiVersions is answered in
    /// version 0, with the supported versions (KIP-511).
    pub fn encode(&self) -> Option<Segments> {
        match self {
            KafkaError::UnsupportedVersion {
                api: ApiKey::ApiVersions,
                correlation_id,
                ..
            } => {
                let response = api_versions::Response::of_kafka(ErrorCode::UnsupportedVersion);
                encode_response(0, *correlation_id, &response.into()).ok()
            }
            _ => None,
        }
    }
}
