//! A client's socket: TCP with or without TLS, or one within this process.

mod tls;

use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::{TcpStream, UnixStream, tcp, unix};
use tokio::time::timeout;

use klamm_actors::peer::Checksummed;
use klamm_platform::platform;
use klamm_protocol::try_receive;
use klamm_transport::rustls::Connection;

use tls::Tls;

/// A connected socket that belongs to no thread.
pub trait Socket: Send + 'static {
    /// Registers the socket with the current arbiter.
    fn into_split(self) -> io::Result<(SocketReader, SocketWriter)>;

    /// `None` if the client is in this process.
    fn tcp(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

/// A socket to another process.
pub struct TcpSocket {
    pub tcp: std::net::TcpStream,
    /// After the handshake.
    pub tls: Option<Box<Connection>>,
}

/// The receiving half.
pub enum SocketReader {
    Plain(Arc<tcp::OwnedReadHalf>),
    Tls(Arc<tcp::OwnedReadHalf>, Rc<Tls>),
    Local(unix::OwnedReadHalf),
}

/// The sending half.
pub enum SocketWriter {
    Plain(tcp::OwnedWriteHalf),
    Tls(tcp::OwnedWriteHalf, Rc<Tls>),
    Local(unix::OwnedWriteHalf),
}

impl Socket for TcpSocket {
    fn into_split(self) -> io::Result<(SocketReader, SocketWriter)> {
        let (reader, writer) = TcpStream::from_std(self.tcp)?.into_split();
        let reader = Arc::new(reader);
        Ok(match self.tls.map(|session| Rc::new(Tls::new(*session))) {
            None => (SocketReader::Plain(reader), SocketWriter::Plain(writer)),
            Some(tls) => (
                SocketReader::Tls(reader, tls.clone()),
                SocketWriter::Tls(writer, tls),
            ),
        })
    }

    fn tcp(&self) -> Option<BorrowedFd<'_>> {
        Some(self.tcp.as_fd())
    }
}

impl Socket for std::os::unix::net::UnixStream {
    fn into_split(self) -> io::Result<(SocketReader, SocketWriter)> {
        let (reader, writer) = UnixStream::from_std(self)?.into_split();
        Ok((SocketReader::Local(reader), SocketWriter::Local(writer)))
    }
}

impl Socket for Checksummed {
    fn into_split(self) -> io::Result<(SocketReader, SocketWriter)> {
        let (reader, writer) = self.open()?.into_split();
        Ok((SocketReader::Local(reader), SocketWriter::Local(writer)))
    }

    fn tcp(&self) -> Option<BorrowedFd<'_>> {
        Some(Checksummed::tcp(self).as_fd())
    }
}

/// While it exists, a few bytes don't make its socket readable.
struct LowWaterMark<'a>(BorrowedFd<'a>);

impl LowWaterMark<'_> {
    fn raise(socket: BorrowedFd<'_>, bytes: u16) -> Option<LowWaterMark<'_>> {
        platform().set_readable_from(socket, bytes).ok()?;
        Some(LowWaterMark(socket))
    }
}

impl Drop for LowWaterMark<'_> {
    fn drop(&mut self) {
        if let Err(error) = platform().set_readable_from(self.0, 1) {
            log::error!("can't lower a socket's low-water mark, so its client may wait: {error}");
        }
    }
}

impl SocketReader {
    /// `None` if it reads from a local socket.
    pub fn tcp(&self) -> Option<&Arc<tcp::OwnedReadHalf>> {
        match self {
            SocketReader::Plain(tcp) | SocketReader::Tls(tcp, _) => Some(tcp),
            SocketReader::Local(_) => None,
        }
    }

    /// Waits until there is something to read. An idle connection needs no buffer for this.
    pub async fn readable(&self) -> io::Result<()> {
        match self {
            SocketReader::Plain(tcp) => tcp.readable().await,
            SocketReader::Tls(tcp, tls) => {
                tls.yield_if_needed().await;
                match tls.has_buffered_bytes() {
                    true => Ok(()),
                    false => tcp.readable().await,
                }
            }
            SocketReader::Local(socket) => socket.readable().await,
        }
    }

    /// Waits until this many bytes have arrived, but no longer than `time_max`. Fewer bytes don't wake the thread.
    /// Where that isn't possible, it returns at once.
    pub async fn gather(&self, bytes: u16, time_max: Duration) {
        let tcp = self.tcp().map(|tcp| (**tcp).as_ref().as_fd());
        if let Some(_raised) = tcp.and_then(|tcp| LowWaterMark::raise(tcp, bytes)) {
            // The next read reports an error of the socket.
            let _ = timeout(time_max, self.readable()).await;
        }
    }

    /// Reads into the buffer's free capacity. Fails with `WouldBlock` if there is nothing to read.
    pub fn try_read(&self, buffer: &mut BytesMut) -> io::Result<usize> {
        match self {
            SocketReader::Plain(tcp) => try_receive((**tcp).as_ref(), buffer),
            SocketReader::Tls(tcp, tls) => tls.try_read((**tcp).as_ref(), buffer),
            SocketReader::Local(socket) => socket.try_read_buf(buffer),
        }
    }

    /// The size of all TLS records since the handshake, whatever they contain. 0 without TLS.
    pub fn tls_bytes_received(&self) -> u64 {
        match self {
            SocketReader::Tls(_, tls) => tls.bytes_received(),
            SocketReader::Plain(_) | SocketReader::Local(_) => 0,
        }
    }

    /// Whether bytes have arrived that aren't read yet.
    pub fn has_unread_bytes(&self) -> bool {
        let socket = match self {
            SocketReader::Tls(_, tls) if tls.has_buffered_bytes() => return true,
            SocketReader::Plain(tcp) | SocketReader::Tls(tcp, _) => (**tcp).as_ref().as_fd(),
            SocketReader::Local(socket) => socket.as_ref().as_fd(),
        };
        rustix::io::ioctl_fionread(socket).is_ok_and(|unread| unread > 0)
    }
}

impl SocketWriter {
    /// Waits until a write may succeed.
    pub async fn writable(&self) -> io::Result<()> {
        match self {
            SocketWriter::Plain(tcp) | SocketWriter::Tls(tcp, _) => tcp.writable().await,
            SocketWriter::Local(socket) => socket.writable().await,
        }
    }

    /// Returns how many bytes it has taken. Fails with `WouldBlock` if the socket is full.
    pub fn try_write(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            SocketWriter::Plain(tcp) => tcp.try_write_vectored(slices),
            SocketWriter::Tls(tcp, tls) => tls.try_write(tcp.as_ref(), slices),
            SocketWriter::Local(socket) => socket.try_write_vectored(slices),
        }
    }

    /// Lets `send` write to the socket itself, unless that is full or has TLS.
    pub fn try_send(&self, send: impl FnOnce(BorrowedFd<'_>) -> io::Result<()>) -> io::Result<()> {
        match self {
            SocketWriter::Plain(tcp) => {
                let socket = tcp.as_ref();
                socket.try_io(Interest::WRITABLE, || send(socket.as_fd()))
            }
            SocketWriter::Local(local) => {
                let socket = local.as_ref();
                socket.try_io(Interest::WRITABLE, || send(socket.as_fd()))
            }
            SocketWriter::Tls(..) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Whether it has taken bytes that only the next write sends. That write may be empty.
    pub fn has_buffered_bytes(&self) -> bool {
        matches!(self, SocketWriter::Tls(_, tls) if tls.has_unsent_records())
    }

    /// Limits what the kernel and TLS each keep while the client doesn't read.
    pub fn limit_unsent(&self, bytes: usize) {
        if let SocketWriter::Tls(_, tls) = self {
            tls.limit_unsent(bytes);
        }
        if let SocketWriter::Plain(tcp) | SocketWriter::Tls(tcp, _) = self
            && let Err(error) = platform().limit_unsent(tcp.as_ref().as_fd(), bytes as u32)
        {
            log::debug!("can't limit a socket's send buffer: {error}");
        }
    }

    /// Ends the stream to the client.
    pub async fn shutdown(&mut self) -> io::Result<()> {
        match self {
            SocketWriter::Plain(tcp) => tcp.shutdown().await,
            SocketWriter::Tls(tcp, tls) => {
                tls.close(tcp.as_ref()).await?;
                tcp.shutdown().await
            }
            SocketWriter::Local(socket) => socket.shutdown().await,
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
pub(crate) mod tests {
    use std::io::Write;
    use std::net;
    use std::pin::pin;

    use super::*;

    const WAIT_MAX: Duration = Duration::from_secs(30);
    const MOMENT: Duration = Duration::from_millis(20);

    /// The client's end, and the broker's halves.
    pub fn connect() -> (net::TcpStream, SocketReader, SocketWriter) {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (tcp, _) = listener.accept().unwrap();
        tcp.set_nonblocking(true).unwrap();
        let (reader, writer) = TcpSocket { tcp, tls: None }.into_split().unwrap();
        (client, reader, writer)
    }

    #[actix_rt::test]
    async fn bytes_gather_until_there_are_enough() {
        let (mut client, reader, _writer) = connect();
        let mut gathering = pin!(reader.gather(4, 2 * WAIT_MAX));
        assert!(timeout(MOMENT, &mut gathering).await.is_err());
        client.write_all(b"abc").unwrap();
        assert!(timeout(MOMENT, &mut gathering).await.is_err());
        client.write_all(b"d").unwrap();
        timeout(WAIT_MAX, gathering).await.unwrap();
    }

    #[actix_rt::test]
    async fn too_few_bytes_are_readable_after_the_time_is_over_or_the_wait_is_cancelled() {
        let (mut client, reader, _writer) = connect();
        for (time_max, cancelled_after) in [(MOMENT, WAIT_MAX), (WAIT_MAX, MOMENT)] {
            let gathering = timeout(cancelled_after, reader.gather(4, time_max));
            let writing = async { client.write_all(b"abc").unwrap() };
            let (gathered, ()) = tokio::join!(biased; gathering, writing);
            assert_eq!(gathered.is_ok(), time_max < cancelled_after);
            timeout(WAIT_MAX, reader.readable()).await.unwrap().unwrap();
            assert_eq!(reader.try_read(&mut BytesMut::with_capacity(9)).unwrap(), 3);
        }
    }
}
