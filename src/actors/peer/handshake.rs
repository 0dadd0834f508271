//! The handshake, on both sides. Its frames and proofs are in `protocol::peer`.

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

use super::drive::Connection;
use super::tls::TlsRecords;
use super::{Checksummed, ClientSocket, PeerIdentity};
use klamm_config::TlsMode;
use klamm_model::{BrokerId, ClusterId, Incarnation};
use klamm_protocol::frame::FrameError;
use klamm_protocol::peer::{
    CLIENT_CHECKSUMS_VERSION, Challenge, FrameReader, FrameWriter, HandshakeFrameError, Hello,
    Lane, PeerFrameError, PeerSecret, Proof, Refusal, RefusalCode, SessionKeys, Transcript,
    decode_ready, decode_welcome, ready, split_handshake_frame, welcome,
};
use klamm_transport::Stream;

/// After a refusal this side goes on reading, up to these limits: a socket that is closed with unread bytes is reset,
/// and the peer might not get the reason.
const LINGER: Duration = Duration::from_millis(200);
const LINGER_BYTES_MAX: usize = 64 * 1024;

/// The identity that this node sends in a handshake and checks the peer against.
#[derive(Clone, Debug)]
pub struct LocalIdentity {
    pub node: BrokerId,
    pub incarnation: Incarnation,
    pub cluster_id: Option<ClusterId>,
    pub address: Option<String>,
    pub secret: PeerSecret,
    pub tls: TlsMode,
    pub versions: RangeInclusive<u16>,
    /// For the frames after the handshake.
    pub frame_bytes_max: usize,
}

/// Why a handshake has failed.
#[derive(Debug, Error)]
pub enum HandshakeError {
    /// By this node. The peer got the reason.
    #[error("refused: {0}")]
    Refused(Refusal),
    #[error("the peer refused the connection: {0}")]
    RefusedByPeer(Refusal),
    #[error("the peer closed the connection during the handshake")]
    ByPeer,
    #[error(transparent)]
    Unreadable(PeerFrameError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<HandshakeFrameError> for HandshakeError {
    fn from(error: HandshakeFrameError) -> HandshakeError {
        match error {
            HandshakeFrameError::Refused(refusal) => HandshakeError::RefusedByPeer(refusal),
            HandshakeFrameError::Unreadable(error) => HandshakeError::Unreadable(error),
        }
    }
}

impl From<PeerFrameError> for HandshakeError {
    fn from(error: PeerFrameError) -> HandshakeError {
        HandshakeError::Unreadable(error)
    }
}

/// The result of a handshake.
pub struct Established {
    pub peer: PeerIdentity,
    pub lane: Lane,
    /// The largest frame that the peer accepts. Earlier builds don't send it.
    pub frame_bytes_max: Option<usize>,
    /// The address of a peer that has opened the connection, if it has sent one.
    pub address: Option<String>,
    /// `None` if the peer belongs to no cluster yet.
    pub cluster_id: Option<ClusterId>,
    pub connection: Connection,
}

/// What a peer has opened.
pub enum Opened {
    Link(Box<Established>),
    /// A connection on [`Lane::Client`].
    Client(PeerIdentity, ClientSocket),
    /// Nothing yet: a visitor was told to use TLS.
    Nothing,
}

/// What the side that connects knows after the handshake.
struct Dialed {
    cluster_id: Option<ClusterId>,
    peer: PeerIdentity,
    frame_bytes_max: Option<usize>,
    keys: SessionKeys,
}

/// The handshake of the side that connects. `admit` checks the peer's incarnation.
pub async fn dial(
    socket: Stream,
    me: &LocalIdentity,
    to: BrokerId,
    lane: Lane,
    admit: impl Fn(&PeerIdentity) -> Result<(), Refusal>,
) -> Result<Established, HandshakeError> {
    let mut wire = Wire::new(socket);
    let Dialed {
        cluster_id,
        peer,
        frame_bytes_max,
        keys,
    } = greet(&mut wire, me, to, lane, admit).await?;
    Ok(Established {
        peer,
        lane,
        frame_bytes_max,
        address: None,
        cluster_id,
        connection: wire.into_connection(keys.of_dialer, keys.of_acceptor, me.frame_bytes_max)?,
    })
}

/// The same on [`Lane::Client`].
pub async fn dial_as_client(
    socket: Stream,
    me: &LocalIdentity,
    to: BrokerId,
) -> Result<ClientSocket, HandshakeError> {
    let mut wire = Wire::new(socket);
    let Dialed { peer, keys, .. } = greet(&mut wire, me, to, Lane::Client, |_| Ok(())).await?;
    // An earlier request could end up in the buffer of the acceptor's handshake.
    decode_ready(&wire.read().await?)?;
    Ok(wire.into_client_socket(peer, keys.of_dialer, keys.of_acceptor)?)
}

async fn greet(
    wire: &mut Wire,
    me: &LocalIdentity,
    to: BrokerId,
    lane: Lane,
    admit: impl Fn(&PeerIdentity) -> Result<(), Refusal>,
) -> Result<Dialed, HandshakeError> {
    let hello = Hello {
        versions: me.versions.clone(),
        cluster_id: me.cluster_id.clone(),
        node: me.node,
        incarnation: me.incarnation,
        to,
        lane,
        nonce: nonce(),
        address: me.address.clone(),
    };
    let hello = hello.encode();
    wire.write(&hello).await?;
    let mut transcript = wire.transcript(&me.secret, without_length(&hello));
    let challenge = wire.read().await?;
    let (challenge, is_proved) = transcript.decode_challenge(&challenge)?;
    let peer = PeerIdentity {
        node: challenge.node,
        incarnation: challenge.incarnation,
        version: challenge.version,
    };
    // First, since without a proof nothing else in the challenge can be trusted.
    if !is_proved {
        return Err(wire.refuse_proof("acceptor").await);
    }
    let checked = check_challenge(&challenge, me, to).and_then(|()| admit(&peer));
    if let Err(refusal) = checked {
        return Err(wire.refuse(refusal).await);
    }
    wire.write(&transcript.proof().encode()).await?;
    let frame_bytes_max = decode_welcome(&wire.read().await?)?;
    wire.write(&ready()).await?;
    Ok(Dialed {
        cluster_id: challenge.cluster_id,
        peer,
        frame_bytes_max,
        keys: transcript.session_keys(),
    })
}

fn check_challenge(challenge: &Challenge, me: &LocalIdentity, to: BrokerId) -> Result<(), Refusal> {
    if challenge.node != to && to != BrokerId::NONE {
        return Err(wrong_node(challenge.node, to));
    }
    check_cluster(me, challenge.cluster_id.as_ref())?;
    if !me.versions.contains(&challenge.version) {
        return Err(Refusal::new(
            RefusalCode::UnsupportedVersion,
            format!("version {} was not offered", challenge.version),
        ));
    }
    Ok(())
}

/// The handshake of the side that was connected to. `on_hello` sees the hello before any check, and `admit` checks the
/// peer's incarnation.
pub async fn accept(
    socket: Stream,
    me: &LocalIdentity,
    on_hello: impl Fn(&Hello),
    admit: impl Fn(&PeerIdentity) -> Result<(), Refusal>,
) -> Result<Opened, HandshakeError> {
    let mut wire = Wire::new(socket);
    let greeting = match wire.read().await {
        Err(HandshakeError::Unreadable(error)) => return Err(wire.refuse(malformed(&error)).await),
        read => read?,
    };
    let hello = match Hello::decode(&greeting) {
        Ok(hello) => hello,
        Err(error) => return Err(wire.refuse(malformed(&error)).await),
    };
    on_hello(&hello);
    if is_visitor(&hello) && me.tls != TlsMode::Off && !wire.socket.is_tls() {
        wire.refuse(tls_mismatch(me.node, hello.node)).await;
        return Ok(Opened::Nothing);
    }
    if me.tls == TlsMode::Required && !wire.socket.is_tls() {
        return Err(wire.refuse(tls_mismatch(me.node, hello.node)).await);
    }
    let peer = match check_hello(&hello, me).and_then(|peer| admit(&peer).map(|()| peer)) {
        Ok(peer) => peer,
        Err(refusal) => return Err(wire.refuse(refusal).await),
    };
    let mut transcript = wire.transcript(&me.secret, &greeting);
    let challenge = transcript.encode_challenge(&Challenge {
        version: peer.version,
        cluster_id: me.cluster_id.clone(),
        node: me.node,
        incarnation: me.incarnation,
        nonce: nonce(),
    });
    wire.write(&challenge).await?;
    let proof = Proof::decode(&wire.read().await?)?;
    if !transcript.verify(&proof) {
        return Err(wire.refuse_proof("dialer").await);
    }
    wire.write(&welcome(peer.version, me.frame_bytes_max))
        .await?;
    decode_ready(&wire.read().await?)?;
    let keys = transcript.session_keys();
    if hello.lane == Lane::Client {
        wire.write(&ready()).await?;
        let socket = wire.into_client_socket(peer, keys.of_acceptor, keys.of_dialer)?;
        return Ok(Opened::Client(peer, socket));
    }
    Ok(Opened::Link(Box::new(Established {
        peer,
        lane: hello.lane,
        address: hello.address,
        cluster_id: hello.cluster_id,
        // The dialer doesn't send its limit. It isn't needed: this side only sends answers, which have no limit.
        frame_bytes_max: Some(me.frame_bytes_max),
        connection: wire.into_connection(keys.of_acceptor, keys.of_dialer, me.frame_bytes_max)?,
    })))
}

/// Whether the dialer is a program, and not a node.
fn is_visitor(hello: &Hello) -> bool {
    hello.node.0 < 0
}

fn check_hello(hello: &Hello, me: &LocalIdentity) -> Result<PeerIdentity, Refusal> {
    let version = hello.version(&me.versions)?;
    let is_visitor = is_visitor(hello);
    if is_visitor && hello.to != BrokerId::NONE {
        return Err(Refusal::new(
            RefusalCode::UnknownNode,
            format!("no node has the id {}", hello.node),
        ));
    }
    if !is_visitor && hello.to != me.node {
        return Err(wrong_node(me.node, hello.to));
    }
    if hello.node == me.node {
        return Err(Refusal::new(
            RefusalCode::UnknownNode,
            format!("both nodes have the id {}", me.node),
        ));
    }
    check_cluster(me, hello.cluster_id.as_ref())?;
    Ok(PeerIdentity {
        node: hello.node,
        incarnation: hello.incarnation,
        version,
    })
}

/// A node that hasn't joined a cluster yet may connect to one that has.
fn check_cluster(me: &LocalIdentity, theirs: Option<&ClusterId>) -> Result<(), Refusal> {
    match (&me.cluster_id, theirs) {
        (Some(ours), Some(theirs)) if ours != theirs => Err(Refusal::new(
            RefusalCode::ForeignCluster,
            format!(
                "node {} belongs to cluster {ours}, and its peer to cluster {theirs}",
                me.node
            ),
        )),
        _ => Ok(()),
    }
}

fn wrong_node(actual: BrokerId, expected: BrokerId) -> Refusal {
    Refusal::new(
        RefusalCode::WrongNode,
        format!("this is the address of node {actual}, not of node {expected}"),
    )
}

pub fn tls_mismatch(with_tls: BrokerId, without: BrokerId) -> Refusal {
    Refusal::new(
        RefusalCode::TlsMismatch,
        format!(
            "listeners.peer.tls is \"required\" on node {with_tls}, but node {without} uses plaintext: set it to \
             \"optional\" on all nodes first"
        ),
    )
}

fn malformed(error: &PeerFrameError) -> Refusal {
    let message = match error {
        PeerFrameError::Frame(FrameError::Foreign("TLS")) => {
            "the peer uses TLS, but listeners.peer.tls is \"off\" on this node".to_owned()
        }
        error => error.to_string(),
    };
    Refusal::new(RefusalCode::Malformed, message)
}

fn nonce() -> [u8; 16] {
    Uuid::new_v4().into_bytes()
}

fn without_length(frame: &[u8]) -> &[u8] {
    frame.get(4..).unwrap_or_default()
}

/// A socket during the handshake, whose frames are small.
struct Wire {
    socket: Stream,
    buffer: BytesMut,
}

impl Wire {
    fn new(socket: Stream) -> Wire {
        Wire {
            socket,
            buffer: BytesMut::with_capacity(1024),
        }
    }

    fn transcript(&self, secret: &PeerSecret, hello: &[u8]) -> Transcript {
        match self.socket.channel_binding() {
            Some(binding) => Transcript::in_tls(secret, &binding, hello),
            None => Transcript::new(secret, hello),
        }
    }

    async fn write(&mut self, frame: &[u8]) -> Result<(), HandshakeError> {
        self.socket.write_all(frame).await.map_err(io_error)?;
        self.socket.flush().await.map_err(io_error)
    }

    async fn read(&mut self) -> Result<Bytes, HandshakeError> {
        loop {
            if let Some(frame) = split_handshake_frame(&mut self.buffer)? {
                return Ok(frame);
            }
            let read = self.socket.read_buf(&mut self.buffer).await;
            if read.map_err(io_error)? == 0 {
                return Err(HandshakeError::ByPeer);
            }
        }
    }

    /// Refuses a wrong proof of this side.
    async fn refuse_proof(&mut self, side: &str) -> HandshakeError {
        let or_proxy = match self.socket.is_tls() {
            true => {
                " If it is, a proxy between them terminates TLS, which listeners.peer.tls doesn't allow"
            }
            false => "",
        };
        let message = format!(
            "the {side} doesn't know this cluster's secret: is cluster.secret the same on both nodes?{or_proxy}"
        );
        let refusal = Refusal::new(RefusalCode::WrongSecret, message);
        self.refuse(refusal).await
    }

    /// Sends the reason, and gives the peer time to read it.
    async fn refuse(&mut self, refusal: Refusal) -> HandshakeError {
        let sent = async {
            self.socket.write_all(&refusal.encode()).await?;
            self.socket.shutdown().await?;
            let mut received = self.buffer.len();
            while received < LINGER_BYTES_MAX {
                self.buffer.clear();
                match self.socket.read_buf(&mut self.buffer).await? {
                    0 => break,
                    read => received += read,
                }
            }
            io::Result::Ok(())
        };
        // If it fails, the peer has closed the connection itself.
        let _ = tokio::time::timeout(LINGER, sent).await;
        HandshakeError::Refused(refusal)
    }

    fn into_client_socket(
        self,
        peer: PeerIdentity,
        write_key: u32,
        read_key: u32,
    ) -> io::Result<ClientSocket> {
        match self.socket {
            Stream::Plain(tcp) if peer.version >= CLIENT_CHECKSUMS_VERSION => {
                Checksummed::new(tcp, write_key, read_key).map(ClientSocket::Checksummed)
            }
            stream => Ok(ClientSocket::Direct(stream)),
        }
    }

    fn into_connection(
        self,
        write_key: u32,
        read_key: u32,
        frame_bytes_max: usize,
    ) -> io::Result<Connection> {
        let ((socket, session), mut buffer) = (self.socket.into_parts(), self.buffer);
        let tls = session.map(|session| TlsRecords::new(session, &mut buffer));
        Ok(Connection {
            socket,
            tls: tls.transpose()?,
            buffer,
            writer: FrameWriter::new(write_key),
            reader: FrameReader::new(read_key, frame_bytes_max),
        })
    }
}

/// TLS reports a connection that ends without its closing alert as an error.
pub fn io_error(error: io::Error) -> HandshakeError {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::UnexpectedEof => HandshakeError::ByPeer,
        _ => HandshakeError::Io(error),
    }
}
