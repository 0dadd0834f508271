//! Receives messages from sockets into a bounded queue. While the queue is full, nothing is read: senders over TCP wait, and
//! the kernel drops the datagrams that exceed its buffer.

use std::convert::Infallible;
use std::future::{Future, pending};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use klamm_connect::Text;
use klamm_platform::platform;
use klamm_transport::{Stream, begins_with_tls};
use rustix::net::sockopt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep};

use super::framing::{Frame, Framer};
use super::incidents::{Incident, Incidents};
use crate::listener::ListenerTls;

/// The most that the queue holds, and what a message counts in addition to its bytes.
const QUEUE_BYTES: usize = 4 << 20;
const MESSAGE_OVERHEAD_BYTES: usize = 256;
const BACKLOG_MAX: usize = 1024;
const READ_BYTES: usize = 16 * 1024;
const DATAGRAM_BYTES_MAX: usize = 65_536;
/// The kernel may grant less.
const UDP_BUFFER_BYTES: usize = 4 << 20;
/// After this silence, the kernel checks whether a sender still exists.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(120);
/// The pause after a socket has failed, for example for lack of descriptors.
const ERROR_PAUSE: Duration = Duration::from_millis(100);
/// When the task stops, a socket is read until it has been quiet for this long.
const STOP_QUIET: Duration = Duration::from_millis(100);
/// This long after the stop, only what has already arrived is read, up to a limit for each socket.
pub const STOP_TIMEOUT: Duration = Duration::from_millis(1500);
const LATE_BYTES_MAX: usize = 4 << 20;
/// How often the kernel is asked for dropped datagrams.
const DROP_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A message in the queue.
pub struct Received {
    pub frame: Frame,
    /// Its IP address.
    pub sender: Text,
    _room: OwnedSemaphorePermit,
}

/// What the sockets of a task share. The queue ends when all clones are dropped.
#[derive(Clone)]
pub struct Intake {
    queue: mpsc::UnboundedSender<Received>,
    room: Arc<Semaphore>,
    /// When the task began to stop.
    stop: watch::Receiver<Option<Instant>>,
    message_bytes_max: usize,
    incidents: Arc<Incidents>,
}

impl Intake {
    pub fn new(
        stop: watch::Receiver<Option<Instant>>,
        message_bytes_max: usize,
        incidents: Incidents,
    ) -> (Intake, mpsc::UnboundedReceiver<Received>) {
        let (queue, receiver) = mpsc::unbounded_channel();
        let intake = Intake {
            queue,
            room: Arc::new(Semaphore::new(QUEUE_BYTES)),
            stop,
            message_bytes_max,
            incidents: Arc::new(incidents),
        };
        (intake, receiver)
    }

    pub async fn receive_udp(self, socket: UdpSocket) {
        let _ = sockopt::set_socket_recv_buffer_size(&socket, UDP_BUFFER_BYTES);
        let count_drops = || {
            if let Some(total) = platform().dropped_datagrams(socket.as_fd()) {
                self.incidents.set_dropped_datagrams(total);
            }
        };
        let watch_drops = async {
            loop {
                count_drops();
                sleep(DROP_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = self.receive_datagrams(&socket) => {}
            () = watch_drops => {}
        }
        count_drops();
    }

    async fn receive_datagrams(&self, socket: &UdpSocket) {
        let (mut buffer, mut late_bytes) = (vec![0; DATAGRAM_BYTES_MAX], 0);
        while let Some(received) = self
            .until_drained(socket.recv_from(&mut buffer), late_bytes)
            .await
        {
            match received {
                Ok((len, sender)) => {
                    late_bytes += self.late(len + MESSAGE_OVERHEAD_BYTES);
                    let bytes = Bytes::copy_from_slice(&buffer[..len]);
                    self.push(Frame::new(bytes, self.message_bytes_max), &address(sender))
                        .await;
                }
                Err(error) => self.pause_after(&error).await,
            }
        }
    }

    /// Connections beyond the limit wait in the kernel's backlog, so their messages aren't lost.
    pub async fn accept_tcp(
        self,
        listener: TcpListener,
        tls: Option<Arc<ListenerTls>>,
        connections_max: usize,
    ) {
        let (mut connections, mut stop) = (JoinSet::new(), self.stop.clone());
        let serve = |(socket, sender)| self.clone().serve(socket, sender, tls.clone());
        while stop.borrow().is_none() {
            let has_room = connections.len() < connections_max;
            if !has_room {
                self.incidents.report(
                    Incident::ConnectionLimit,
                    "max.connections is reached, so further senders wait",
                );
            }
            self.incidents.set_connections(connections.len());
            tokio::select! {
                accepted = listener.accept(), if has_room => match accepted {
                    Ok(accepted) => drop(connections.spawn(serve(accepted))),
                    Err(error) => self.pause_after(&error).await,
                },
                Some(ended) = connections.join_next() => ended.expect("a connection doesn't panic"),
                _ = stop.changed() => break,
            }
        }
        for accepted in close(listener) {
            connections.spawn(serve(accepted));
        }
        connections.join_all().await;
    }

    async fn serve(self, socket: TcpStream, sender: SocketAddr, tls: Option<Arc<ListenerTls>>) {
        let _ = sockopt::set_socket_keepalive(&socket, true);
        let _ = sockopt::set_tcp_keepidle(&socket, KEEPALIVE_AFTER);
        let served = match self
            .until_drained(open_stream(socket, tls.as_deref()), 0)
            .await
        {
            Some(Ok(stream)) => self.read_stream(stream, &address(sender)).await,
            Some(Err(error)) => Err(error),
            None => Ok(()),
        };
        // Health checks send nothing, and many senders close without telling TLS.
        if let Some(error) = served
            .err()
            .filter(|it| it.kind() != io::ErrorKind::UnexpectedEof)
        {
            self.incidents.report(
                Incident::FailedConnection,
                format_args!("the connection from {sender} has failed: {error}"),
            );
        }
    }

    async fn read_stream(&self, stream: Stream, sender: &Text) -> io::Result<()> {
        let (mut framer, mut buffer) = (Framer::new(self.message_bytes_max), BytesMut::new());
        let (mut reader, mut writer) = tokio::io::split(stream);
        // A sender that sees the end of the stream keeps its next messages for another connection.
        let mut announce_stop = pin!(async {
            let _ = self.stop.clone().wait_for(Option::is_some).await;
            let _ = writer.shutdown().await;
            pending::<Infallible>().await
        });
        let mut late_bytes = 0;
        let end = loop {
            if buffer.capacity() - buffer.len() < READ_BYTES / 8 {
                buffer.reserve(READ_BYTES);
            }
            let read = tokio::select! {
                biased;
                never = &mut announce_stop => match never {},
                read = self.until_drained(reader.read_buf(&mut buffer), late_bytes) => read,
            };
            let Some(Ok(len @ 1..)) = read else {
                break read;
            };
            late_bytes += self.late(len);
            while let Some(frame) = framer.next(&mut buffer) {
                self.push(Some(frame), sender).await;
            }
        };
        self.push(framer.finish(buffer, matches!(end, Some(Ok(0)))), sender)
            .await;
        end.transpose().map(drop)
    }

    async fn push(&self, frame: Option<Frame>, sender: &Text) {
        let Some(frame) = frame else { return };
        if frame.is_truncated {
            let cause = "it exceeds max.message.bytes, or its connection has ended";
            self.incidents.report(
                Incident::TruncatedMessage,
                format_args!("a message from {sender} is truncated: {cause}"),
            );
        }
        let cost = (frame.bytes.len() + MESSAGE_OVERHEAD_BYTES).min(QUEUE_BYTES);
        let room = self.room.clone().acquire_many_owned(cost as u32).await;
        // It fails only if the task has been dropped.
        let _ = self.queue.send(Received {
            frame,
            sender: sender.clone(),
            _room: room.expect("the semaphore is never closed"),
        });
    }

    fn is_late(&self) -> bool {
        (self.stop.borrow()).is_some_and(|since| since.elapsed() > STOP_TIMEOUT)
    }

    /// How many of the bytes that were just read count towards [`LATE_BYTES_MAX`].
    fn late(&self, bytes: usize) -> usize {
        if self.is_late() { bytes } else { 0 }
    }

    /// Waits for a socket. `None` if the task is stopping, and the socket is quiet or has had its time.
    async fn until_drained<T>(
        &self,
        operation: impl Future<Output = T>,
        late_bytes: usize,
    ) -> Option<T> {
        if self.is_late() {
            // The time may have passed while the thread was busy. Yielding lets the runtime check the sockets.
            yield_now().await;
            let arrived = (late_bytes < LATE_BYTES_MAX).then(|| operation.now_or_never());
            return arrived.flatten().or_else(|| {
                let message = "the task stops while messages are arriving; some may be lost";
                self.incidents.report(Incident::HurriedStop, message);
                None
            });
        }
        let mut stop = self.stop.clone();
        let quiet = async {
            let _ = stop.wait_for(Option::is_some).await;
            sleep(STOP_QUIET).await;
        };
        tokio::select! {
            biased;
            result = operation => Some(result),
            () = quiet => None,
        }
    }

    async fn pause_after(&self, error: &io::Error) {
        self.incidents.report(
            Incident::FailedSocket,
            format_args!("can't receive: {error}"),
        );
        sleep(ERROR_PAUSE).await;
    }
}

/// Closes a listener, and returns the connections that were waiting. Their senders may have written already.
fn close(listener: TcpListener) -> Vec<(TcpStream, SocketAddr)> {
    let Ok(listener) = listener.into_std() else {
        return Vec::new();
    };
    let accept = || {
        let (socket, sender) = listener.accept()?;
        socket.set_nonblocking(true)?;
        io::Result::Ok((TcpStream::from_std(socket)?, sender))
    };
    (0..BACKLOG_MAX).map_while(|_| accept().ok()).collect()
}

async fn open_stream(socket: TcpStream, tls: Option<&ListenerTls>) -> io::Result<Stream> {
    match tls {
        Some(tls) => tls.accept(socket).await,
        None if begins_with_tls(&socket).await? => Err(io::Error::other(
            "the sender uses TLS, but ssl.certificate.location isn't set",
        )),
        None => Ok(Stream::Plain(socket)),
    }
}

fn address(sender: SocketAddr) -> Text {
    sender.ip().to_canonical().to_string().into()
}
