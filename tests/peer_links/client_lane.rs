//! Connections on which one node is a client of another.

use std::io;
use std::sync::Arc;

use klamm::actors::peer::{ClientService, ClientSocket, PeerSettings};
use klamm::client::node::NodeSocket;
use klamm_harness::proxy::{Corruption, DIRECTIONS};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, split};

use crate::harness::*;

struct EchoBytes;

impl ClientService for EchoBytes {
    fn accept(&self, socket: ClientSocket) -> io::Result<()> {
        let (mut from, mut to) = split(open(socket));
        tokio::spawn(async move { copy(&mut from, &mut to).await });
        Ok(())
    }
}

fn open(socket: ClientSocket) -> Box<dyn NodeSocket> {
    match socket {
        ClientSocket::Direct(stream) => Box::new(stream),
        ClientSocket::Checksummed(socket) => Box::new(socket.open().unwrap()),
    }
}

/// Repeats the attempt, since the links pass through the same proxy and may just have been damaged.
async fn connect(node: &TestNode) -> Box<dyn NodeSocket> {
    loop {
        up(&node.peer(TWO)).await;
        if let Ok(socket) = node.peers.connect_as_client(TWO).await {
            return open(socket);
        }
    }
}

/// Sends a megabyte, and checks whatever comes back. Returns whether all of it did.
async fn echoes_all(socket: &mut Box<dyn NodeSocket>) -> bool {
    let sent: Vec<u8> = (0..250_000u32).flat_map(u32::to_be_bytes).collect();
    let (from, mut to) = split(socket);
    let (mut from, mut received) = (from.take(sent.len() as u64), Vec::new());
    let _ = tokio::join!(to.write_all(&sent), from.read_to_end(&mut received));
    assert!(sent.starts_with(&received), "damaged bytes were delivered");
    received.len() == sent.len()
}

#[test]
fn damaged_bytes_end_the_connection_and_are_never_delivered() {
    run(async {
        let (one, two, proxy) = through_a_proxy().await;
        two.handlers.serve_clients(Arc::new(EchoBytes));
        assert!(echoes_all(&mut connect(&one).await).await);
        for direction in DIRECTIONS {
            for corruption in [
                Corruption::FlipBit,
                Corruption::DropBytes,
                Corruption::Duplicate,
            ] {
                let mut socket = connect(&one).await;
                proxy.corrupt(direction, corruption);
                assert!(!echoes_all(&mut socket).await, "{corruption:?}");
            }
        }
    });
}

#[test]
fn a_node_without_the_checksums_is_still_served() {
    run(async {
        let one = TestNode::start(PeerSettings {
            versions: 1..=3,
            ..settings(ONE)
        });
        let two = TestNode::start(settings(TWO));
        two.handlers.serve_clients(Arc::new(EchoBytes));
        one.knows(TWO, two.address);
        two.knows(ONE, one.address);
        assert!(echoes_all(&mut connect(&one).await).await);
    });
}
