//! The write loop and the read loop of an open connection, whichever side has opened it.
//!
//! One sends the queued messages in as few writes as possible, the other hands received ones to their handlers. Each
//! side sends something at least once in [`Timing::alive_interval`], and closes the connection if it receives nothing
//! for [`Timing::silence`].

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::timeout;

use super::handlers::{Handlers, PeerReceiver};
use super::session::{CALLS_MAX, NextWrite, Received, Session};
use super::tls::TlsRecords;
use klamm_model::lock;
use klamm_protocol::frame::FRAME_LENGTH_BYTES;
use klamm_protocol::peer::{
    CallError, CallErrorCode, FrameReader, FrameWriter, Kind, Lane, Message, Outgoing,
    PeerFrameError, Refusal,
};
use klamm_protocol::{Segments, try_receive};

/// Requests of one kind on one control link that are handled at the same time. More are refused. A data link takes as
/// many as its peer can send.
const CONTROL_REQUESTS_MAX: usize = 64;
/// The size of a read. It grows while reads fill it.
const READ_BYTES_MIN: usize = 8 * 1024;
const READ_BYTES_MAX: usize = 256 * 1024;
/// Up to here the buffer is allocated for the length that a frame announces. Beyond it the buffer grows as the bytes
/// come.
const TRUSTED_FRAME_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Heartbeats and timeouts.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// How often a connection sends something at least.
    pub alive_interval: Duration,
    /// A control link that receives nothing for this long is down. Also the timeout for connecting, with the handshake.
    pub silent_after: Duration,
    /// The same for a data link. It should be longer, since its thread may be blocked by partitions that wait for the
    /// disk, and the control link already tells whether the node is alive.
    pub data_silent_after: Duration,
}

impl Timing {
    /// How long a link of this lane may be silent.
    pub fn silence(&self, lane: Lane) -> Duration {
        match lane {
            Lane::Control => self.silent_after,
            _ => self.data_silent_after,
        }
    }
}

/// Why a connection has ended.
#[derive(Debug, Error)]
pub enum Ended {
    #[error("the peer closed the connection")]
    ByPeer,
    #[error("the peer closed the connection: {0}")]
    Goodbye(Refusal),
    #[error("this node closed the connection")]
    ByUs,
    #[error("nothing was received for {0:?}")]
    Silent(Duration),
    #[error(transparent)]
    Unreadable(#[from] PeerFrameError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A connection after its handshake.
pub struct Connection {
    pub socket: TcpStream,
    /// `None` for plaintext.
    pub tls: Option<TlsRecords>,
    /// Bytes that were received with the end of the handshake.
    pub buffer: BytesMut,
    pub writer: FrameWriter,
    pub reader: FrameReader,
}

/// Runs until the connection ends.
pub async fn drive(
    connection: Connection,
    session: &Arc<Session>,
    handlers: &Handlers,
    timing: Timing,
) -> Ended {
    let (read_half, mut write_half) = connection.socket.into_split();
    let tls = connection.tls.as_ref();
    let reader = Reader {
        session,
        handlers,
        requests: Requests::default(),
        receiver: None,
        socket: read_half,
        tls,
        frames: connection.reader,
        buffer: connection.buffer,
        read_bytes: READ_BYTES_MIN,
        silent_after: timing.silence(session.lane()),
    };
    let written = write_all(
        session,
        &mut write_half,
        tls,
        connection.writer,
        timing.alive_interval,
    );
    tokio::select! {
        ended = reader.read_all() => ended,
        ended = written => ended,
    }
}

async fn write_all(
    session: &Session,
    socket: &mut OwnedWriteHalf,
    tls: Option<&TlsRecords>,
    mut frames: FrameWriter,
    alive_interval: Duration,
) -> Ended {
    let mut messages = Vec::new();
    loop {
        let bytes = match session.take(&mut messages) {
            NextWrite::Messages(bytes) => bytes,
            NextWrite::End => return Ended::ByUs,
            NextWrite::Nothing => {
                if timeout(alive_interval, session.woken()).await.is_ok() {
                    continue;
                }
                messages.push(Outgoing::KeepAlive);
                0
            }
        };
        let count = messages.len();
        for message in messages.drain(..) {
            frames.put(message);
        }
        if let Err(error) = send(&mut frames, socket, tls).await {
            return ended_by(error);
        }
        session.written(count, bytes);
    }
}

/// Writes all frames that have been put.
pub async fn send(
    frames: &mut FrameWriter,
    socket: &mut OwnedWriteHalf,
    tls: Option<&TlsRecords>,
) -> io::Result<()> {
    match tls {
        None => frames.pieces().write_all(socket).await,
        Some(tls) => tls.write_all(frames.pieces(), socket.as_ref()).await,
    }
}

/// A reset means that the peer has closed the connection too, with unread bytes in its socket.
fn ended_by(error: io::Error) -> Ended {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::ConnectionAborted => Ended::ByPeer,
        _ => Ended::Io(error),
    }
}

struct Reader<'a> {
    session: &'a Arc<Session>,
    handlers: &'a Handlers,
    requests: Requests,
    /// `None` until one is registered.
    receiver: Option<Arc<dyn PeerReceiver>>,
    socket: OwnedReadHalf,
    tls: Option<&'a TlsRecords>,
    frames: FrameReader,
    buffer: BytesMut,
    read_bytes: usize,
    silent_after: Duration,
}

impl Reader<'_> {
    async fn read_all(mut self) -> Ended {
        loop {
            let buffered = self.buffer.len();
            if let Err(ended) = self.deliver().await {
                return ended;
            }
            if buffered - self.buffer.len() >= READ_BYTES_MAX {
                // Followers then take these records before the next ones are read, which saves memory.
                tokio::task::yield_now().await;
            }
            self.session.may_read().await;
            if let Err(ended) = self.read().await {
                return ended;
            }
        }
    }

    /// Hands all complete messages to their handlers.
    async fn deliver(&mut self) -> Result<(), Ended> {
        let mut one_way: Vec<Received> = Vec::new();
        let mut count = 0;
        let end = loop {
            match self.frames.next(&mut self.buffer) {
                Ok(None) => break None,
                Ok(Some(message)) => {
                    count += 1;
                    match message {
                        Message::Request { id, kind, body } => self.serve(id, kind, body),
                        Message::Answer { id, outcome } => self.session.complete_call(id, outcome),
                        Message::OneWay { kind, body } => {
                            one_way.push(self.session.received(kind, body));
                        }
                        Message::KeepAlive => {}
                        Message::Close(refusal) => break Some(Ended::Goodbye(refusal)),
                    }
                }
                Err(error) => break Some(error.into()),
            }
        };
        self.session.count_received(count, 0);
        if !one_way.is_empty() {
            let receiver = match self.receiver.take() {
                Some(receiver) => receiver,
                None => self.handlers.receiver().await,
            };
            receiver.receive(self.session, one_way);
            self.receiver = Some(receiver);
        }
        end.map_or(Ok(()), Err)
    }

    fn serve(&self, id: u64, kind: Kind, body: Bytes) {
        let mut reply = Reply {
            session: self.session.clone(),
            id,
            outcome: None,
        };
        let Some(service) = self.handlers.service(kind) else {
            let message = format!("requests of kind {kind} aren't supported");
            reply.outcome = Some(Err(CallError::new(CallErrorCode::NotServed, message)));
            return;
        };
        let Some(permit) = self.requests.permit(kind, self.session.lane()) else {
            reply.outcome = Some(Err(CallError::new(CallErrorCode::Overloaded, "")));
            return;
        };
        let from = *self.session.peer();
        actix_rt::spawn(async move {
            reply.outcome = Some(service.call(from, body).await);
            drop((reply, permit));
        });
    }

    async fn read(&mut self) -> Result<(), Ended> {
        if self.buffer.is_empty() {
            // An idle connection holds no memory.
            self.buffer = BytesMut::new();
        }
        loop {
            let readable = timeout(self.silent_after, self.socket.readable()).await;
            readable.map_err(|_| Ended::Silent(self.silent_after))??;
            self.make_room();
            let (socket, free) = (
                self.socket.as_ref(),
                self.buffer.capacity() - self.buffer.len(),
            );
            let (room, received) = match self.tls {
                None => (free, try_receive(socket, &mut self.buffer)),
                Some(tls) => {
                    let room = TlsRecords::read_bytes(free);
                    (room, tls.try_receive(socket, room, &mut self.buffer))
                }
            };
            match received {
                Ok(0) => return Err(Ended::ByPeer),
                Ok(read) => {
                    self.adapt(read, room);
                    self.session.count_received(0, read);
                    // If decrypting is slower than the peer, the socket never makes this task wait.
                    if self.tls.is_some() && read == room {
                        tokio::task::yield_now().await;
                    }
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
                Err(error) => return Err(ended_by(error)),
            }
        }
    }

    /// Reserves room for the rest of the current frame, up to [`TRUSTED_FRAME_BYTES_MAX`].
    fn make_room(&mut self) {
        let frame = match self.buffer.first_chunk::<FRAME_LENGTH_BYTES>() {
            Some(prefix) => (u32::from_be_bytes(*prefix) as usize).saturating_add(prefix.len()),
            None => 0,
        };
        let trusted = frame.min(TRUSTED_FRAME_BYTES_MAX.max(2 * self.buffer.len()));
        let missing = trusted.saturating_sub(self.buffer.len());
        // Room beyond the end of a frame isn't worth copying the part that has arrived, but TLS needs it for whole records.
        if missing == 0 || self.tls.is_some() || self.buffer.capacity() < trusted {
            self.buffer.reserve(missing.max(self.read_bytes));
        }
    }

    fn adapt(&mut self, read: usize, room: usize) {
        if read == room {
            self.read_bytes = (2 * self.read_bytes).min(READ_BYTES_MAX);
        } else if read < self.read_bytes / 4 {
            self.read_bytes = (self.read_bytes / 2).max(READ_BYTES_MIN);
        }
    }
}

/// Sends the answer to a request when it is dropped, so there is one even if the service panics.
struct Reply {
    session: Arc<Session>,
    id: u64,
    outcome: Option<Result<Segments, CallError>>,
}

impl Drop for Reply {
    fn drop(&mut self) {
        let outcome = self.outcome.take().unwrap_or_else(|| {
            let message = "the service failed before it could answer";
            Err(CallError::new(CallErrorCode::Lost, message))
        });
        self.session.answer(self.id, outcome);
    }
}

/// The number of unanswered requests of each kind.
#[derive(Clone, Default)]
struct Requests(Arc<Mutex<HashMap<Kind, usize>>>);

struct Permit {
    requests: Requests,
    kind: Kind,
}

impl Requests {
    fn permit(&self, kind: Kind, lane: Lane) -> Option<Permit> {
        let count_max = match lane {
            Lane::Control => CONTROL_REQUESTS_MAX,
            _ => CALLS_MAX,
        };
        let mut counts = lock(&self.0);
        let count = counts.entry(kind).or_default();
        if *count >= count_max {
            return None;
        }
        *count += 1;
        Some(Permit {
            requests: self.clone(),
            kind,
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut counts = lock(&self.requests.0);
        if let Some(count) = counts.get_mut(&self.kind) {
            *count -= 1;
        }
    }
}
