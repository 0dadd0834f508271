//! A blocking connection for loads, with as little overhead as possible.
//!
//! Requests are collected ([`Wire::queue`]) and sent together ([`Wire::flush`]). [`Wire::receive`]
//! returns all responses that have arrived.

use std::io::{self, IoSlice};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use super::socket::Socket;
use crate::error::CliError;
use crate::lines::read_some;
use klamm_client::{Credentials, Security};
use klamm_model::ErrorCode;
use klamm_protocol::frame::FRAME_LENGTH_BYTES;
use klamm_protocol::{
    Api, FRAME_BYTES_MAX, Opaque, RequestHeader, Segments, api_versions, decode_response,
    encode_request, sasl_authenticate, sasl_handshake, split_frame,
};

const CLIENT_ID: &str = "klamm-perf";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of reads and writes.
const IO_TIMEOUT: Duration = Duration::from_secs(30);
/// Sizes of a read: it starts small, and doubles each time that the connection fills it.
const READ_BYTES_MIN: usize = 4 * 1024;
const READ_BYTES_MAX: usize = 512 * 1024;
/// Requests up to this size are copied into one buffer; larger ones are written without a copy.
const COPY_BYTES_MAX: usize = 16 * 1024;

/// A connection to a broker.
pub struct Wire {
    stream: Socket,
    pub peer: SocketAddr,
    /// As the user specified it, for error messages.
    address: String,
    received: BytesMut,
    read_bytes: usize,
    queued: Vec<Bytes>,
    /// Small requests that are copied together, to be sent after `queued`.
    small: BytesMut,
    /// The header of the next request.
    header: RequestHeader,
}

impl Wire {
    /// Connects to the first of the comma-separated addresses that answers an ApiVersions request.
    pub fn connect(addresses: &str, security: &Security) -> Result<Wire, CliError> {
        let mut last = CliError::Usage("--bootstrap needs an address".into());
        for address in addresses.split(',').map(str::trim) {
            match Wire::connect_one(address, security) {
                Ok(wire) => return Ok(wire),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn new(stream: Socket, peer: SocketAddr, address: &str) -> Wire {
        Wire {
            stream,
            peer,
            address: address.to_owned(),
            received: BytesMut::new(),
            read_bytes: READ_BYTES_MIN,
            queued: Vec::new(),
            small: BytesMut::new(),
            header: RequestHeader {
                api_key: 0,
                api_version: 0,
                correlation_id: 0,
                client_id: Some(CLIENT_ID.into()),
            },
        }
    }

    fn connect_one(address: &str, security: &Security) -> Result<Wire, CliError> {
        let stream = dial(address)?;
        let failed = |error| CliError::io(address, error);
        stream.set_nodelay(true).map_err(failed)?;
        stream.set_read_timeout(Some(IO_TIMEOUT)).map_err(failed)?;
        stream.set_write_timeout(Some(IO_TIMEOUT)).map_err(failed)?;
        let peer = stream.peer_addr().map_err(failed)?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let stream = Socket::open(stream, host, security.tls()).map_err(failed)?;
        let mut wire = Wire::new(stream, peer, address);
        let versions = wire.call::<api_versions::Api>(&api_versions::Request {
            client_software_name: CLIENT_ID.into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            ..Default::default()
        })?;
        check("ApiVersions", versions.error_code)?;
        if let Some(credentials) = security.credentials() {
            wire.log_in(credentials)?;
        }
        Ok(wire)
    }

    /// Only once: a load must end within `security.session_lifetime_ms`.
    fn log_in(&mut self, credentials: &Credentials) -> Result<(), CliError> {
        let mechanism = credentials.mechanism().name().into();
        let chosen = self.call::<sasl_handshake::Api>(&sasl_handshake::Request { mechanism })?;
        check("SaslHandshake", chosen.error_code)?;
        let (first, mut exchange) = credentials.begin(None);
        let mut next = Some(first);
        while let Some(message) = next {
            let auth_bytes = Opaque(message.into());
            let answer =
                self.call::<sasl_authenticate::Api>(&sasl_authenticate::Request { auth_bytes })?;
            check("SaslAuthenticate", answer.error_code)?;
            let step = exchange.step(&answer.auth_bytes.0);
            next = step.map_err(|error| CliError::failed(format!("{}: {error}", self.address)))?;
        }
        Ok(())
    }

    /// Sends a request and waits for its response. No other request may be in flight.
    pub fn call<A: Api>(&mut self, request: &A::Request) -> Result<A::Response, CliError> {
        self.queue::<A>(request)?;
        self.flush()?;
        let mut frames = Vec::new();
        while frames.is_empty() {
            self.receive(&mut frames)?;
        }
        self.decode::<A>(&frames[0]).map(|(_, response)| response)
    }

    /// Queues a request and returns its correlation ID. The IDs count up from 0.
    pub fn queue<A: Api>(&mut self, request: &A::Request) -> Result<i32, CliError> {
        self.header.api_key = A::KEY as i16;
        // The broker is usually the same build, and so supports the latest version.
        self.header.api_version = *A::KEY.versions().end();
        let segments = encode_request::<A>(&self.header, request)
            .map_err(|error| CliError::failed(error.to_string()))?;
        self.push(segments);
        let correlation_id = self.header.correlation_id;
        self.header.correlation_id = correlation_id.wrapping_add(1);
        Ok(correlation_id)
    }

    fn push(&mut self, segments: Segments) {
        if segments.len() <= COPY_BYTES_MAX {
            for piece in segments {
                self.small.extend_from_slice(&piece);
            }
        } else {
            self.close_small();
            self.queued.extend(segments);
        }
    }

    fn close_small(&mut self) {
        if !self.small.is_empty() {
            self.queued.push(self.small.split().freeze());
        }
    }

    /// Writes everything that is queued.
    pub fn flush(&mut self) -> Result<(), CliError> {
        self.close_small();
        let mut slices = Vec::from_iter(self.queued.iter().map(|piece| IoSlice::new(piece)));
        let mut left = &mut slices[..];
        while !left.is_empty() {
            match self.stream.write_vectored(left) {
                Ok(0) => return Err(self.failed(io::ErrorKind::WriteZero.into())),
                Ok(written) => IoSlice::advance_slices(&mut left, written),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.failed(error)),
            }
        }
        self.queued.clear();
        Ok(())
    }

    /// Reads once, and appends all complete frames to `frames`. There may be none.
    pub fn receive(&mut self, frames: &mut Vec<Bytes>) -> Result<(), CliError> {
        let filled = self.received.len();
        let wanted = self.read_bytes.max(self.missing_bytes());
        self.received.resize(filled + wanted, 0);
        let read = read_some(&mut self.stream, &mut self.received[filled..]);
        self.received
            .truncate(filled + read.as_ref().copied().unwrap_or(0));
        match read {
            Ok(0) => return Err(self.failed(io::ErrorKind::UnexpectedEof.into())),
            Ok(read) if read == wanted => {
                self.read_bytes = (self.read_bytes * 2).min(READ_BYTES_MAX);
            }
            Ok(_) => {}
            Err(error) => return Err(self.failed(error)),
        }
        let foreign = |error| CliError::failed(format!("{}: {error}", self.address));
        while let Some(frame) = split_frame(&mut self.received, FRAME_BYTES_MAX).map_err(foreign)? {
            frames.push(frame);
        }
        Ok(())
    }

    /// The number of bytes missing in the current frame, so that a large one is read at once.
    fn missing_bytes(&self) -> usize {
        let whole = self.received.first_chunk().map_or(0, |length| {
            FRAME_LENGTH_BYTES + u32::from_be_bytes(*length) as usize
        });
        whole
            .saturating_sub(self.received.len())
            .min(FRAME_BYTES_MAX)
    }

    /// The correlation ID and response in a frame. Fails if the broker refused the request as a whole.
    pub fn decode<A: Api>(&self, frame: &Bytes) -> Result<(i32, A::Response), CliError> {
        let (id, answer) = decode_response::<A>(frame)
            .map_err(|error| CliError::failed(format!("{}: {error}", self.address)))?;
        match answer {
            Ok(response) => Ok((id, response)),
            Err(error) => Err(CliError::failed(format!("{}: {error}", A::KEY.name()))),
        }
    }

    /// A second handle of the same connection, for receiving.
    pub fn receiver(&self) -> Result<Wire, CliError> {
        let stream = self.stream.try_clone().map_err(|it| self.failed(it))?;
        Ok(Wire::new(stream, self.peer, &self.address))
    }

    /// Whether the broker runs on this machine: then both ends have the same IP address.
    pub fn is_local(&self) -> bool {
        let here = self.stream.tcp.local_addr().map(|address| address.ip());
        here.is_ok_and(|here| here == self.peer.ip())
    }

    fn failed(&self, error: io::Error) -> CliError {
        let reason = match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                format!("no answer for {} s", IO_TIMEOUT.as_secs())
            }
            io::ErrorKind::UnexpectedEof => "the broker closed the connection".into(),
            _ => error.to_string(),
        };
        CliError::failed(format!("{}: {reason}", self.address))
    }
}

/// Turns an error code into an error.
pub fn check(api: &str, code: ErrorCode) -> Result<(), CliError> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(CliError::failed(format!("{api}: {code}"))),
    }
}

fn dial(address: &str) -> Result<TcpStream, CliError> {
    let failed = |error| CliError::io(address, error);
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    for candidate in address.to_socket_addrs().map_err(failed)? {
        match TcpStream::connect_timeout(&candidate, CONNECT_TIMEOUT) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(failed(last))
}
