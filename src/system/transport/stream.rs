//! A TCP connection, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, Join, ReadBuf, Take, join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::TlsStream;

use super::certificate::Validity;
use super::subject::subject;

/// The first byte of a TLS handshake. As the first byte of a frame's length it would mean more than 350 MiB.
const HANDSHAKE_RECORD: u8 = 0x16;
/// From RFC 9266.
const CHANNEL_BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// A socket from which only so many bytes are read.
pub type LimitedSocket = Join<Take<OwnedReadHalf>, OwnedWriteHalf>;

pub(crate) fn limited(socket: TcpStream, bytes_max: u64) -> LimitedSocket {
    let (reader, writer) = socket.into_split();
    join(reader.take(bytes_max), writer)
}

fn unlimited(socket: LimitedSocket) -> TcpStream {
    let (reader, writer) = socket.into_inner();
    (reader.into_inner().reunite(writer)).expect("they are the halves of one socket")
}

/// An open connection. With TLS, written bytes may stay in a buffer until they are flushed.
#[derive(Debug)]
pub enum Stream {
    /// Not encrypted.
    Plain(TcpStream),
    /// After the handshake.
    Tls(Box<TlsStream<LimitedSocket>>),
}

/// Waits for the first byte, without consuming it, and tells whether it begins a TLS handshake.
pub async fn begins_with_tls(socket: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match socket.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(first == [HANDSHAKE_RECORD]),
    }
}

impl Stream {
    /// The socket, for its options and addresses.
    pub fn tcp(&self) -> &TcpStream {
        match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(stream) => stream.get_ref().0.writer().as_ref(),
        }
    }

    /// Whether the connection is encrypted.
    pub fn is_tls(&self) -> bool {
        matches!(self, Stream::Tls(_))
    }

    /// A value that only the two ends of this TLS session know. If a proxy ends TLS, each side has another one.
    pub fn channel_binding(&self) -> Option<[u8; 32]> {
        let Stream::Tls(stream) = self else {
            return None;
        };
        let (value, label, context) = ([0; 32], CHANNEL_BINDING_LABEL, Some(&[][..]));
        let exported = match &**stream {
            TlsStream::Client(it) => it.get_ref().1.export_keying_material(value, label, context),
            TlsStream::Server(it) => it.get_ref().1.export_keying_material(value, label, context),
        };
        Some(exported.expect("the handshake is complete"))
    }

    /// The subject of the other side's certificate, in the form of RFC 2253.
    pub fn peer_subject(&self) -> Option<String> {
        subject(self.peer_certificate()?)
    }

    /// When the other side's certificate expires.
    pub fn peer_expiry(&self) -> Option<SystemTime> {
        Some(Validity::of(self.peer_certificate()?)?.end)
    }

    fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        match self {
            Stream::Plain(_) => None,
            Stream::Tls(stream) => stream.get_ref().1.peer_certificates()?.first(),
        }
    }

    /// The socket and the state of TLS, for a caller that reads and writes records itself.
    pub fn into_parts(self) -> (TcpStream, Option<rustls::Connection>) {
        match self {
            Stream::Plain(socket) => (socket, None),
            Stream::Tls(stream) => match *stream {
                TlsStream::Client(stream) => {
                    let (socket, session) = stream.into_inner();
                    (unlimited(socket), Some(session.into()))
                }
                TlsStream::Server(stream) => {
                    let (socket, session) = stream.into_inner();
                    (unlimited(socket), Some(session.into()))
                }
            },
        }
    }
}

macro_rules! delegate {
    ($stream:ident.$method:ident($($argument:ident),*)) => {
        match $stream.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).$method($($argument),*),
            Stream::Tls(stream) => Pin::new(&mut **stream).$method($($argument),*),
        }
    };
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        delegate!(self.poll_read(context, buffer))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        delegate!(self.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        delegate!(self.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_shutdown(context))
    }
}
