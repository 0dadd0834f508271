//! The writing half of a connection. It writes as many responses as possible with each system call.
//!
//! While the client doesn't read and other connections wait for memory, it evicts the records of its responses. If that
//! isn't enough, it closes the connection after a while ([`response_memory`](klamm_api::response_memory)).
//!
//! It also closes the socket. If a socket is closed while it has unread data, or receives more, the kernel resets the
//! connection, and the client may lose responses that it hasn't read. So after the last response the stream to the
//! client ends, and further data from the client is read and dropped for a while. Without any response there is nothing
//! to lose, and the socket is closed at once.

mod backlog;
mod outbox;

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use smallvec::SmallVec;
use thiserror::Error;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, sleep_until};

use super::listener::{ConnectionPermit, ListenerState};
use super::reader::SCARCITY_DIVISOR;
use super::socket::{SocketReader, SocketWriter};
use klamm_api::response_memory::ResponseHold;
use klamm_protocol::Segments;

use backlog::Backlog;
pub use outbox::{Outbox, SharedSocket};

/// The most buffers in one system call.
const SLICES_MAX: usize = 256;
/// The most unsent bytes that the kernel, and TLS, keep for a connection without large buffers.
const SMALL_BUFFER_BYTES: usize = 64 * 1024;
/// A client that reads nothing for this long may no longer hold the space of deleted segments.
const STALL_TIME: Duration = Duration::from_secs(5);

/// For how long, and for how many bytes, a closed connection is still read from.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_BYTES_MAX: usize = 16 * 1024 * 1024;
const LINGER_READ_BYTES: usize = 16 * 1024;

/// A response that waits to be written.
pub struct Outgoing {
    pub segments: Segments,
    /// The request's share of `in_flight_bytes_max`, which is returned when the response is written.
    pub charge: u32,
    pub hold: ResponseHold,
}

/// Writes until the outbox is closed and empty, or until the client has disconnected. Then it closes the socket, and
/// drops the connection's permit.
pub async fn write_and_close(
    shared: Rc<SharedSocket>,
    reader: Rc<SocketReader>,
    outbox: UnboundedReceiver<Outgoing>,
    in_flight: Arc<Semaphore>,
    listener: Arc<ListenerState>,
    peer: SocketAddr,
    _permit: ConnectionPermit,
) {
    let writer = Writer {
        socket: &shared.socket,
        outbox,
        backlog: Backlog::new(&listener.budget.responses),
        buffers: Buffers::Undecided,
        in_flight: &in_flight,
        listener: &listener,
    };
    let written = writer.run().await;
    // Ends all waiting for this connection.
    in_flight.close();
    match written {
        Ok(()) => {}
        Err(Failure::Socket(error)) => return log::debug!("can't write a response: {error}"),
        Err(failure) => return listener.warnings.closed(peer, failure),
    }
    let Some(mut socket) = SharedSocket::into_used(shared) else {
        return;
    };
    let closing = async {
        socket.shutdown().await?;
        drain(&reader).await
    };
    match tokio::time::timeout(LINGER, closing).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => log::debug!("a client has disconnected: {error}"),
        Err(_) => log::debug!("a client keeps its end of a closed connection open"),
    }
}

#[derive(Debug, Error)]
enum Failure {
    #[error(transparent)]
    Socket(#[from] io::Error),
    #[error(
        "the client read a response too slowly while others waited for memory (queued_max_response_bytes)"
    )]
    MemoryScarce,
    #[error("can't read the rest of a response's records: {0}")]
    Records(io::Error),
}

/// How much the kernel and TLS may buffer. It is decided at the first large response.
enum Buffers<'a> {
    Undecided,
    Small,
    Large { _permit: SemaphorePermit<'a> },
}

struct Writer<'a> {
    socket: &'a SocketWriter,
    outbox: UnboundedReceiver<Outgoing>,
    backlog: Backlog<'a>,
    buffers: Buffers<'a>,
    in_flight: &'a Semaphore,
    listener: &'a ListenerState,
}

impl Writer<'_> {
    async fn run(mut self) -> Result<(), Failure> {
        while let Some(first) = self.outbox.recv().await {
            self.take_responses(first);
            self.write_backlog().await?;
        }
        Ok(())
    }

    /// Moves this response and all that are ready to the backlog.
    fn take_responses(&mut self, first: Outgoing) {
        let (mut next, now, mut bytes) = (Some(first), Instant::now(), 0);
        while let Some(outgoing) = next {
            bytes += outgoing.segments.len();
            self.backlog.push(outgoing, now);
            next = self.outbox.try_recv().ok();
        }
        if bytes > SMALL_BUFFER_BYTES && matches!(self.buffers, Buffers::Undecided) {
            self.buffers = match self.listener.budget.large_send_buffers.try_acquire() {
                Ok(_permit) => Buffers::Large { _permit },
                Err(_) => {
                    self.socket.limit_unsent(SMALL_BUFFER_BYTES);
                    Buffers::Small
                }
            };
        }
    }

    async fn write_backlog(&mut self) -> Result<(), Failure> {
        let timeout = self.listener.limits.idle_timeout;
        // For the oldest response, from when the socket was first full.
        let mut deadline = None;
        while !self.backlog.is_empty() || self.socket.has_buffered_bytes() {
            self.backlog.load_next().await.map_err(Failure::Records)?;
            let is_from_file = self.backlog.sendable().is_some();
            match self.try_write() {
                Ok(written) => {
                    let charges = self.backlog.advance(written);
                    if charges > 0 {
                        self.in_flight.add_permits(charges);
                        deadline = None;
                    }
                    match is_from_file {
                        // Sending from a file takes as long as dozens of small requests, so other connections get their turn.
                        true => tokio::task::yield_now().await,
                        false => tokio::task::consume_budget().await,
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let deadline = *deadline.get_or_insert_with(|| Instant::now() + timeout);
                    // Without the box, each idle connection would have room for the timers.
                    Box::pin(self.wait(deadline)).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Returns how many bytes it has written from memory.
    fn try_write(&mut self) -> io::Result<usize> {
        if let Some(records) = self.backlog.sendable() {
            return self
                .socket
                .try_send(|socket| records.send(socket))
                .map(|()| 0);
        }
        let slices: SmallVec<[IoSlice<'_>; 8]> = self.backlog.slices().take(SLICES_MAX).collect();
        self.socket.try_write(&slices)
    }

    /// Handles the next event while the socket is full.
    async fn wait(&mut self, deadline: Instant) -> Result<(), Failure> {
        let budget = &self.listener.budget.responses;
        let timeout = self.listener.limits.frame_timeout / SCARCITY_DIVISOR;
        tokio::select! {
            ready = self.socket.writable() => ready?,
            Some(next) = self.outbox.recv() => self.take_responses(next),
            () = self.backlog.eviction_due() => self.backlog.evict(),
            () = self.backlog.overdue(&budget.records, timeout) => return Err(Failure::MemoryScarce),
            () = self.backlog.overdue(&budget.other, timeout) => return Err(Failure::MemoryScarce),
            () = sleep(STALL_TIME) => self.backlog.release_deleted().await.map_err(Failure::Records)?,
            () = sleep_until(deadline) => return Err(Failure::Socket(io::ErrorKind::TimedOut.into())),
        }
        Ok(())
    }
}

/// Reads and drops data until the client ends its stream too.
async fn drain(socket: &SocketReader) -> io::Result<()> {
    let mut ignored = BytesMut::with_capacity(LINGER_READ_BYTES);
    let mut total = 0;
    while total < LINGER_BYTES_MAX {
        socket.readable().await?;
        ignored.clear();
        match socket.try_read(&mut ignored) {
            Ok(0) => return Ok(()),
            Ok(read) => total += read,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
