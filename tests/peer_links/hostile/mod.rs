//! Raw bytes to a node's port for peers. After each test the links between the real nodes must work as before.

use bytes::{Bytes, BytesMut};
use klamm::actors::peer::PeerHandle;
use klamm::model::{BrokerId, ClusterId, Incarnation};
use klamm::protocol::peer::{
    FrameReader, FrameWriter, HandshakeFrameError, Hello, Kind, Lane, Message, Outgoing,
    PeerSecret, Refusal, RefusalCode, Transcript, decode_welcome, ready, split_handshake_frame,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::harness::*;

mod with_secret;
mod without_secret;

/// An id that node 2 knows, and that no node of the test has.
const RAW: BrokerId = BrokerId(9);

/// Nodes 1 and 2 linked, and node 9 known.
async fn victim() -> (TestNode, TestNode) {
    let (one, two) = two().await;
    two.knows(RAW, "127.0.0.1:1".parse().unwrap());
    (one, two)
}

async fn still_serves(to: &PeerHandle) {
    let answer = to.call(ECHO, segments(b"x"), TEST_TIMEOUT).await;
    assert_eq!(answer.unwrap(), &b"1: x"[..]);
    to.push(Kind::PUSH, segments(b"y")).unwrap();
}

/// A socket that says what it wants.
struct RawPeer {
    socket: TcpStream,
    buffer: BytesMut,
}

impl RawPeer {
    async fn new(node: &TestNode) -> RawPeer {
        RawPeer {
            socket: TcpStream::connect(node.address).await.unwrap(),
            buffer: BytesMut::new(),
        }
    }

    async fn say(&mut self, bytes: &[u8]) {
        // It may be closed already.
        let _ = self.socket.write_all(bytes).await;
    }

    async fn frame(&mut self) -> Option<Bytes> {
        loop {
            if let Some(frame) = split_handshake_frame(&mut self.buffer).unwrap() {
                return Some(frame);
            }
            let read = self.socket.read_buf(&mut self.buffer);
            match tokio::time::timeout(TEST_TIMEOUT, read).await.unwrap() {
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }

    /// The reason why the connection is closed, if one is given.
    async fn ends(mut self) -> Option<Refusal> {
        let mut last = None;
        while let Some(frame) = self.frame().await {
            last = Some(frame);
        }
        match last.map(|frame| decode_welcome(&frame)) {
            Some(Err(HandshakeFrameError::Refused(refusal))) => Some(refusal),
            _ => None,
        }
    }

    async fn ends_refused(self, code: RefusalCode) {
        let refusal = self.ends().await.expect("it should say why");
        assert_eq!(refusal.code, code, "{refusal}");
    }
}

fn hello() -> Hello {
    Hello {
        address: None,
        versions: 1..=1,
        cluster_id: Some(ClusterId("ours".into())),
        node: RAW,
        incarnation: Incarnation::random(),
        to: TWO,
        lane: Lane::Control,
        nonce: [1; 16],
    }
}

/// A peer that knows the secret and has completed the handshake.
struct Insider {
    raw_peer: RawPeer,
    writer: FrameWriter,
    reader: FrameReader,
}

impl Insider {
    async fn enter(node: &TestNode, hello: Hello) -> Insider {
        let mut raw_peer = RawPeer::new(node).await;
        let (transcript, _) = converse(&mut raw_peer, &hello, SECRET).await;
        raw_peer.say(&transcript.proof().encode()).await;
        decode_welcome(&raw_peer.frame().await.unwrap()).unwrap();
        raw_peer.say(&ready()).await;
        let keys = transcript.session_keys();
        Insider {
            raw_peer,
            writer: FrameWriter::new(keys.of_dialer),
            reader: FrameReader::new(keys.of_acceptor, 1 << 20),
        }
    }

    fn encode(&mut self, message: Outgoing) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.writer.put(message);
        self.writer.pieces().take_into(&mut bytes);
        bytes
    }

    async fn say(&mut self, message: Outgoing) {
        let bytes = self.encode(message);
        self.raw_peer.say(&bytes).await;
    }

    /// The next message other than a heartbeat; `None` when the connection ends.
    async fn hear(&mut self) -> Option<Message> {
        loop {
            match self.reader.next(&mut self.raw_peer.buffer).unwrap() {
                Some(Message::KeepAlive) => continue,
                Some(message) => return Some(message),
                None => {}
            }
            let read = self.raw_peer.socket.read_buf(&mut self.raw_peer.buffer);
            match tokio::time::timeout(TEST_TIMEOUT, read).await.unwrap() {
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }
}

/// Up to the challenge, which comes out too.
async fn converse(raw_peer: &mut RawPeer, hello: &Hello, secret: &[u8]) -> (Transcript, bool) {
    let greeting = hello.encode();
    raw_peer.say(&greeting).await;
    let mut transcript = Transcript::new(&PeerSecret::new(secret), &greeting[4..]);
    let challenge = raw_peer.frame().await.unwrap();
    let (_, is_proved) = transcript.decode_challenge(&challenge).unwrap();
    (transcript, is_proved)
}
