//! Both sides of each mechanism against each other, and against the RFC's example.

use std::assert_matches;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::node::{NodeKey, Proofs};
use super::scram::{ClientFirst, credential, is_password, salted_password};
use super::*;
use klamm_model::ScramCredential;

const SHA_256: ScramMechanism = ScramMechanism::Sha256;

/// The example of RFC 7677.
const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
const PROOF: &str = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SERVER_FINAL: &[u8] = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

fn pencil() -> ScramCredential {
    let salt = BASE64_STANDARD.decode(SALT).unwrap();
    let salted = salted_password(SHA_256, b"pencil", &salt, 4096);
    credential(SHA_256, &salted, &salt, 4096)
}

fn client_final() -> Vec<u8> {
    format!("c=biws,r={CLIENT_NONCE}{SERVER_NONCE},p={PROOF}").into_bytes()
}

fn verify(stored: &ScramCredential, first: &[u8], last: &[u8]) -> Result<Vec<u8>, SaslError> {
    let first = ClientFirst::parse(first)?;
    let (_, challenge) = first.challenge_with(SHA_256, stored.clone(), SERVER_NONCE);
    challenge.verify(last)
}

fn flipped(message: &[u8], bit: usize) -> Vec<u8> {
    let mut message = message.to_vec();
    message[bit / 8] ^= 1 << (bit % 8);
    message
}

#[test]
fn scram_follows_the_example_of_the_rfc() {
    let credentials = Credentials::scram(SHA_256, "user", "pencil");
    let (first, mut client) = credentials.begin_with(None, CLIENT_NONCE.into());
    assert_eq!(first, format!("n,,n=user,r={CLIENT_NONCE}").as_bytes());
    let first = ClientFirst::parse(&first).unwrap();
    let (server_first, challenge) = first.challenge_with(SHA_256, pencil(), SERVER_NONCE);
    assert_eq!(client.step(&server_first), Ok(Some(client_final())));
    assert_eq!(challenge.verify(&client_final()).unwrap(), SERVER_FINAL);
    for bit in 0..8 * SERVER_FINAL.len() {
        assert_eq!(
            client.step(&flipped(SERVER_FINAL, bit)),
            Err(SaslError::WrongServer)
        );
    }
    assert_eq!(client.step(SERVER_FINAL), Ok(None));
}

#[test]
fn any_changed_bit_of_the_client_fails_the_login() {
    let (stored, last) = (pencil(), client_final());
    let first = format!("n,,n=user,r={CLIENT_NONCE}").into_bytes();
    assert!(verify(&stored, &first, &last).is_ok());
    for bit in 0..8 * first.len() {
        assert!(
            verify(&stored, &flipped(&first, bit), &last).is_err(),
            "{bit}"
        );
    }
    for bit in 0..8 * last.len() {
        assert!(
            verify(&stored, &first, &flipped(&last, bit)).is_err(),
            "{bit}"
        );
    }
}

#[test]
fn names_are_unescaped_and_nobody_acts_as_another() {
    let user = |message: &str| ClientFirst::parse(message.as_bytes()).map(|first| first.user);
    assert_eq!(user("n,,n=a=2Cb=3D2C,r=x").unwrap(), "a,b=2C");
    assert_eq!(user("n,a=alice,n=alice,r=x").unwrap(), "alice");
    assert_eq!(user("n,a=admin,n=alice,r=x"), Err(SaslError::OtherIdentity));
    for message in [
        "",
        "n,,n=a=b,r=x",
        "n,,n=,r=x",
        "p=tls-unique,,n=a,r=x",
        "n,,n=a,r=x,tokenauth=true",
    ] {
        assert_matches!(user(message), Err(SaslError::Malformed(_)), "{message}");
    }
    assert_eq!(
        plain::parse(b"alice\0alice\0secret"),
        Ok(("alice", "secret"))
    );
    assert_eq!(
        plain::parse(b"admin\0alice\0secret"),
        Err(SaslError::OtherIdentity)
    );
    assert!(plain::parse(b"\0alice\0secret\0").is_err());
}

#[test]
fn a_client_refuses_a_weak_hash_and_a_foreign_nonce() {
    let credentials = Credentials::scram(SHA_256, "user", "pencil");
    for server_first in [
        "r=ab,s=AAAA,i=1",
        "r=ab,s=AAAA,i=99999999",
        "r=xb,s=AAAA,i=4096",
    ] {
        let (_, mut client) = credentials.begin_with(None, "a".into());
        assert!(
            client.step(server_first.as_bytes()).is_err(),
            "{server_first}"
        );
    }
}

#[test]
fn a_decoy_looks_real_and_fits_no_password() {
    let key = NodeKey::random();
    let decoy = key.decoy("nobody", "PLAIN");
    assert_eq!(decoy, key.decoy("nobody", "PLAIN"));
    assert_ne!(decoy.salt, key.decoy("somebody", "PLAIN").salt);
    assert_eq!(decoy.salt.len(), scram::random_salt().len());
    assert!(!is_password(SHA_256, &decoy, b""));
    assert!(is_password(SHA_256, &pencil(), b"pencil"));
}

#[test]
fn a_node_needs_the_same_secret_and_the_same_tls_session() {
    let log_in = |secret: &[u8], binding| {
        let (nonce, mut client) = Credentials::node(NodeKey::new(secret)).begin(binding);
        let (challenge, server) = Proofs::challenge(&NodeKey::new(b"ours"), Some([1; 32]), &nonce);
        let proof = client.step(&challenge)?.unwrap();
        assert_eq!(
            client.step(&proof),
            Err(SaslError::WrongServer),
            "a mirror is no server"
        );
        client.step(&server.verify(&proof)?)
    };
    assert_eq!(log_in(b"ours", Some([1; 32])), Ok(None));
    assert_eq!(
        log_in(b"other", Some([1; 32])),
        Err(SaslError::WrongCredentials)
    );
    assert_eq!(
        log_in(b"ours", Some([2; 32])),
        Err(SaslError::WrongCredentials)
    );
    assert_eq!(log_in(b"ours", None), Err(SaslError::WrongCredentials));
}

#[test]
fn a_bearer_token_is_read_as_in_the_rfc() {
    let parse = |message: &str| {
        let parsed = oauth::ClientMessage::parse(message.as_bytes());
        parsed.map(|it| (it.identity, it.token.to_owned()))
    };
    let example = "n,a=user@example.com,\x01host=server.example.com\x01port=143\x01auth=Bearer vF9d==\x01\x01";
    let identity = Some("user@example.com".to_owned());
    assert_eq!(parse(example), Ok((identity, "vF9d==".into())));
    assert_eq!(
        parse("n,a=CN=3Da,\x01auth=bearer  t\x01traceId=a,b\x01\x01"),
        Ok((Some("CN=a".into()), "t".into()))
    );
    for message in [
        "",
        "\x01",
        "n,,\x01\x01",
        "n,,\x01auth=Bearer t\x01",
        "n,,auth=Bearer t\x01\x01",
        "n,user,\x01auth=Bearer t\x01\x01",
        "p=tls-unique,,\x01auth=Bearer t\x01\x01",
        "n,,\x01auth=Basic t\x01\x01",
        "n,,\x01auth=Bearer \x01\x01",
        "n,,\x01auth=Bearer t\x01auth=Bearer u\x01\x01",
    ] {
        let parsed = parse(message);
        assert_matches!(parsed, Err(SaslError::Malformed(_)), "{message:?}");
    }
}

#[test]
fn a_client_acknowledges_the_refusal_of_its_token_and_is_not_logged_in() {
    let credentials = Credentials::token("a.b.c");
    assert_eq!(
        format!("{credentials:?}"),
        "Credentials(OAUTHBEARER, hidden)"
    );
    let (first, mut accepted) = credentials.begin(None);
    assert_eq!(first, b"n,,\x01auth=Bearer a.b.c\x01\x01");
    assert_eq!(accepted.step(b""), Ok(None));
    let (_, mut refused) = credentials.begin(None);
    assert_eq!(refused.step(oauth::REFUSAL), Ok(Some(vec![1])));
    assert!(refused.step(b"").is_err());
}
