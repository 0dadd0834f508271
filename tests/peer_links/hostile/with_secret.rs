//! Hostile messages of a peer that knows the secret.

use std::time::Duration;

use klamm::protocol::peer::{CallErrorCode, Kind, Message, Outgoing};
use tokio::io::AsyncWriteExt;

use super::{Insider, hello, still_serves, victim};
use crate::harness::*;

#[test]
fn a_repeated_request_id_is_answered_twice_and_an_answer_without_a_request_is_ignored() {
    run(async {
        let (one, two) = victim().await;
        let mut insider = Insider::enter(&two, hello()).await;
        for body in [b"a", b"b"] {
            insider
                .say(Outgoing::Answer {
                    id: 12345,
                    outcome: Ok(segments(body)),
                })
                .await;
            insider
                .say(Outgoing::Request {
                    id: 5,
                    kind: ECHO,
                    body: segments(body),
                })
                .await;
        }
        let mut bodies = Vec::new();
        for _ in 0..2 {
            let Some(Message::Answer {
                id: 5,
                outcome: Ok(body),
            }) = insider.hear().await
            else {
                panic!()
            };
            bodies.push(body);
        }
        bodies.sort();
        assert_eq!(bodies, [&b"9: a"[..], b"9: b"]);
        still_serves(&one.peer(TWO)).await;
    });
}

#[test]
fn a_garbled_message_ends_only_its_own_connection() {
    run(async {
        let (one, two) = victim().await;
        let good = Outgoing::Request {
            id: 1,
            kind: ECHO,
            body: segments(b"x"),
        };
        let garbles: [fn(&mut Vec<u8>); 5] = [
            |bytes| *bytes.last_mut().unwrap() ^= 1,
            |bytes| bytes[5] = 0x94,
            |bytes| *bytes = bytes.repeat(2),
            // Larger than a frame may be, and without the bytes.
            |bytes| bytes[..4].copy_from_slice(&[0x7f, 0xff, 0xff, 0xff]),
            |bytes| *bytes = vec![0; 4],
        ];
        for garble in garbles {
            let mut insider = Insider::enter(&two, hello()).await;
            let mut bytes = insider.encode(good.clone());
            garble(&mut bytes);
            insider.raw_peer.say(&bytes).await;
            // One that was right may be answered before the other ends it.
            while insider.hear().await.is_some() {}
        }
        still_serves(&one.peer(TWO)).await;
    });
}

#[test]
fn a_peer_that_floods_and_never_reads_is_not_read_from() {
    run(async {
        let (one, two) = victim().await;
        let mut insider = Insider::enter(&two, hello()).await;
        let request = |id| Outgoing::Request {
            id,
            kind: Kind(77),
            body: segments(&[0; 10]),
        };
        let mut id = 0;
        let mut sent = 0usize;
        loop {
            let mut bytes = Vec::new();
            for _ in 0..1000 {
                id += 1;
                bytes.extend(insider.encode(request(id)));
            }
            let writing = insider.raw_peer.socket.write_all(&bytes);
            match tokio::time::timeout(Duration::from_millis(500), writing).await {
                Ok(written) => written.unwrap(),
                Err(_) => break,
            }
            sent += bytes.len();
            // The system's buffers, at both ends and both ways, and what a node bears of one peer.
            assert!(sent < 64 * 1024 * 1024, "nothing stops it");
        }
        still_serves(&one.peer(TWO)).await;
        let connection = two.registry.find("peer_connection", "9-control").unwrap();
        println!("{}", connection.detail());
        // It is served again when it reads.
        let Some(Message::Answer {
            id: 1,
            outcome: Err(error),
        }) = insider.hear().await
        else {
            panic!()
        };
        assert_eq!(error.code, CallErrorCode::NotServed);
    });
}
