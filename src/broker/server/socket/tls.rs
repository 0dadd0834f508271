//! Reads and writes the records of a TLS session.
//!
//! The reader and the writer of a connection run on one thread, so they share the session without a lock. rustls would
//! read 4 KiB with each system call, so the bytes are read into a larger buffer first. Records that reading leaves to be
//! sent, such as a key update, go with the next response.

use std::cell::{Cell, RefCell};
use std::io::{self, BufRead, IoSlice, Write};

use bytes::{Buf, BytesMut};
use tokio::net::TcpStream;

use klamm_protocol::try_receive;
use klamm_transport::rustls::Connection;
use klamm_transport::{flush_records, try_flush_records};

/// The largest record. A read takes this much more than the caller has room for, so that it can fill that room.
const RECORD_BYTES: usize = 17 * 1024;
/// The most bytes in a row that may carry no data. rustls would keep 64 KiB of an unfinished message of the handshake.
const BYTES_WITHOUT_DATA_MAX: usize = 24 * 1024;
/// What stays in the CPU's cache.
const READ_BYTES_MAX: usize = 256 * 1024;
/// The most bytes that are encrypted before they are written.
const WRITE_BYTES_MAX: usize = 256 * 1024;

pub struct Tls {
    session: RefCell<Connection>,
    /// Read from the socket, and not decrypted yet.
    incoming: RefCell<BytesMut>,
    /// The last read has given much less than it took. Records with little data cost time, and no limit counts them.
    should_yield: Cell<bool>,
    /// What the session has taken since it last gave data.
    bytes_without_data: Cell<usize>,
    /// What the session has taken since the handshake.
    bytes_received: Cell<u64>,
}

impl Tls {
    pub fn new(mut session: Connection) -> Tls {
        session.set_buffer_limit(Some(WRITE_BYTES_MAX));
        Tls {
            session: RefCell::new(session),
            incoming: RefCell::default(),
            should_yield: Cell::new(false),
            bytes_without_data: Cell::new(0),
            bytes_received: Cell::new(0),
        }
    }

    /// Lets the thread's other tasks run, if this connection's records have had little in them.
    pub async fn yield_if_needed(&self) {
        if self.should_yield.take() {
            tokio::task::yield_now().await;
        }
    }

    pub fn bytes_received(&self) -> u64 {
        self.bytes_received.get()
    }

    /// Whether a read may return something although the socket has nothing.
    pub fn has_buffered_bytes(&self) -> bool {
        !self.incoming.borrow().is_empty() || !self.session.borrow().wants_read()
    }

    /// Fills the buffer's free capacity as far as possible. Fails with `WouldBlock` if there is nothing to read.
    pub fn try_read(&self, socket: &TcpStream, buffer: &mut BytesMut) -> io::Result<usize> {
        let before = buffer.len();
        let mut decrypted_bytes = 0;
        let filled = self.fill(socket, buffer, &mut decrypted_bytes);
        self.should_yield
            .set(decrypted_bytes > 2 * (buffer.len() - before));
        let mut incoming = self.incoming.borrow_mut();
        if incoming.is_empty() {
            // An idle connection keeps no memory.
            *incoming = BytesMut::new();
        }
        match (filled, buffer.len() - before) {
            (Err(error), 0) => Err(error),
            // The next read finds an error again, or the end of the stream.
            (_, read) => Ok(read),
        }
    }

    /// Succeeds when the buffer is full or the stream has ended. It reads from the socket at most once.
    fn fill(
        &self,
        socket: &TcpStream,
        buffer: &mut BytesMut,
        decrypted_bytes: &mut usize,
    ) -> io::Result<()> {
        let mut has_read = false;
        let (mut session, mut incoming) = (self.session.borrow_mut(), self.incoming.borrow_mut());
        while let room @ 1.. = buffer.capacity() - buffer.len() {
            let mut decrypted = session.reader();
            match decrypted.fill_buf() {
                Ok([]) => break,
                Ok(bytes) => {
                    let taken = bytes.len().min(room);
                    buffer.extend_from_slice(&bytes[..taken]);
                    decrypted.consume(taken);
                    self.bytes_without_data.set(0);
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            if self.bytes_without_data.get() > BYTES_WITHOUT_DATA_MAX {
                return Err(io::Error::other("the client's TLS records have no data"));
            }
            if incoming.is_empty() {
                if std::mem::replace(&mut has_read, true) {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                incoming.reserve(room.min(READ_BYTES_MAX) + RECORD_BYTES);
                if try_receive(socket, &mut incoming)? == 0 {
                    break;
                }
            }
            let taken = session.read_tls(&mut &incoming[..])?;
            // Not before an error, so that the next read finds it again.
            session.process_new_packets().map_err(io::Error::other)?;
            incoming.advance(taken);
            *decrypted_bytes += taken;
            self.bytes_without_data.update(|bytes| bytes + taken);
            self.bytes_received.update(|bytes| bytes + taken as u64);
        }
        Ok(())
    }

    /// Sends the records of the last call, and then encrypts more.
    pub fn try_write(&self, socket: &TcpStream, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut session = self.session.borrow_mut();
        try_flush_records(&mut session, socket)?;
        session.writer().write_vectored(slices)
    }

    pub fn has_unsent_records(&self) -> bool {
        self.session.borrow().wants_write()
    }

    pub fn limit_unsent(&self, bytes: usize) {
        self.session.borrow_mut().set_buffer_limit(Some(bytes));
    }

    /// Tells the client that no more records follow.
    pub async fn close(&self, socket: &TcpStream) -> io::Result<()> {
        self.session.borrow_mut().send_close_notify();
        flush_records(&self.session, socket).await
    }
}
