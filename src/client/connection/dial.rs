//! Opens the socket of a connection, with TLS if the client has it.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Security;
use klamm_transport::{ClientTls, Resolver, Stream, explain};

/// Each step may take `limit`, except for DNS, which has its own. The error is the reason.
pub(super) async fn dial(
    address: &str,
    security: &Security,
    limit: Duration,
) -> Result<Stream, String> {
    let resolver = Resolver::system();
    if let Some(tls) = security.tls() {
        let socket = connect(&resolver, address, limit).await?;
        match encrypt(socket, address, tls, limit).await {
            Err(reason) if security.is_optional => log::debug!("{address}: {reason}"),
            encrypted => return encrypted,
        }
    }
    connect(&resolver, address, limit).await.map(Stream::Plain)
}

async fn connect(resolver: &Resolver, address: &str, limit: Duration) -> Result<TcpStream, String> {
    let resolved = resolver.resolve(address).await;
    let resolved = resolved.map_err(|error| error.to_string())?;
    let Ok(connected) = timeout(limit, resolved.connect(limit)).await else {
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
            "it closed the connection during the TLS handshake: its listener may not have TLS"
                .into()
        }
        _ => format!("the TLS handshake failed: {}", explain(&error)),
    })
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_look_up_may_take_longer_than_the_connection() {
        const LIMIT: Duration = Duration::from_secs(1);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let slow = Resolver::new(move |_| {
            std::thread::sleep(LIMIT + LIMIT / 4);
            Ok(vec![address])
        });
        let socket = connect(&slow, "broker.test:7070", LIMIT).await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), address);
    }
}
