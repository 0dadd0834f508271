//! A single request to a node, from a process that has the cluster's secret but no node id yet.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use uuid::Uuid;

use super::drive::{Timing, drive};
use super::handshake::{Established, HandshakeError, LocalIdentity, dial, io_error};
use super::session::{Session, SessionLimits};
use super::state::DialError;
use super::{Handlers, LinkTls};
use klamm_config::TlsMode;
use klamm_model::{BrokerId, Incarnation};
use klamm_protocol::Segments;
use klamm_protocol::peer::{Kind, Lane, PeerSecret, RefusalCode, VERSIONS};
use klamm_transport::{Resolver, Stream};

/// For connecting, and again for the answer, which may need an election.
const TIMEOUT: Duration = Duration::from_secs(20);
const FRAME_BYTES_MAX: usize = 1 << 20;
/// Often enough for the shortest session that a node can be configured with.
const ALIVE_INTERVAL: Duration = Duration::from_millis(10);

/// A node's answer to a visitor.
pub struct Visit {
    /// The answer.
    pub body: Bytes,
    /// The visitor's end of the connection.
    pub local: SocketAddr,
    /// The node's end.
    pub remote: SocketAddr,
}

/// Sends a request to the peer listener at `address`, with TLS if the node offers it. The error is for people.
pub async fn visit(address: &str, secret: PeerSecret, kind: Kind) -> Result<Visit, String> {
    let me = LocalIdentity {
        // No node has a negative id, and visitors with different ones don't replace each other.
        node: BrokerId(Uuid::new_v4().as_fields().0.cast_signed() | i32::MIN),
        incarnation: Incarnation::random(),
        cluster_id: None,
        address: None,
        secret,
        tls: TlsMode::Required,
        versions: VERSIONS,
        frame_bytes_max: FRAME_BYTES_MAX,
    };
    let tls = LinkTls::new(me.tls).map_err(|error| error.to_string())?;
    let dialing = async {
        match open(address.into(), &me, None).await {
            Err(DialError::Handshake(HandshakeError::RefusedByPeer(refusal)))
                if refusal.code == RefusalCode::TlsMismatch =>
            {
                open(address.into(), &me, Some(&tls)).await
            }
            opened => opened,
        }
    };
    let dialed = timeout(TIMEOUT, dialing)
        .await
        .unwrap_or(Err(DialError::NoAnswer(TIMEOUT)));
    let (established, [local, remote]) = dialed.map_err(|error| explain(&error))?;
    let limits = SessionLimits {
        frame_bytes_max: FRAME_BYTES_MAX,
        in_flight_bytes_max: FRAME_BYTES_MAX,
    };
    let session = Session::new(established.peer, Lane::Control, limits, Arc::default());
    let mut call = session
        .call(kind, Segments::default())
        .map_err(|error| error.to_string())?;
    let timing = Timing {
        alive_interval: ALIVE_INTERVAL,
        silent_after: TIMEOUT,
        data_silent_after: TIMEOUT,
    };
    let handlers = Handlers::default();
    tokio::select! {
        ended = drive(established.connection, &session, &handlers, timing) => Err(ended.to_string()),
        answer = timeout(TIMEOUT, call.answer()) => match answer {
            Ok(Some(Ok(body))) => Ok(Visit { body, local, remote }),
            Ok(Some(Err(error))) => Err(error.to_string()),
            Ok(None) | Err(_) => Err(DialError::NoAnswer(TIMEOUT).to_string()),
        },
    }
}

/// Returns the connection, and its local and its remote address.
async fn open(
    address: Arc<str>,
    me: &LocalIdentity,
    tls: Option<&LinkTls>,
) -> Result<(Established, [SocketAddr; 2]), DialError> {
    let resolved = Resolver::system().resolve(&address).await;
    let resolved = resolved.map_err(|error| DialError::Lookup(address.clone(), error))?;
    let failed = |error| DialError::Connect(address.clone(), error);
    let socket = resolved.connect(TIMEOUT).await.map_err(failed)?;
    let ends = [
        socket.local_addr().map_err(failed)?,
        socket.peer_addr().map_err(failed)?,
    ];
    let stream = match tls {
        Some(tls) => tls
            .connect(socket)
            .await
            .map_err(io_error)?
            .ok_or(HandshakeError::ByPeer)?,
        None => Stream::Plain(socket),
    };
    Ok((
        dial(stream, me, BrokerId::NONE, Lane::Control, |_| Ok(())).await?,
        ends,
    ))
}

fn explain(error: &DialError) -> String {
    let hint = match error {
        DialError::Handshake(HandshakeError::RefusedByPeer(refusal))
            if refusal.code == RefusalCode::WrongNode =>
        {
            return "that node runs an earlier release: upgrade the cluster first".into();
        }
        DialError::Handshake(HandshakeError::Refused(_) | HandshakeError::RefusedByPeer(_)) => "",
        DialError::Connect(_, error) => {
            return format!(
                "{error}. Does that node run, and is its listeners.peer.bind this address? By default it is 127.0.0.1:7170"
            );
        }
        _ => ". Is this the address of a running node's listeners.peer (port 7170 by default)?",
    };
    format!("{error}{hint}")
}
