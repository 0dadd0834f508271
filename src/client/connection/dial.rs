//! Opens the socket of a connection, with TLS if the client has it.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Security;
use klamm_transport::{explain, ClientTls, Stream};

/// Each step may take `limit`. The error is the reason.
pub(super) async fn dial(
    address: &str,
    security: &Security,
    limit: Duration,
) -> Result<Stream, String> {
    if let Some(tls) = security.tls() {
        match encrypt(connect(address, limit).await?, address, tls, limit).await {
            Err(reason) if security.is_optional => log::debug!("{address}: {reason}"),
            encrypted => return encrypted,
        }
    }
    connect(address, limit).await.map(Stream::Plain)
}

async fn connect(address: &str, limit: Duration) -> Result<TcpStream, String> {
    let Ok(connected) = timeout(limit, TcpStream::connect(address)).await else {
        return Err(format!("it did not accept the connection within {limit:?}"));
    };
    let socket = connected.and_then(|socket| socket.set_nodelay(true).map(|()| socket));
    socket.map_err(|error| error.to_string())
}

async fn encrypt(
    socket: TcpStream,
    address: &str,
    tls: &ClientTls,
    limit: Duration,
) -> Result<Stream, String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let Ok(stream) = timeout(limit, tls.connect(host, socket)).await else {
        return Err(format!(
            "it did not finish the TLS handshake within {limit:?}"
        ));
    };
    stream.map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
            "it closed the connection in the TLS handshake: its listener may not have TLS".into()
        }
        _ => format!("the TLS handshake failed: {}", explain(&error)),
    })
}
