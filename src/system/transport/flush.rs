//! Sends the records of a TLS session that doesn't own its socket.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSlice, Write};

use rustls::Connection;
use tokio::net::TcpStream;

/// Returns when the socket has taken all records that the session has encrypted. While it waits, the session isn't
/// borrowed, so another task of the thread can read.
pub async fn flush_records(session: &RefCell<Connection>, socket: &TcpStream) -> io::Result<()> {
    while session.borrow().wants_write() {
        poll_fn(|context| socket.poll_write_ready(context)).await?;
        match try_flush_records(&mut session.borrow_mut(), socket) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// The same without waiting: fails with `WouldBlock` if records remain.
pub fn try_flush_records(session: &mut Connection, socket: &TcpStream) -> io::Result<()> {
    while session.wants_write() {
        if session.write_tls(&mut NonBlocking(socket))? == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
    }
    Ok(())
}

/// Writes to a socket, or fails with `WouldBlock`.
struct NonBlocking<'a>(&'a TcpStream);

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
