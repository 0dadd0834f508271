//! [`Wire`]: messages over a socket.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use klamm_transport::{Stream, explain};
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::time::{Instant, timeout_at};

use super::SqlError;

/// A tag and a length.
const HEADER_BYTES: usize = 5;
/// The server's own limit.
const MESSAGE_BYTES_MAX: usize = 1 << 30;
/// The buffer grows by the second number when it has less room than the first.
const ROOM_BYTES_MIN: usize = 16 * 1024;
const READ_BYTES: usize = 128 * 1024;

/// The first bytes of the server's messages.
pub mod tag {
    pub const AUTHENTICATION: u8 = b'R';
    pub const COMMAND_COMPLETE: u8 = b'C';
    pub const COPY_BOTH: u8 = b'W';
    pub const COPY_DATA: u8 = b'd';
    pub const COPY_DONE: u8 = b'c';
    pub const DATA_ROW: u8 = b'D';
    pub const ERROR: u8 = b'E';
    pub const PARAMETER_STATUS: u8 = b'S';
    pub const READY: u8 = b'Z';
}

/// Writes and reads at the same time, since a server whose answers aren't read stops reading requests.
pub struct Wire {
    stream: Stream,
    incoming: BytesMut,
    outgoing: BytesMut,
    /// How long the server may be silent.
    pub timeout: Duration,
    /// When the current wait began. It survives the cancellation of [`Wire::exchange`].
    waiting_since: Option<Instant>,
}

impl Wire {
    pub fn new(stream: Stream, timeout: Duration) -> Wire {
        Wire {
            stream,
            incoming: BytesMut::new(),
            outgoing: BytesMut::new(),
            timeout,
            waiting_since: None,
        }
    }

    /// The messages that will be sent during the next wait.
    pub fn outgoing(&mut self) -> &mut BytesMut {
        &mut self.outgoing
    }

    /// The tag and the body of the next message.
    pub async fn receive(&mut self) -> Result<(u8, Bytes), SqlError> {
        loop {
            if let Some(message) = self.buffered()? {
                return Ok(message);
            }
            self.exchange().await?;
        }
    }

    /// The next message, if all of it has arrived.
    pub fn buffered(&mut self) -> Result<Option<(u8, Bytes)>, SqlError> {
        let Some(&[tag, ref length @ ..]) = self.incoming.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize + 1;
        if !(HEADER_BYTES..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(SqlError::malformed(
                "something that isn't PostgreSQL's protocol; check the port",
            ));
        }
        if self.incoming.len() < length {
            return Ok(None);
        }
        self.incoming.advance(HEADER_BYTES);
        Ok(Some((
            tag,
            self.incoming.split_to(length - HEADER_BYTES).freeze(),
        )))
    }

    /// Sends, and waits until more bytes have arrived. It may be cancelled.
    pub async fn exchange(&mut self) -> Result<(), SqlError> {
        if self.incoming.capacity() - self.incoming.len() < ROOM_BYTES_MIN {
            self.incoming.reserve(READ_BYTES.max(self.incoming.len()));
        }
        let deadline = *self.waiting_since.get_or_insert_with(Instant::now) + self.timeout;
        let read = poll_fn(|context| {
            // If the server has closed the connection, its reason may still be there to read.
            let written = self.poll_send(context);
            match pin!(self.stream.read_buf(&mut self.incoming)).poll(context) {
                Poll::Pending => written?,
                read => return read,
            }
            Poll::Pending
        });
        let read = timeout_at(deadline, read).await;
        self.waiting_since = None;
        let cause = match read {
            Ok(Ok(0)) => "the server has closed the connection".into(),
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => format!("the connection has failed: {}", explain(&error)),
            Err(_) => format!("the server hasn't answered for {:?}", self.timeout),
        };
        Err(SqlError::disconnected(cause))
    }

    /// Writes as much as the socket takes.
    fn poll_send(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        while !self.outgoing.is_empty() {
            match Pin::new(&mut self.stream).poll_write(context, &self.outgoing)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => self.outgoing.advance(written),
                Poll::Pending => return Ok(()),
            }
        }
        let _ = Pin::new(&mut self.stream).poll_flush(context)?;
        Ok(())
    }
}

/// Says goodbye if the socket takes it at once, so that the server doesn't log a lost connection.
impl Drop for Wire {
    fn drop(&mut self) {
        if self.outgoing.is_empty() {
            postgres_protocol::message::frontend::terminate(&mut self.outgoing);
            let _ = self.poll_send(&mut Context::from_waker(std::task::Waker::noop()));
        }
    }
}
