//! Connections that know no secret, or begin no handshake.

use std::assert_matches;
use std::time::Instant;

use bytes::BytesMut;
use klamm::actors::peer::Down;
use klamm::model::{BrokerId, ClusterId, Incarnation};
use klamm::protocol::peer::{
    Challenge, FrameWriter, Hello, Kind, Lane, Message, Outgoing, PeerSecret, Proof, RefusalCode,
    Transcript, ready, welcome,
};
use tokio::net::TcpListener;

use super::{Insider, RawPeer, converse, hello, still_serves, victim};
use crate::harness::*;

#[test]
fn a_malformed_greeting_is_refused_and_closed() {
    run(async {
        let (one, two) = victim().await;
        for bytes in [
            // Impossible lengths, HTTP and TLS.
            &b"\xff\xff\xff\xff"[..],
            b"\x7f\xff\xff\xff",
            b"\0\0\0\0",
            b"\0\x08\0\0",
            b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
            b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
            // A native client's greeting, a depth bomb, lengths that aren't there.
            b"\0\0\0\x06\x95\x12\0\x07\xc0\x90",
            &[&[0, 0, 0x0f, 0xff][..], &[0x91; 0xfff]].concat(),
            b"\0\0\0\x05\xdd\xff\xff\xff\xff",
        ] {
            let mut raw_peer = RawPeer::new(&two).await;
            raw_peer.say(bytes).await;
            raw_peer.ends_refused(RefusalCode::Malformed).await;
        }
        still_serves(&one.peer(TWO)).await;
    });
}

#[test]
fn silent_and_slow_connections_are_closed_in_time() {
    run(async {
        let (one, two) = victim().await;
        let time_limit = settings(TWO).handshake_timeout;
        let silent = RawPeer::new(&two).await;
        let begun = Instant::now();
        assert_eq!(silent.ends().await, None);
        let mut slow = RawPeer::new(&two).await;
        let slow_begun = Instant::now();
        for byte in hello().encode() {
            slow.say(&[byte]).await;
            tokio::time::sleep(time_limit / 20).await;
        }
        assert_eq!(slow.ends().await, None);
        assert!(begun.elapsed() >= time_limit);
        // A byte at a time doesn't prolong it: the whole hello would have taken three times as long.
        assert!(slow_begun.elapsed() < time_limit / 20 * 70 + time_limit);
        // Nor does half a handshake.
        let mut half = RawPeer::new(&two).await;
        converse(&mut half, &hello(), SECRET).await;
        assert_eq!(half.ends().await, None);
        still_serves(&one.peer(TWO)).await;
    });
}

#[test]
fn many_silent_connections_keep_no_peer_out() {
    run(async {
        let (one, two) = victim().await;
        let mut crowd = Vec::new();
        for _ in 0..300 {
            crowd.push(RawPeer::new(&two).await);
        }
        let mut insider = Insider::enter(&two, hello()).await;
        insider
            .say(Outgoing::Request {
                id: 1,
                kind: ECHO,
                body: segments(b"here"),
            })
            .await;
        assert_matches!(
            insider.hear().await,
            Some(Message::Answer {
                id: 1,
                outcome: Ok(_)
            })
        );
        still_serves(&one.peer(TWO)).await;
    });
}

#[test]
fn no_message_is_accepted_without_proof_of_the_secret() {
    run(async {
        let (one, two) = victim().await;
        // It can't tell whether the node knows it either.
        let mut raw_peer = RawPeer::new(&two).await;
        let (transcript, is_proved) = converse(&mut raw_peer, &hello(), b"a guess").await;
        assert!(!is_proved);
        raw_peer.say(&transcript.proof().encode()).await;
        raw_peer.ends_refused(RefusalCode::WrongSecret).await;

        // A proof that was heard on another connection.
        let mut first = RawPeer::new(&two).await;
        let (transcript, _) = converse(&mut first, &hello(), SECRET).await;
        let overheard = transcript.proof().encode();
        let mut second = RawPeer::new(&two).await;
        converse(&mut second, &hello(), b"unknown").await;
        second.say(&overheard).await;
        second.ends_refused(RefusalCode::WrongSecret).await;

        // The node's own proof, sent back.
        let mut mirror = RawPeer::new(&two).await;
        mirror.say(&hello().encode()).await;
        let challenge = mirror.frame().await.unwrap();
        let own = &challenge[challenge.len() - 32..];
        let proof = [&[0, 0, 0, 36, 0x92, 2, 0xc4, 32][..], own].concat();
        assert!(Proof::decode(&proof[4..]).is_ok());
        mirror.say(&proof).await;
        mirror.ends_refused(RefusalCode::WrongSecret).await;

        // Messages without any proof, or instead of it.
        let mut writer = FrameWriter::new(0);
        writer.put(Outgoing::OneWay {
            kind: Kind::PUSH,
            body: segments(b"forged"),
        });
        let mut forged = Vec::new();
        writer.pieces().take_into(&mut forged);
        let mut bold = RawPeer::new(&two).await;
        bold.say(&forged).await;
        bold.ends_refused(RefusalCode::Malformed).await;
        let mut bold = RawPeer::new(&two).await;
        converse(&mut bold, &hello(), SECRET).await;
        bold.say(&ready()).await;
        bold.say(&forged).await;
        assert_eq!(bold.ends().await, None);

        let mut two = two;
        still_serves(&one.peer(TWO)).await;
        let (from, message) = two.received.recv().await.unwrap();
        assert_eq!((from.peer().node, &message.body[..]), (ONE, &b"y"[..]));
    });
}

#[test]
fn an_impostor_at_a_nodes_address_learns_no_proof_and_gets_no_messages() {
    run(async {
        let one = TestNode::start(settings(ONE));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        one.knows(TWO, listener.local_addr().unwrap());
        let (socket, _) = listener.accept().await.unwrap();
        let mut impostor = RawPeer {
            socket,
            buffer: BytesMut::new(),
        };
        let greeting = impostor.frame().await.unwrap();
        let mut transcript = Transcript::new(&PeerSecret::new(b"a guess"), &greeting);
        let challenge = Challenge {
            version: 1,
            cluster_id: None,
            node: TWO,
            incarnation: Incarnation::random(),
            nonce: [2; 16],
        };
        impostor.say(&transcript.encode_challenge(&challenge)).await;
        impostor.say(&welcome(1, 1 << 20)).await;
        impostor.ends_refused(RefusalCode::WrongSecret).await;
        let why = Down::Rejected(RefusalCode::WrongSecret);
        let [control, data] = [one.peer(TWO).control(), one.peer(TWO).data()];
        tokio::select! {
            () = down(control, why) => {}
            () = down(data, why) => {}
        }
    });
}

#[test]
fn false_claims_in_a_greeting_are_refused_before_any_proof() {
    run(async {
        let (one, two) = victim().await;
        let claims = [
            (
                Hello {
                    node: TWO,
                    ..hello()
                },
                RefusalCode::UnknownNode,
            ),
            (
                Hello {
                    node: BrokerId(-1),
                    ..hello()
                },
                RefusalCode::UnknownNode,
            ),
            (Hello { to: ONE, ..hello() }, RefusalCode::WrongNode),
            (
                Hello {
                    cluster_id: Some(ClusterId("theirs".into())),
                    ..hello()
                },
                RefusalCode::ForeignCluster,
            ),
            (
                Hello {
                    versions: 7..=9,
                    ..hello()
                },
                RefusalCode::UnsupportedVersion,
            ),
        ];
        for (claim, code) in claims {
            let mut raw_peer = RawPeer::new(&two).await;
            raw_peer.say(&claim.encode()).await;
            raw_peer.ends_refused(code).await;
        }
        still_serves(&one.peer(TWO)).await;
    });
}

/// A client on that lane has all rights.
#[test]
fn the_lane_of_clients_needs_the_secret_too() {
    run(async {
        let (one, two) = victim().await;
        let hello = Hello {
            versions: 3..=3,
            lane: Lane::Client,
            ..hello()
        };
        let mut raw_peer = RawPeer::new(&two).await;
        let (transcript, _) = converse(&mut raw_peer, &hello, b"another secret").await;
        raw_peer.say(&transcript.proof().encode()).await;
        raw_peer.ends_refused(RefusalCode::WrongSecret).await;
        still_serves(&one.peer(TWO)).await;
    });
}
