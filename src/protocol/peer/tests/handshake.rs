//! The frames with which a connection begins, and the proof that both nodes know the secret.

use std::assert_matches;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;

#[test]
fn handshake_frames_have_the_documented_bytes() {
    let secret = PeerSecret::new(SECRET);
    let greeting = hello().encode();
    assert_eq!(
        hex(&greeting),
        "0000003a99aa6b6c616d6d20706565720103a46f75727301c410101112131415161718191a1b1c1d1e1f0201\
         c41011111111111111111111111111111111"
    );
    assert_eq!(Hello::decode(inner(&greeting)), Ok(hello()));

    let mut acceptor = Transcript::new(&secret, inner(&greeting));
    let answer = acceptor.encode_challenge(&challenge());
    assert_eq!(
        hex(&answer),
        "0000004b970101c002c410202122232425262728292a2b2c2d2e2fc41022222222222222222222222222222222\
         c420d17d511e29bb9b0e137790e0390c08285572aff024b3c2d30a1df673daf73022"
    );
    let mut dialer = Transcript::new(&secret, inner(&greeting));
    assert_eq!(
        dialer.decode_challenge(inner(&answer)),
        Ok((challenge(), true))
    );

    let proof = dialer.proof().encode();
    assert_eq!(
        hex(&proof),
        "000000249202c420810d0bb1498c405bc866c64c8fd913e578a2f69c53cda73f467116db8a050438"
    );
    let proof = Proof::decode(inner(&proof)).unwrap();
    assert!(acceptor.verify(&proof));
    assert_eq!(acceptor.session_keys(), dialer.session_keys());
    let SessionKeys {
        of_dialer,
        of_acceptor,
    } = dialer.session_keys();
    assert_eq!((of_dialer, of_acceptor), (0xb61c_27d5, 0x7591_f78b));

    assert_eq!(hex(&welcome(1, 1 << 20)), "000000029103");
    assert_eq!(hex(&welcome(2, 1 << 20)), "000000079203ce00100000");
    assert_eq!(hex(&ready()), "000000029104");
    assert_eq!(decode_welcome(inner(&welcome(1, 1 << 20))), Ok(None));
    assert_eq!(
        decode_welcome(inner(&welcome(2, 1 << 20))),
        Ok(Some(1 << 20))
    );
    assert_eq!(decode_ready(inner(&ready())), Ok(()));
}

#[test]
fn additional_fields_of_a_hello_are_ignored() {
    let mut greeting = hello().encode().to_vec();
    greeting[4] = 0x9b;
    greeting.extend([0x07, 0xa1, b'x']);
    assert_eq!(Hello::decode(&greeting[4..]), Ok(hello()));
}

#[test]
fn the_highest_common_version_is_chosen() {
    let version = |theirs, ours| {
        let hello = Hello {
            versions: theirs,
            ..hello()
        };
        hello.version(&ours).map_err(|refusal| refusal.code)
    };
    assert_eq!(version(1..=3, 2..=5), Ok(3));
    assert_eq!(version(2..=5, 1..=3), Ok(3));
    assert_eq!(version(1..=1, 1..=1), Ok(1));
    let unsupported = Err(RefusalCode::UnsupportedVersion);
    assert_eq!(version(1..=2, 3..=4), unsupported);
    assert_eq!(version(3..=4, 1..=2), unsupported);
    // An empty range.
    assert_eq!(
        version(std::ops::RangeInclusive::new(3, 1), 1..=3),
        unsupported
    );
}

#[test]
fn a_refusal_may_replace_any_frame() {
    let refusal = Refusal::new(RefusalCode::ForeignCluster, "another\ncluster");
    let frame = refusal.encode();
    let heard = Refusal::new(RefusalCode::ForeignCluster, "another cluster");
    let heard = HandshakeFrameError::Refused(heard);
    assert_eq!(decode_welcome(inner(&frame)), Err(heard.clone()));
    assert_eq!(Proof::decode(inner(&frame)), Err(heard.clone()));
    let mut transcript = Transcript::new(&PeerSecret::new(SECRET), b"x");
    assert_eq!(transcript.decode_challenge(inner(&frame)), Err(heard));
    // A code of a later version.
    let mut later = frame.to_vec();
    later[6] = 99;
    let Err(HandshakeFrameError::Refused(refusal)) = decode_ready(inner(&later)) else {
        panic!()
    };
    assert_eq!(refusal.code, RefusalCode::Other);
}

#[test]
fn a_proof_is_valid_for_one_handshake_only() {
    let secret = PeerSecret::new(SECRET);
    let greeting = hello().encode();
    let mut first = Transcript::new(&secret, inner(&greeting));
    let answer = first.encode_challenge(&challenge());
    let proof = first.proof();
    // On another connection, with another nonce of the acceptor.
    let mut second = Transcript::new(&secret, inner(&greeting));
    second.encode_challenge(&Challenge {
        nonce: [0x23; 16],
        ..challenge()
    });
    assert!(!second.verify(&proof));
    // The acceptor's own proof, sent back.
    let its_own = Proof::decode(&[&[0x92, 2, 0xc4, 32], &answer[answer.len() - 32..]].concat());
    assert!(!first.verify(&its_own.unwrap()));
    // With another secret.
    let mut other = Transcript::new(&PeerSecret::new(b"another"), inner(&greeting));
    let (_, is_proved) = other.decode_challenge(inner(&answer)).unwrap();
    assert!(!is_proved);
}

#[test]
fn a_proof_is_valid_in_one_tls_session_only() {
    let secret = PeerSecret::new(SECRET);
    let greeting = hello().encode();
    let transcript = |binding: Option<u8>| match binding {
        Some(byte) => Transcript::in_tls(&secret, &[byte; 32], inner(&greeting)),
        None => Transcript::new(&secret, inner(&greeting)),
    };
    let bindings = [None, Some(1), Some(2)];
    for (ours, theirs) in bindings.iter().flat_map(|a| bindings.map(|b| (*a, b))) {
        let (mut acceptor, mut dialer) = (transcript(ours), transcript(theirs));
        let answer = acceptor.encode_challenge(&challenge());
        let (_, is_proved) = dialer.decode_challenge(inner(&answer)).unwrap();
        assert_eq!(is_proved, ours == theirs);
        assert_eq!(acceptor.verify(&dialer.proof()), ours == theirs);
    }
}

#[test]
fn secrets_are_hidden_in_debug_output() {
    let secret = PeerSecret::new(SECRET);
    let transcript = Transcript::new(&secret, b"x");
    assert!(!format!("{secret:?} {transcript:?}").contains("long enough"));
}

#[test]
fn other_protocols_are_refused() {
    for start in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        b"\x16\x03\x01\x02\x00\x01",
        b"\xff\xff\xff\xff",
        b"\x7f\xff\xff\xff",
        b"\0\0\0\0",
        b"\0\0\x10\x01",
    ] {
        let mut stream = BytesMut::from(start);
        let error = split_handshake_frame(&mut stream);
        assert_matches!(error, Err(PeerFrameError::Frame(_)));
    }
    // A client's request.
    let error = Hello::decode(&[0x95, 18, 0, 7, 0xc0, 0x90]);
    assert_eq!(
        error,
        Err(PeerFrameError::Malformed(
            "the connection isn't from a Klamm node"
        ))
    );
    // Deeply nested arrays, and lengths without bytes.
    for frame in [
        vec![0x91; 4000],
        vec![0xdd, 0xff, 0xff, 0xff, 0xff],
        vec![0x99, 0xdb, 0xff, 0xff, 0xff, 0xff],
        vec![0x99, 0xc6, 0x7f, 0xff, 0xff, 0xff],
    ] {
        assert!(Hello::decode(&frame).is_err());
        assert!(Proof::decode(&frame).is_err());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn random_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = Hello::decode(&bytes);
        let _ = Proof::decode(&bytes);
        let _ = decode_welcome(&bytes);
        let _ = Transcript::new(&PeerSecret::new(SECRET), &bytes).decode_challenge(&bytes);
        let _ = split_handshake_frame(&mut BytesMut::from(&bytes[..]));
        let _ = read(0, &bytes, 7);
    }

    #[test]
    fn a_changed_handshake_is_refused(
        at in any::<prop::sample::Index>(),
        bit in 0..8u8,
        place in 0..3,
    ) {
        let secret = PeerSecret::new(SECRET);
        let change = |bytes: Bytes, here: i32| {
            let mut bytes = inner(&bytes).to_vec();
            if here == place {
                let at = at.index(bytes.len());
                bytes[at] ^= 1 << bit;
            }
            bytes
        };
        let sent = hello().encode();
        let heard = change(sent.clone(), 0);
        let mut acceptor = Transcript::new(&secret, &heard);
        let answer = change(acceptor.encode_challenge(&challenge()), 1);
        let mut dialer = Transcript::new(&secret, inner(&sent));
        match dialer.decode_challenge(&answer) {
            Ok((_, is_proved)) if place < 2 => prop_assert!(!is_proved),
            Ok((_, is_proved)) => {
                prop_assert!(is_proved);
                let proof = Proof::decode(&change(dialer.proof().encode(), 2));
                prop_assert!(proof.map_or(true, |proof| !acceptor.verify(&proof)));
            }
            Err(_) => prop_assert!(place < 2),
        }
    }
}
