//! [`Encryption`]: the TLS handshake of a new connection, if the listener has TLS.

use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;

use klamm_config::{HttpListener, TlsMode};
use klamm_transport::{ServerTls, Stream, begins_with_tls};

/// `listeners.http.tls`, with the certificate that it needs.
pub struct Encryption {
    /// `None` if TLS is off.
    server: Option<Arc<ServerTls>>,
    is_required: bool,
    asks_for_certificate: bool,
}

impl Encryption {
    /// `server` is `None` if TLS is off.
    pub fn new(config: &HttpListener, server: Option<Arc<ServerTls>>) -> Encryption {
        Encryption {
            server,
            is_required: config.tls == TlsMode::Required,
            asks_for_certificate: config.authentication.is_some_and(|it| it.certificate),
        }
    }

    /// The scheme of the listener's URL.
    pub fn scheme(&self) -> &'static str {
        match self.server {
            None => "http",
            Some(_) => "https",
        }
    }

    /// Returns a plaintext stream even where TLS is required, so that the client gets an error that explains it.
    pub async fn open(&self, socket: TcpStream) -> io::Result<Stream> {
        match &self.server {
            Some(server) if begins_with_tls(&socket).await? => {
                Box::pin(server.accept_asking(socket, self.asks_for_certificate)).await
            }
            _ => Ok(Stream::Plain(socket)),
        }
    }

    /// Whether requests on this stream may be answered.
    pub fn admits(&self, stream: &Stream) -> bool {
        stream.is_tls() || !self.is_required
    }
}
