//! The client's end of a connection, with access to every byte.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown, SocketAddr, TcpStream};

use bytes::{Bytes, BytesMut};
use klamm_protocol::codec::{
    Answer, RequestHeader, decode_response, encode_request, response_correlation_id,
};
use klamm_protocol::frame::{FRAME_BYTES_MAX, split_frame};
use klamm_protocol::kafka::{Decoder, Encoder, Field, Tag};
use klamm_protocol::{Api, ApiKey, Encoding, Request, api_versions};
use tokio::net::TcpSocket;

use crate::WAIT_MAX;

/// The next event on a connection: a frame, or its end by a close or a reset.
#[derive(Debug)]
pub enum Event {
    Frame(Bytes),
    Closed,
}

pub struct Wire {
    encoding: Encoding,
    stream: TcpStream,
    received: BytesMut,
    next_id: i32,
}

impl Wire {
    /// A connection to the native listener, before the greeting.
    pub fn without_greeting(address: SocketAddr) -> io::Result<Wire> {
        Wire::over(TcpStream::connect(address)?, Encoding::MessagePack)
    }

    /// A connection to the Kafka listener.
    pub fn kafka(address: SocketAddr) -> io::Result<Wire> {
        Wire::over(TcpStream::connect(address)?, Encoding::Kafka)
    }

    fn over(stream: TcpStream, encoding: Encoding) -> io::Result<Wire> {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(WAIT_MAX))?;
        stream.set_write_timeout(Some(WAIT_MAX))?;
        Ok(Wire {
            encoding,
            stream,
            received: BytesMut::new(),
            next_id: 1,
        })
    }

    /// A connection to the native listener, after the greeting.
    pub fn connect(address: SocketAddr) -> io::Result<Wire> {
        Wire::without_greeting(address)?.greeted()
    }

    /// The same from one of this machine's other addresses.
    pub fn connect_from(from: IpAddr, address: SocketAddr) -> io::Result<Wire> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?;
        let stream = runtime.block_on(async {
            let socket = TcpSocket::new_v4()?;
            socket.bind((from, 0).into())?;
            socket.connect(address).await?.into_std()
        })?;
        stream.set_nonblocking(false)?;
        Wire::over(stream, Encoding::MessagePack)?.greeted()
    }

    fn greeted(mut self) -> io::Result<Wire> {
        self.ask::<api_versions::Api>(&greeting())?;
        Ok(self)
    }

    /// The address by which the broker knows this connection.
    pub fn local_address(&self) -> SocketAddr {
        self.stream.local_addr().unwrap()
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Sends without waiting for the answer; returns the correlation id.
    pub fn send<A: Api>(&mut self, request: &A::Request) -> io::Result<i32> {
        let id = self.next_id;
        self.next_id += 1;
        self.send_bytes(&match self.encoding {
            Encoding::MessagePack => frame::<A>(id, request),
            Encoding::Kafka => kafka_frame::<A>(version::<A>(), id, request),
        })?;
        Ok(id)
    }

    pub fn next_event(&mut self) -> io::Result<Event> {
        loop {
            let frame = split_frame(&mut self.received, FRAME_BYTES_MAX);
            if let Some(frame) = frame.map_err(io::Error::other)? {
                return Ok(Event::Frame(frame));
            }
            let mut chunk = [0; 64 * 1024];
            match self.stream.read(&mut chunk) {
                Ok(0) => return Ok(Event::Closed),
                Ok(read) => self.received.extend_from_slice(&chunk[..read]),
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                    return Ok(Event::Closed);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// The next response, which must be one of this API.
    pub fn receive<A: Api>(&mut self) -> io::Result<(i32, Answer<A::Response>)> {
        match self.next_event()? {
            Event::Frame(frame) if self.encoding == Encoding::Kafka => {
                let (id, body) = kafka_response::<A>(version::<A>(), &frame)?;
                Ok((id, Ok(body)))
            }
            Event::Frame(frame) => decode_response::<A>(&frame).map_err(io::Error::other),
            Event::Closed => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Sends a request, and returns the body of its answer. An error of the whole request is an error here too.
    pub fn ask<A: Api>(&mut self, request: &A::Request) -> io::Result<A::Response> {
        let id = self.send::<A>(request)?;
        let (answered, answer) = self.receive::<A>()?;
        assert_eq!(answered, id, "the answer is to another request");
        answer.map_err(io::Error::other)
    }

    /// [`Self::ask`] for requests that must succeed.
    pub fn call<A: Api>(&mut self, request: &A::Request) -> A::Response {
        self.ask::<A>(request)
            .unwrap_or_else(|error| panic!("{}: {error}", A::KEY.name()))
    }

    /// [`Self::send`] in this version of Kafka's encoding.
    pub fn send_in<A: Api>(&mut self, version: i16, request: &A::Request) -> io::Result<()> {
        self.next_id += 1;
        self.send_bytes(&kafka_frame::<A>(version, self.next_id - 1, request))
    }

    /// The answer to [`Self::send_in`].
    pub fn receive_in<A: Api>(&mut self, version: i16) -> io::Result<A::Response> {
        match self.next_event()? {
            Event::Frame(frame) => Ok(kafka_response::<A>(version, &frame)?.1),
            Event::Closed => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// The correlation ids of the next responses.
    pub fn correlation_ids(&mut self, count: usize) -> Vec<i32> {
        let next = |_| match self.next_event().unwrap() {
            Event::Frame(frame) if self.encoding == Encoding::Kafka => {
                i32::from_be_bytes(frame[..4].try_into().unwrap())
            }
            Event::Frame(frame) => response_correlation_id(&frame).unwrap(),
            Event::Closed => panic!("closed before all was answered"),
        };
        (0..count).map(next).collect()
    }

    /// The broker closes the connection without an answer.
    pub fn expect_close(&mut self, after: &str) {
        match self.next_event() {
            Ok(Event::Closed) => {}
            other => panic!("after {after}: {other:?}"),
        }
    }

    /// Nothing more will be sent.
    pub fn half_close(&self) {
        self.stream.shutdown(Shutdown::Write).unwrap();
    }

    /// The same socket, for writes from another thread.
    pub fn writer(&self) -> TcpStream {
        self.stream.try_clone().unwrap()
    }
}

pub fn greeting() -> api_versions::Request {
    api_versions::Request {
        client_software_name: "tests".into(),
        client_software_version: "1".into(),
        ..Default::default()
    }
}

/// A request as bytes, its length in front.
pub fn frame<A: Api>(correlation_id: i32, request: &A::Request) -> Bytes {
    let header = RequestHeader {
        api_key: A::KEY as i16,
        api_version: *A::KEY.versions().end(),
        correlation_id,
        client_id: Some("tests".into()),
    };
    encode_request::<A>(&header, request).unwrap().to_bytes()
}

/// The version that is used on the Kafka listener: the last one of Kafka 4.3 in which topics have names.
fn version<A: Api>() -> i16 {
    let versions = A::KEY
        .kafka_versions()
        .expect("the Kafka listener has the API");
    match A::KEY {
        ApiKey::ApiVersions => 4,
        ApiKey::DeleteGroups => 2,
        ApiKey::TxnOffsetCommit => 5,
        _ => (*versions.end()).min(12),
    }
}

/// A request in Kafka's encoding, its length in front.
pub fn kafka_frame<A: Api>(version: i16, correlation_id: i32, request: &A::Request) -> Bytes {
    let mut out = Encoder::new();
    (A::KEY as i16).encode(&mut out);
    version.encode(&mut out);
    correlation_id.encode(&mut out);
    Some("tests".to_owned()).encode(&mut out);
    out.set_version(version, A::KEY.is_flexible(version));
    if out.is_flexible() {
        out.tagged_count(0);
    }
    request.encode(&mut out);
    out.finish().unwrap().to_bytes()
}

/// The correlation id and the body of a response in Kafka's encoding.
pub fn kafka_response<A: Api>(version: i16, frame: &Bytes) -> io::Result<(i32, A::Response)> {
    let mut input = Decoder::new(frame);
    let correlation_id = i32::decode(&mut input).map_err(io::Error::other)?;
    input.set_version(version, A::KEY.is_flexible(version));
    if A::KEY != ApiKey::ApiVersions {
        let unknown = input.tagged_fields(&mut |_, _| Ok(Tag::Unknown));
        unknown.map_err(io::Error::other)?;
    }
    let body = A::Response::decode(&mut input).map_err(io::Error::other)?;
    input.finish().map_err(io::Error::other)?;
    Ok((correlation_id, body))
}

/// Any bytes with their length in front.
pub fn framed(body: &[u8]) -> Vec<u8> {
    let mut bytes = (body.len() as u32).to_be_bytes().to_vec();
    bytes.extend_from_slice(body);
    bytes
}

/// A MessagePack request that claims any version.
pub fn frame_of_version(request: &Request, version: i16) -> Vec<u8> {
    let message = (request.key() as i16, version, 7, None::<&str>, request);
    framed(&rmp_serde::to_vec(&message).unwrap())
}
