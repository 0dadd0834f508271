//! A blocking socket, with or without TLS, on which one thread may send while another receives.

use std::io::{self, IoSlice, Read, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};

use bytes::{Buf, BytesMut};

use klamm_model::lock;
use klamm_transport::ClientTls;
use klamm_transport::rustls::ClientConnection;

/// The least that is read with each system call under TLS: one record.
const READ_BYTES_MIN: usize = 17 * 1024;
/// The most that is encrypted before it is written.
const WRITE_BYTES_MAX: usize = 256 * 1024;

pub struct Socket {
    pub tcp: TcpStream,
    /// Never locked during a system call.
    tls: Option<Arc<Mutex<ClientConnection>>>,
    /// Read from the socket, and not decrypted yet.
    incoming: BytesMut,
    outgoing: Vec<u8>,
}

impl Socket {
    /// With TLS it does the handshake with `host`.
    pub fn open(mut tcp: TcpStream, host: &str, tls: Option<&ClientTls>) -> io::Result<Socket> {
        let Some(tls) = tls else {
            return Ok(Socket::new(tcp, None));
        };
        let mut session = tls.session(host)?;
        session.set_buffer_limit(Some(WRITE_BYTES_MAX));
        while session.is_handshaking() {
            session.complete_io(&mut tcp)?;
        }
        Ok(Socket::new(tcp, Some(Arc::new(Mutex::new(session)))))
    }

    fn new(tcp: TcpStream, tls: Option<Arc<Mutex<ClientConnection>>>) -> Socket {
        Socket {
            tcp,
            tls,
            incoming: BytesMut::new(),
            outgoing: Vec::new(),
        }
    }

    /// A second handle, for receiving. This one must have received everything that has arrived.
    pub fn try_clone(&self) -> io::Result<Socket> {
        Ok(Socket::new(self.tcp.try_clone()?, self.tls.clone()))
    }

    pub fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(tls) = &self.tls else {
            return self.tcp.write_vectored(slices);
        };
        let mut session = lock(tls);
        let written = session.writer().write_vectored(slices)?;
        self.outgoing.clear();
        while session.wants_write() {
            session.write_tls(&mut self.outgoing)?;
        }
        drop(session);
        self.tcp.write_all(&self.outgoing).map(|()| written)
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &self.tls else {
            return self.tcp.read(buffer);
        };
        loop {
            if let Some(read) = decrypt(&mut lock(tls), &mut self.incoming, buffer)? {
                return Ok(read);
            }
            self.incoming.resize(buffer.len().max(READ_BYTES_MIN), 0);
            let read = self.tcp.read(&mut self.incoming);
            self.incoming.truncate(*read.as_ref().unwrap_or(&0));
            if read? == 0 {
                return Ok(0);
            }
        }
    }
}

/// Fills the buffer as far as possible. `None` if `incoming` is used up, and has given nothing.
fn decrypt(
    session: &mut ClientConnection,
    incoming: &mut BytesMut,
    buffer: &mut [u8],
) -> io::Result<Option<usize>> {
    let mut filled = 0;
    loop {
        match session.reader().read(&mut buffer[filled..]) {
            Ok(0) => return Ok(Some(filled)),
            Ok(read) => filled += read,
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            Err(_) if incoming.is_empty() => return Ok(Some(filled).filter(|it| *it > 0)),
            Err(_) => {
                let taken = session.read_tls(&mut &incoming[..])?;
                incoming.advance(taken);
                session.process_new_packets().map_err(io::Error::other)?;
            }
        }
    }
}
