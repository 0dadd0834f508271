//! A client's socket. A layer between TCP and the requests, such as TLS, would belong here.

use std::io;

use bytes::BytesMut;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::TcpStream;

use klamm_protocol::{try_receive, Pieces};

/// A connected socket.
pub struct Socket(TcpStream);

/// The receiving half.
pub struct SocketReader(OwnedReadHalf);

/// The sending half.
pub struct SocketWriter(OwnedWriteHalf);

impl Socket {
    /// Registers a socket with the current arbiter.
    pub fn from_std(socket: std::net::TcpStream) -> io::Result<Socket> {
        TcpStream::from_std(socket).map(Socket)
    }

    pub fn into_split(self) -> (SocketReader, SocketWriter) {
        let (read_half, write_half) = self.0.into_split();
        (SocketReader(read_half), SocketWriter(write_half))
    }
}

impl SocketReader {
    /// Waits until there is something to read. An idle connection needs no buffer for this.
    pub async fn readable(&self) -> io::Result<()> {
        self.0.readable().await
    }

    /// Reads into the buffer's free capacity. Fails with `WouldBlock` if there is nothing to read.
    pub fn try_read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        try_receive(self.0.as_ref(), buffer)
    }

    /// Whether the kernel has received bytes that aren't read yet.
    pub fn has_unread_bytes(&self) -> bool {
        let socket: &TcpStream = self.0.as_ref();
        rustix::io::ioctl_fionread(socket).is_ok_and(|unread| unread > 0)
    }
}

impl SocketWriter {
    /// After an error, `pieces` contains the rest that wasn't written.
    pub async fn write_all(&mut self, pieces: &mut Pieces) -> io::Result<()> {
        pieces.write_all(&mut self.0).await
    }

    /// Ends the stream to the client.
    pub async fn shutdown(&mut self) -> io::Result<()> {
        self.0.shutdown().await
    }
}
