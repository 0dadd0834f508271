//! A client's socket, with or without TLS.

mod tls;

use std::io;
use std::rc::Rc;

use bytes::BytesMut;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::TcpStream;

use klamm_protocol::{try_receive, Pieces};
use klamm_transport::rustls::Connection;

use tls::Tls;

/// A connected socket that belongs to no thread.
pub struct Socket {
    pub tcp: std::net::TcpStream,
    /// After the handshake.
    pub tls: Option<Box<Connection>>,
}

/// The receiving half.
pub struct SocketReader {
    tcp: OwnedReadHalf,
    tls: Option<Rc<Tls>>,
}

/// The sending half.
pub struct SocketWriter {
    tcp: OwnedWriteHalf,
    tls: Option<Rc<Tls>>,
}

impl Socket {
    /// Registers the socket with the current arbiter.
    pub fn into_split(self) -> io::Result<(SocketReader, SocketWriter)> {
        let (read_half, write_half) = TcpStream::from_std(self.tcp)?.into_split();
        let tls = self.tls.map(|session| Rc::new(Tls::new(*session)));
        let reader = SocketReader {
            tcp: read_half,
            tls: tls.clone(),
        };
        let writer = SocketWriter {
            tcp: write_half,
            tls,
        };
        Ok((reader, writer))
    }
}

impl SocketReader {
    /// Waits until there is something to read. An idle connection needs no buffer for this.
    pub async fn readable(&self) -> io::Result<()> {
        if let Some(tls) = &self.tls {
            tls.yield_if_needed().await;
        }
        match self.has_buffered_bytes() {
            true => Ok(()),
            false => self.tcp.readable().await,
        }
    }

    /// Reads into the buffer's free capacity. Fails with `WouldBlock` if there is nothing to read.
    pub fn try_read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        match &self.tls {
            None => try_receive(self.tcp.as_ref(), buffer),
            Some(tls) => tls.try_read(self.tcp.as_ref(), buffer),
        }
    }

    /// The size of all TLS records since the handshake, whatever they contain. 0 without TLS.
    pub fn tls_bytes_received(&self) -> u64 {
        self.tls.as_ref().map_or(0, |tls| tls.bytes_received())
    }

    /// Whether bytes have arrived that aren't read yet.
    pub fn has_unread_bytes(&self) -> bool {
        let socket: &TcpStream = self.tcp.as_ref();
        self.has_buffered_bytes()
            || rustix::io::ioctl_fionread(socket).is_ok_and(|unread| unread > 0)
    }

    fn has_buffered_bytes(&self) -> bool {
        self.tls
            .as_ref()
            .is_some_and(|tls| tls.has_buffered_bytes())
    }
}

impl SocketWriter {
    /// After an error, `pieces` contains the rest that wasn't written.
    pub async fn write_all(&mut self, pieces: &mut Pieces) -> io::Result<()> {
        match &self.tls {
            None => pieces.write_all(&mut self.tcp).await,
            Some(tls) => tls.write_all(self.tcp.as_ref(), pieces).await,
        }
    }

    /// Ends the stream to the client.
    pub async fn shutdown(&mut self) -> io::Result<()> {
        if let Some(tls) = &self.tls {
            tls.close(self.tcp.as_ref()).await?;
        }
        self.tcp.shutdown().await
    }
}
