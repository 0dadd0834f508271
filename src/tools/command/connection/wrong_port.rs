//! Finds out whether a bootstrap address belongs to a listener of another protocol.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::error::CliError;
use klamm_client::{ClientError, Security};
use klamm_transport::Resolver;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const CORRELATION_ID: &[u8] = b"port";
/// ApiVersions 0 in Kafka's encoding, which needs no login: length, key, version, correlation id and no client id.
const KAFKA_REQUEST: &[u8] = b"\0\0\0\x0a\0\x12\0\0port\xff\xff";

/// The error of a failed connect, or a better one if it is due to a wrong port.
pub async fn explain(error: ClientError, security: &Security) -> CliError {
    let addresses = match &error {
        ClientError::ConnectionLost { address, .. } => address,
        ClientError::NoBroker { addresses, .. } => addresses,
        _ => return error.into(),
    };
    for address in addresses.split(", ") {
        if let Some(other) = probe(address, security).await {
            return CliError::failed(format!(
                "{address} is {other}; --bootstrap needs Klamm's native listener (listeners.native, port 7070 by default)"
            ));
        }
    }
    error.into()
}

/// What the listener is, unless it may be a native one.
async fn probe(address: &str, security: &Security) -> Option<&'static str> {
    let resolved = Resolver::system().resolve(address).await.ok()?;
    let socket = resolved.connect(PROBE_TIMEOUT).await.ok()?;
    let (host, _) = address.rsplit_once(':')?;
    let answer = timeout(PROBE_TIMEOUT, async {
        match security.tls() {
            Some(tls) => ask(tls.connect(host, socket).await.ok()?).await,
            None => ask(socket).await,
        }
    });
    let answer = answer.await.ok()??;
    match answer.split_at(4) {
        (b"HTTP", _) => Some("an HTTP port, such as the one for the schema registry and metrics"),
        (_, CORRELATION_ID) => Some("the port for Kafka's clients"),
        _ => None,
    }
}

/// The first bytes of the answer to [`KAFKA_REQUEST`].
async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<[u8; 8]> {
    stream.write_all(KAFKA_REQUEST).await.ok()?;
    stream.flush().await.ok()?;
    let mut answer = [0; 8];
    stream.read_exact(&mut answer).await.ok()?;
    Some(answer)
}
