//! TLS on the links: [`LinkTls`] opens a session, and [`TlsRecords`] encrypts and decrypts an open connection.
//!
//! Each node makes a certificate at its start, which nobody checks. The handshake with the cluster's secret follows inside
//! the session, and its proofs cover the session's channel binding.

use std::cell::RefCell;
use std::io::{self, BufRead};
use std::sync::Arc;

use bytes::BytesMut;
use tokio::net::TcpStream;
use tokio::task::yield_now;

use klamm_config::TlsMode;
use klamm_protocol::{Pieces, try_receive};
use klamm_transport::{
    ClientTls, ServerTls, Stream, TlsError, begins_with_tls, flush_records, rustls,
};

/// TLS needs a name, though no certificate has it.
const SERVER_NAME: &str = "klamm";
/// The most plaintext in one TLS record.
const RECORD_BYTES_MAX: usize = 16 * 1024;
/// The most ciphertext in one read or write.
const CIPHERTEXT_BYTES_MAX: usize = 256 * 1024;

/// `listeners.peer.tls`, with what it needs. The default is off.
#[derive(Clone, Debug, Default)]
pub struct LinkTls {
    mode: TlsMode,
    /// `None` if it is off.
    sides: Option<(Arc<ServerTls>, ClientTls)>,
}

impl LinkTls {
    /// Makes a certificate, unless the mode is off.
    pub fn new(mode: TlsMode) -> Result<LinkTls, TlsError> {
        let sides = match mode {
            TlsMode::Off => None,
            TlsMode::Optional | TlsMode::Required => {
                Some((Arc::new(ServerTls::self_signed()?), ClientTls::unverified()))
            }
        };
        Ok(LinkTls { mode, sides })
    }

    pub(super) fn mode(&self) -> TlsMode {
        self.mode
    }

    /// Plaintext is returned also where TLS is required: the handshake refuses it, with a reason.
    pub(super) async fn accept(&self, socket: TcpStream) -> io::Result<Stream> {
        match &self.sides {
            Some((server, _)) if begins_with_tls(&socket).await? => server.accept(socket).await,
            _ => Ok(Stream::Plain(socket)),
        }
    }

    /// `None` if the peer has answered in plaintext, as a node without TLS does before it closes the connection.
    pub(super) async fn connect(&self, socket: TcpStream) -> io::Result<Option<Stream>> {
        let Some((_, client)) = &self.sides else {
            return Ok(Some(Stream::Plain(socket)));
        };
        match client.connect(SERVER_NAME, socket).await {
            Err(error) if is_no_tls(&error) => Ok(None),
            connected => connected.map(Some),
        }
    }
}

/// A connection that merely breaks is no reason to do without TLS.
fn is_no_tls(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|it| it.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidMessage(_)))
}

/// The TLS session of an open connection. It doesn't own the socket, so both can move to another thread.
///
/// Between two calls it holds no plaintext that could be read, so the socket alone tells when to read. What it has to
/// answer by itself, such as a key update, leaves with the next frame, at the latest with a keep-alive.
pub struct TlsRecords(Box<RefCell<rustls::Connection>>);

impl TlsRecords {
    /// Appends to `buffer` what the session has decrypted already.
    pub fn new(mut session: rustls::Connection, buffer: &mut BytesMut) -> io::Result<TlsRecords> {
        session.set_buffer_limit(Some(CIPHERTEXT_BYTES_MAX));
        decrypt(&mut session, buffer)?;
        Ok(TlsRecords(Box::new(RefCell::new(session))))
    }

    /// How much to read for a buffer with this much free space. A large one keeps room for a record that an earlier read
    /// has begun, so that it needn't be moved.
    pub fn read_bytes(free: usize) -> usize {
        match free > 2 * RECORD_BYTES_MAX {
            true => (free - RECORD_BYTES_MAX).min(CIPHERTEXT_BYTES_MAX),
            false => free,
        }
    }

    /// Reads up to `bytes` without waiting, and appends the plaintext of all complete records. Returns the number of bytes
    /// from the socket, so 0 only at its end.
    pub fn try_receive(
        &self,
        socket: &TcpStream,
        bytes: usize,
        buffer: &mut BytesMut,
    ) -> io::Result<usize> {
        // By itself, rustls would read 4 KiB in each system call.
        let mut ciphertext = BytesMut::with_capacity(bytes);
        let read = try_receive(socket, &mut ciphertext)?;
        let (mut session, mut rest) = (self.0.borrow_mut(), &ciphertext[..]);
        // It takes nothing more after the peer has ended the session.
        while !rest.is_empty() && session.read_tls(&mut rest)? > 0 {
            decrypt(&mut session, buffer)?;
        }
        Ok(read)
    }

    /// Returns when the socket has taken all of it.
    pub async fn write_all(&self, pieces: &mut Pieces, socket: &TcpStream) -> io::Result<()> {
        while !pieces.is_empty() {
            pieces.write_some(&mut self.0.borrow_mut().writer())?;
            flush_records(&self.0, socket).await?;
            // Encrypting all of it at once would hold up the other actors of this thread.
            if !pieces.is_empty() {
                yield_now().await;
            }
        }
        Ok(())
    }
}

/// Moves the plaintext of all complete records to `buffer`.
fn decrypt(session: &mut rustls::Connection, buffer: &mut BytesMut) -> io::Result<()> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    let state = session.process_new_packets().map_err(invalid)?;
    let (mut left, mut reader) = (state.plaintext_bytes_to_read(), session.reader());
    while left > 0 {
        let chunk = reader.fill_buf()?;
        let bytes = chunk.len();
        buffer.extend_from_slice(chunk);
        reader.consume(bytes);
        left -= bytes;
    }
    Ok(())
}
