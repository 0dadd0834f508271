//! Tests of the peer protocol, with expected bytes and with random changes. The expected bytes come from
//! another program, written from the documentation here.

use bytes::BytesMut;
use uuid::Uuid;

use super::*;
use klamm_model::{BrokerId, ClusterId, Incarnation};

mod handshake;
mod messages;

const SECRET: &[u8] = b"a secret for tests, and long enough";

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn hello() -> Hello {
    Hello {
        address: None,
        versions: 1..=3,
        cluster_id: Some(ClusterId("ours".into())),
        node: BrokerId(1),
        incarnation: incarnation(0x10),
        to: BrokerId(2),
        lane: Lane::Data,
        nonce: [0x11; 16],
    }
}

fn challenge() -> Challenge {
    Challenge {
        version: 1,
        cluster_id: None,
        node: BrokerId(2),
        incarnation: incarnation(0x20),
        nonce: [0x22; 16],
    }
}

fn incarnation(first: u8) -> Incarnation {
    Incarnation(Uuid::from_bytes(std::array::from_fn(|at| first + at as u8)))
}

/// A frame without its length.
fn inner(frame: &[u8]) -> &[u8] {
    assert_eq!(frame[..4], (frame.len() as u32 - 4).to_be_bytes());
    &frame[4..]
}

/// All that can be read, up to the first error.
fn read(key: u32, stream: &[u8], chunk: usize) -> (Vec<Message>, Option<PeerFrameError>) {
    let mut reader = FrameReader::new(key, 1 << 20);
    let mut buffer = BytesMut::new();
    let mut messages = Vec::new();
    for chunk in stream.chunks(chunk) {
        buffer.extend_from_slice(chunk);
        loop {
            match reader.next(&mut buffer) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(error) => return (messages, Some(error)),
            }
        }
    }
    (messages, None)
}
