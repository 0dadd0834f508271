//! Encodes and decodes messages in MessagePack.
//!
//! A request is `[api_key, api_version, correlation_id, client_id, body]`, a response
//! `[correlation_id, error_code, error_message, body]`. An error of the request as a whole is in the
//! response's header, with a nil body. Errors of single topics or partitions are in the body.
//!
//! Input is untrusted: [`super::scan`] checks it before it is decoded.

use bytes::Bytes;
use serde::Serialize;
use thiserror::Error;

use super::deserializer::decode_body;
use super::frame::Segments;
use super::records::with_frame;
use super::scan::{Payload, REQUEST_VALUES_MAX, RESPONSE_VALUES_MAX, ScanError, scan};
use super::sink::Sink;
use super::{Api, ApiKey, Request, Response, api_versions};
use klamm_model::{ErrorCode, cut_message};

/// Longest client ID. A longer one is refused.
pub const CLIENT_ID_BYTES_MAX: usize = 255;

const REQUEST_FIELDS: u32 = 5;
const RESPONSE_FIELDS: u32 = 4;

/// The fields before a request's body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The number of an [`ApiKey`].
    pub api_key: i16,
    /// Version of the request, and of its response.
    pub api_version: i16,
    /// Chosen by the client, and returned in the response.
    pub correlation_id: i32,
    /// The client's name, for logs and quotas.
    pub client_id: Option<String>,
}

/// The error of a request that can't be decoded. The client gets it as a response
/// ([`RequestError::encode`]); without a correlation ID the connection has to be closed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{code}: {message}")]
pub struct RequestError {
    /// `None` if the header can't be read that far.
    pub correlation_id: Option<i32>,
    /// `None` if the header can't be read.
    pub api_key: Option<i16>,
    /// The error code for the client.
    pub code: ErrorCode,
    /// The reason, with the name of the field.
    pub message: String,
}

impl RequestError {
    /// The response frame; `None` without a correlation ID.
    ///
    /// The response to ApiVersions in an unsupported version includes a body of version 0, from which
    /// the client learns the supported versions (KIP-511).
    pub fn encode(&self) -> Option<Segments> {
        let correlation_id = self.correlation_id?;
        let is_api_versions = self.api_key == Some(ApiKey::ApiVersions as i16);
        if is_api_versions && self.code == ErrorCode::UnsupportedVersion {
            let body = api_versions::Response::of_message_pack(String::new(), self.code);
            let message = Some(cut_message(&self.message));
            return write_message(&(correlation_id, self.code, message, body)).ok();
        }
        Some(encode_error(correlation_id, self.code, &self.message))
    }
}

/// An error of a request as a whole, decoded from a response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{code}{}{}", if message.is_empty() { "" } else { ": " }, message)]
pub struct ErrorResponse {
    /// Never [`ErrorCode::None`].
    pub code: ErrorCode,
    /// May be empty.
    pub message: String,
}

/// A decoded response: its body, or the error of the request as a whole.
pub type Answer<R> = Result<R, ErrorResponse>;

/// The error is the name of the field that can't be read.
type HeaderAndBody<'a> = Result<(RequestHeader, &'a [u8]), &'static str>;

/// Why a frame can't be decoded as a response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The frame is malformed or exceeds a limit.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// Names the field.
    #[error("can't read the response's header: {0}")]
    Header(&'static str),
    /// The message begins with the field's path.
    #[error("can't read the {api} response: {message}")]
    #[allow(missing_docs)]
    Body { api: &'static str, message: String },
}

/// The error of a message that can't be encoded, such as one with a list of 2³² elements.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("can't encode the message: {0}")]
pub struct EncodeError(pub(super) String);

/// Encodes a request. The header's `api_key` and `api_version` must match `A`.
pub fn encode_request<A: Api>(
    header: &RequestHeader,
    request: &A::Request,
) -> Result<Segments, EncodeError> {
    write_message(&(
        header.api_key,
        header.api_version,
        header.correlation_id,
        header.client_id.as_deref(),
        request,
    ))
}

/// Encodes the response to the request with this correlation ID.
pub fn encode_response(correlation_id: i32, response: &Response) -> Result<Segments, EncodeError> {
    write_message(&(correlation_id, ErrorCode::None, None::<&str>, response))
}

/// Encodes an error of the request as a whole. A long message is cut.
pub fn encode_error(correlation_id: i32, code: ErrorCode, message: &str) -> Segments {
    let message = Some(cut_message(message));
    // Three scalars and a short string can always be encoded.
    write_message(&(correlation_id, code, message, ())).unwrap_or_default()
}

/// Decodes a frame that a client sent, without its length.
pub fn decode_request(frame: &Bytes) -> Result<(RequestHeader, Request), RequestError> {
    let (correlation_id, header) = read_request_header(frame);
    let refused = |api_key: Option<i16>, code: ErrorCode, message: String| RequestError {
        correlation_id,
        api_key,
        code,
        message,
    };
    let (header, body) = header.map_err(|what| {
        let message = format!("can't read the request's header: {what}");
        refused(None, ErrorCode::InvalidRequest, message)
    })?;
    let invalid = |code, message| Err(refused(Some(header.api_key), code, message));
    let Some(api) = ApiKey::from_code(header.api_key) else {
        let message = format!("unknown API key {}", header.api_key);
        return invalid(ErrorCode::UnsupportedVersion, message);
    };
    let versions = api.versions();
    if !versions.contains(&header.api_version) {
        let message = format!(
            "{} version {} isn't supported, only {} to {}",
            api.name(),
            header.api_version,
            versions.start(),
            versions.end()
        );
        return invalid(ErrorCode::UnsupportedVersion, message);
    }
    let payload = match api {
        ApiKey::Produce
        | ApiKey::PushTelemetry
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::SaslAuthenticate
        | ApiKey::AlterUserScramCredentials => Payload::Bytes,
        _ => Payload::None,
    };
    let decoded = scan(frame, REQUEST_VALUES_MAX, payload)
        .map_err(|error| error.to_string())
        .and_then(|()| with_frame(frame, || Request::decode(api, body)));
    match decoded {
        Ok(request) => Ok((header, request)),
        Err(message) => {
            let message = format!("can't read the {} request: {message}", api.name());
            invalid(ErrorCode::InvalidRequest, message)
        }
    }
}

/// Reads only the correlation ID of a response frame, by which a client finds the request.
pub fn response_correlation_id(frame: &[u8]) -> Result<i32, DecodeError> {
    let mut at = frame;
    read_array(&mut at, RESPONSE_FIELDS)
        .and_then(|()| read_int(&mut at, "correlation_id"))
        .map_err(DecodeError::Header)
}

/// Decodes a response frame of the API `A`, without its length. Returns the correlation ID too.
pub fn decode_response<A: Api>(frame: &Bytes) -> Result<(i32, Answer<A::Response>), DecodeError> {
    let payload = match A::KEY {
        ApiKey::Fetch
        | ApiKey::ShareFetch
        | ApiKey::CreateDelegationToken
        | ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::DescribeGroups
        | ApiKey::CreateToken
        | ApiKey::SaslAuthenticate => Payload::Bytes,
        _ => Payload::None,
    };
    scan(frame, RESPONSE_VALUES_MAX, payload)?;
    let mut at = &frame[..];
    read_array(&mut at, RESPONSE_FIELDS).map_err(DecodeError::Header)?;
    let correlation_id = read_int(&mut at, "correlation_id").map_err(DecodeError::Header)?;
    let code: i16 = read_int(&mut at, "error_code").map_err(DecodeError::Header)?;
    let message = read_optional_str(&mut at, "error_message").map_err(DecodeError::Header)?;
    let code = ErrorCode::from(code);
    if code != ErrorCode::None {
        let message = message.unwrap_or_default().to_string();
        return Ok((correlation_id, Err(ErrorResponse { code, message })));
    }
    let response = with_frame(frame, || decode_body(at)).map_err(|message| DecodeError::Body {
        api: A::KEY.name(),
        message,
    })?;
    Ok((correlation_id, Ok(response)))
}

/// Reads only the header of a request frame.
pub(super) fn request_header(frame: &[u8]) -> Option<RequestHeader> {
    let (header, _) = read_request_header(frame).1.ok()?;
    Some(header)
}

/// Reads a request's header, and returns the rest as the body. The correlation ID is returned even if
/// the client ID is invalid.
fn read_request_header(frame: &[u8]) -> (Option<i32>, HeaderAndBody<'_>) {
    let mut at = frame;
    let mut ids = || -> Result<(i16, i16, i32), &'static str> {
        read_array(&mut at, REQUEST_FIELDS)?;
        let api_key = read_int(&mut at, "api_key")?;
        let api_version = read_int(&mut at, "api_version")?;
        Ok((api_key, api_version, read_int(&mut at, "correlation_id")?))
    };
    let (api_key, api_version, correlation_id) = match ids() {
        Ok(ids) => ids,
        Err(what) => return (None, Err(what)),
    };
    let header = read_optional_str(&mut at, "client_id").and_then(|client_id| {
        if client_id.is_some_and(|id| id.len() > CLIENT_ID_BYTES_MAX) {
            return Err("client_id is longer than 255 bytes");
        }
        let header = RequestHeader {
            api_key,
            api_version,
            correlation_id,
            client_id: client_id.map(str::to_string),
        };
        Ok((header, at))
    });
    (Some(correlation_id), header)
}

fn read_array(at: &mut &[u8], fields: u32) -> Result<(), &'static str> {
    match rmp::decode::read_array_len(at) {
        Ok(len) if len == fields => Ok(()),
        Ok(_) => Err("the array has the wrong length"),
        Err(_) => Err("not a MessagePack array"),
    }
}

pub(super) fn read_int<T: TryFrom<i64>>(
    at: &mut &[u8],
    field: &'static str,
) -> Result<T, &'static str> {
    let value: i64 = rmp::decode::read_int(at).map_err(|_| field)?;
    T::try_from(value).map_err(|_| field)
}

pub(super) fn read_optional_str<'a>(
    at: &mut &'a [u8],
    field: &'static str,
) -> Result<Option<&'a str>, &'static str> {
    if let Some(rest) = at.strip_prefix(&[rmp::Marker::Null.to_u8()]) {
        *at = rest;
        return Ok(None);
    }
    let len = rmp::decode::read_str_len(at).map_err(|_| field)? as usize;
    let text = at.split_off(..len).ok_or(field)?;
    std::str::from_utf8(text).map(Some).map_err(|_| field)
}

/// Encodes a message as a frame. Large payloads aren't copied.
fn write_message<T: Serialize>(message: &T) -> Result<Segments, EncodeError> {
    let mut sink = Sink::of_frame();
    message
        .serialize(&mut rmp_serde::Serializer::new(&mut sink))
        .map_err(|error| EncodeError(error.to_string()))?;
    sink.finish()
}
