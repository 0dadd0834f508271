//! Links with TLS: what can be read on the wire, nodes with different settings, and a proxy that ends TLS.

use std::assert_matches;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm::actors::peer::{Down, LinkState, LinkTls, PeerSettings, PushError, Timing};
use klamm::config::TlsMode::{self, Off, Optional, Required};
use klamm::model::BrokerId;
use klamm::protocol::peer::{Kind, RefusalCode};
use klamm_harness::proxy::{Corruption, Direction, Proxy};
use klamm_transport::{ClientTls, ServerTls};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::*;

const RECORD: &[u8] = b"a record that is nobody else's business";

/// With timeouts that a busy machine doesn't reach. No keep-alive is sent either, so a message that stays in a buffer
/// of TLS never arrives.
fn node(id: BrokerId, mode: TlsMode) -> TestNode {
    TestNode::start(PeerSettings {
        tls: LinkTls::new(mode).unwrap(),
        timing: Timing {
            alive_interval: 10 * TEST_TIMEOUT,
            silent_after: 10 * TEST_TIMEOUT,
            data_silent_after: 10 * TEST_TIMEOUT,
        },
        handshake_timeout: TEST_TIMEOUT,
        ..settings(id)
    })
}

/// Node 1 dials node 2 at the address that `route` returns for node 2's own.
fn pair(modes: [TlsMode; 2], route: impl FnOnce(SocketAddr) -> SocketAddr) -> [TestNode; 2] {
    let (one, two) = (node(ONE, modes[0]), node(TWO, modes[1]));
    two.knows(ONE, one.address);
    one.knows(TWO, route(two.address));
    [one, two]
}

/// Listens on a free port, and gives `relay` each connection together with one to `target`.
fn proxy<F: Future<Output = io::Result<()>> + 'static>(
    target: SocketAddr,
    relay: impl Fn(TcpStream, TcpStream) -> F + 'static,
) -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    let listener = TcpListener::from_std(listener).unwrap();
    actix_rt::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            if let Ok(server) = TcpStream::connect(target).await {
                actix_rt::spawn(relay(client, server));
            }
        }
    });
    address
}

/// The bytes of all connections, in both directions.
type Recording = Arc<Mutex<Vec<u8>>>;

fn recording_proxy(target: SocketAddr, recording: Recording) -> SocketAddr {
    async fn pass(
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        seen: &Recording,
    ) -> io::Result<()> {
        let mut chunk = vec![0; 16 * 1024];
        while let read @ 1.. = from.read(&mut chunk).await? {
            seen.lock().unwrap().extend(&chunk[..read]);
            to.write_all(&chunk[..read]).await?;
        }
        to.shutdown().await
    }
    proxy(target, move |mut client, mut server| {
        let seen = recording.clone();
        async move {
            let (client, server) = (client.split(), server.split());
            let (there, back) = (
                pass(client.0, server.1, &seen),
                pass(server.0, client.1, &seen),
            );
            tokio::try_join!(there, back).map(drop)
        }
    })
}

/// Waits until both of node 1's links are refused. Returns the reason that it logs.
async fn refused(one: &TestNode, code: RefusalCode) -> String {
    down(one.peer(TWO).control(), Down::Rejected(code)).await;
    down(one.peer(TWO).data(), Down::Rejected(code)).await;
    one.registry
        .find("peer_link", "2-control")
        .unwrap()
        .detail()
}

#[test]
fn records_can_be_read_on_the_wire_only_if_one_side_has_tls_off() {
    run(async {
        for modes in [
            [Off, Off],
            [Off, Optional],
            [Optional, Off],
            [Optional, Optional],
            [Optional, Required],
            [Required, Optional],
            [Required, Required],
        ] {
            let recording = Recording::default();
            let [one, mut two] = pair(modes, |to| recording_proxy(to, recording.clone()));
            let peer = one.peer(TWO);
            up(&peer).await;
            let answer = peer.call(ECHO, segments(RECORD), TEST_TIMEOUT).await;
            assert!(answer.unwrap().ends_with(RECORD));
            peer.push(Kind::PUSH, segments(RECORD)).unwrap();
            assert_eq!(two.received.recv().await.unwrap().1.body, RECORD);
            let seen = recording.lock().unwrap().clone();
            let copies = seen.windows(RECORD.len()).filter(|it| *it == RECORD);
            let expected = if modes.contains(&Off) { 3 } else { 0 };
            assert_eq!(copies.count(), expected, "{modes:?}");
            one.end();
            two.end();
        }
    });
}

#[test]
fn required_and_off_refuse_each_other_and_name_the_setting() {
    run(async {
        for (modes, names) in [
            ([Required, Off], "on node 1, but node 2"),
            ([Off, Required], "on node 2, but node 1"),
        ] {
            let [one, two] = pair(modes, |address| address);
            let reason = refused(&one, RefusalCode::TlsMismatch).await;
            let expected = format!("listeners.peer.tls is \"required\" {names} uses plaintext");
            assert!(reason.contains(&expected), "{reason}");
            one.end();
            two.end();
        }
    });
}

#[test]
fn a_proxy_that_ends_tls_is_refused() {
    run(async {
        // It either opens a second session to node 2, or goes on in plaintext.
        for (mode, encrypts_again) in [(Required, true), (Optional, true), (Optional, false)] {
            let relay = move |client, mut server| async move {
                let mut client = ServerTls::self_signed().unwrap().accept(client).await?;
                if !encrypts_again {
                    return copy_bidirectional(&mut client, &mut server).await.map(drop);
                }
                let mut server = ClientTls::unverified().connect("klamm", server).await?;
                copy_bidirectional(&mut client, &mut server).await.map(drop)
            };
            let [one, two] = pair([mode; 2], |target| proxy(target, relay));
            let reason = refused(&one, RefusalCode::WrongSecret).await;
            assert!(
                reason.contains("a proxy between them terminates TLS"),
                "{reason}"
            );
            assert!(reason.contains("connects 0"), "{reason}");
            assert!(two.registry.find("peer_connection", "1-control").is_none());
            one.end();
            two.end();
        }
    });
}

#[test]
fn messages_of_any_size_arrive_in_order_in_both_directions() {
    run(async {
        let [mut one, mut two] = pair([Required; 2], |address| address);
        let peer = one.peer(TWO);
        up(&peer).await;
        // Around the size of a TLS record, of a write, and of the limit. Together they fill the socket.
        let sizes = [0, 1, 16_370, 16_384, 16_385, 262_144, 900_000, 7].repeat(12);
        let body = |number: usize| vec![number as u8; sizes[number]];
        // All of them fit into the queue.
        let ack = |number: usize| vec![number as u8; sizes[number].min(16_500)];
        let push_all = async {
            for number in 0..sizes.len() {
                while let Err(error) = peer.push(Kind::PUSH, segments(&body(number))) {
                    assert_eq!(error, PushError::Full);
                    peer.room().await;
                    tokio::task::yield_now().await;
                }
            }
        };
        let return_all = async {
            for number in 0..sizes.len() {
                let (session, message) = two.received.recv().await.unwrap();
                assert!(message.body == body(number), "push {number}");
                session.push(Kind::ACK, segments(&ack(number))).unwrap();
            }
        };
        let receive_acks = async {
            for number in 0..sizes.len() {
                let (_, message) = one.received.recv().await.unwrap();
                assert!(message.body == ack(number), "acknowledgement {number}");
            }
        };
        tokio::join!(push_all, return_all, receive_acks);
    });
}

#[test]
fn an_encrypted_link_tells_a_stop_from_a_crash() {
    run(async {
        for why in [Down::Left, Down::Reset] {
            let [one, two] = pair([Required; 2], |address| address);
            up(&one.peer(TWO)).await;
            // Node 2 has the connection too, once it answers.
            let peer = one.peer(TWO);
            peer.call(ECHO, segments(b""), TEST_TIMEOUT).await.unwrap();
            match why {
                Down::Left => two.peers.close().await,
                _ => two.kill(),
            }
            let is_down = |state: &LinkState| matches!(state, LinkState::Down { .. });
            let state = until(peer.control(), is_down).await;
            assert_matches!(state, LinkState::Down { lost, .. } if lost == why);
        }
    });
}

#[test]
fn a_repeated_tls_record_ends_the_connection_and_the_link_comes_back() {
    run(async {
        let mut faulty = None;
        let route = |target| faulty.insert(Proxy::start(target)).address();
        let [one, _two] = pair([Required; 2], route);
        let peer = one.peer(TWO);
        up(&peer).await;
        let call = || peer.call(ECHO, segments(RECORD), Duration::from_secs(5));
        call().await.unwrap();
        let before = *peer.control().borrow();
        let faulty = faulty.unwrap();
        faulty.corrupt(Direction::FromTarget, Corruption::Duplicate);
        // The first copy may be delivered.
        let _ = call().await;
        let is_back = |state: &LinkState| matches!(state, LinkState::Up { .. }) && *state != before;
        until(peer.control(), is_back).await;
        assert!(call().await.unwrap().ends_with(RECORD));
    });
}
