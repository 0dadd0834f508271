//! The tokens of an outside issuer, and how the broker gets its keys.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Instant;

use jsonwebtoken::{EncodingKey, Header};
use klamm::protocol::{Opaque, sasl_authenticate, sasl_handshake};
use klamm_harness::eventually;
use rskafka::client::{ClientBuilder, OauthBearerCredentials, SaslConfig};
use serde_json::{Value, json};

use super::issuer::{ISSUER, Key, KeyServer, after, claims};
use super::*;
use Encoding::{Kafka, MessagePack};

const RSA: &str = include_str!("rsa.json");
const ALGORITHMS: &str = include_str!("algorithms.json");

fn setup(source: &str, value: impl std::fmt::Debug) -> Setup {
    allowing("ES256,RS256", source, value)
}

fn allowing(algorithms: &str, source: &str, value: impl std::fmt::Debug) -> Setup {
    Setup::new()
        .with("security.oauth.issuer", format!("{ISSUER:?}"))
        .with("security.oauth.audience", r#""other, klamm""#)
        .with("security.oauth.algorithms", format!("{algorithms:?}"))
        .with("security.oauth.roles_claim", r#""realm.roles""#)
        .with(&format!("security.oauth.{source}"), format!("{value:?}"))
}

fn asking(keys: &KeyServer) -> Setup {
    setup("jwks_url", format!("http://{}/keys", keys.address))
}

/// A key, and a file that publishes it.
fn key_in_file() -> (Key, tempfile::NamedTempFile) {
    let (key, file) = (Key::new("first"), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, json!({ "keys": [key.public()] }).to_string()).unwrap();
    (key, file)
}

/// A broker whose issuer has one key, in a file.
fn with_key_file(change: impl FnOnce(Setup) -> Setup) -> (Server, Key, tempfile::NamedTempFile) {
    let (key, file) = key_in_file();
    let server = Server::start(change(setup("jwks_file", file.path())));
    (server, key, file)
}

fn in_ops() -> Value {
    json!({"realm": {"roles": ["dev", "ops"]}})
}

/// The connection closes without an error, so that a client tries again.
fn expect_retry(server: &Server, token: &str) {
    let mut wire = server.connect(Kafka);
    wire.choose_mechanism("OAUTHBEARER");
    let auth_bytes = Opaque(oauth::client_message(token).into());
    let request = sasl_authenticate::Request { auth_bytes };
    wire.send::<sasl_authenticate::Api>(&request).unwrap();
    wire.expect_close("a token that can't be checked");
}

#[test]
fn a_token_needs_the_issuers_signature_and_all_claims() {
    let (authority, key) = (Certificates::new(), Key::new("first"));
    let keys = KeyServer::start(Some(&authority));
    let rsa: Value = serde_json::from_str(RSA).unwrap();
    keys.publish(&[key.public(), rsa["keys"][0].clone()]);
    let url = format!("https://{}/keys", keys.address);
    let ca_file = format!("{:?}", authority.ca_file());
    let server = Server::start(setup("jwks_url", url).with("security.oauth.jwks_ca_file", ca_file));

    let (mut carol, _) = server.log_in(MessagePack, rsa["token"].as_str().unwrap());
    assert_eq!(principal(&mut carol), "User:carol");
    for (changes, has_role) in [
        (json!({}), false),
        (
            json!({"aud": ["more", "klamm"], "exp": after(-5), "nbf": after(20)}),
            false,
        ),
        (json!({"exp": u64::MAX, "roles": ["ops"]}), false),
        (json!({"realm.roles": "dev ops"}), true),
        (in_ops(), true),
    ] {
        let (mut wire, lifetime_ms) = server.log_in(Kafka, &key.sign(changes.clone()));
        assert!(lifetime_ms > 0, "{changes}");
        assert_eq!(is_in_ops(&mut wire), has_role, "{changes}");
    }
    for (changes, part) in [
        (json!({"exp": after(-32)}), "has expired"),
        (json!({"nbf": after(300)}), "isn't valid yet"),
        (json!({"iss": "https://other.example"}), "another issuer"),
        (json!({"aud": "billing"}), "another audience"),
        (json!({"exp": null}), "lacks"),
        (json!({"iss": null}), "lacks"),
        (json!({"aud": null}), "lacks"),
        (json!({"sub": null}), "lacks"),
        (json!({"sub": "ANONYMOUS"}), "not a valid user name"),
        (json!({"sub": "*"}), "not a valid user name"),
        (json!({"realm": {"roles": ["ops", 1]}}), "valid names"),
        (json!({"realm": {"roles": ["*"]}}), "valid names"),
        (json!({"realm": {"roles": vec!["r"; 257]}}), "256 roles"),
    ] {
        server.expect_refusal(&key.sign(changes), part);
    }

    assert_eq!(keys.requests(), 1);
    check_signatures(&server, &key);
}

/// A broker with these further lines in `[security.oauth]`, and no audience unless they name one.
fn with_rules(rules: &[(&str, &str)]) -> (Server, Key, tempfile::NamedTempFile) {
    let (key, file) = key_in_file();
    let mut setup = Setup::new()
        .with("security.oauth.issuer", format!("{ISSUER:?}"))
        .with("security.oauth.algorithms", r#""ES256""#)
        .with("security.oauth.jwks_file", format!("{:?}", file.path()));
    for (name, value) in rules {
        setup = setup.with(&format!("security.oauth.{name}"), value);
    }
    (Server::start(setup), key, file)
}

#[test]
fn the_user_and_the_audience_may_be_in_other_claims() {
    let (server, key, _file) = with_rules(&[
        ("audience", r#""shop""#),
        ("audience_claim", r#""client_id""#),
        ("subject_claim", r#""username""#),
    ]);
    let sign = |client: Value, user: Value| {
        key.sign(json!({"aud": null, "sub": null, "client_id": client, "username": user}))
    };
    let (mut wire, _) = server.log_in(MessagePack, &sign(json!("shop"), json!("dana")));
    assert_eq!(principal(&mut wire), "User:dana");
    server.expect_refusal(&sign(json!("billing"), json!("dana")), "another audience");
    server.expect_refusal(&sign(Value::Null, json!("dana")), "audience_claim");
    server.expect_refusal(&sign(json!([]), json!("dana")), "audience_claim");
    server.expect_refusal(&sign(json!("shop"), Value::Null), "subject_claim");
}

#[test]
fn a_token_may_lack_an_audience_on_request_but_never_have_another() {
    let (server, key, _file) = with_rules(&[("require_audience", "false")]);
    let (mut wire, _) = server.log_in(MessagePack, &key.sign(json!({"aud": null, "sub": "dana"})));
    assert_eq!(principal(&mut wire), "User:dana");
    for audience in [json!("billing"), json!(["billing"]), json!(7)] {
        server.expect_refusal(&key.sign(json!({ "aud": audience })), "another audience");
    }
}

/// Also over HTTP.
fn check_signatures(server: &Server, key: &Key) {
    let valid = key.sign(json!({}));
    let (_, rest) = valid.split_once('.').unwrap();
    let (payload, _) = rest.split_once('.').unwrap();
    // The headers {"alg":"none"} and {"alg":"ES384"}.
    server.expect_refusal(
        &format!("eyJhbGciOiJub25lIn0.{payload}."),
        "supported signature",
    );
    server.expect_refusal(&format!("eyJhbGciOiJFUzM4NCJ9.{rest}"), "oauth.algorithms");
    server.expect_refusal(&Key::new("first").sign(json!({})), "signature is wrong");
    let public_as_secret = EncodingKey::from_secret(key.public().to_string().as_bytes()).unwrap();
    let kid = Some("first".into());
    let header = Header {
        kid,
        ..Header::default()
    };
    let confused = jsonwebtoken::encode(&header, &claims(json!({})), &public_as_secret).unwrap();
    server.expect_refusal(&confused, "HS256");

    server.expect_status(&key.sign(in_ops()), 404);
    server.expect_status(&valid, 403);
    assert!(
        server
            .expect_status(&confused, 401)
            .contains("Bearer realm")
    );
    assert!(server.get(&valid, false).contains("over HTTPS only"));
    server
        .broker
        .wait_for_log("with OAUTHBEARER failed: the token has expired");
    assert!(!server.broker.log().contains("eyJ"));
}

#[test]
fn each_algorithm_accepts_the_issuers_key_and_no_other() {
    let all = "RS256,RS384,RS512,PS256,PS384,PS512,ES256,ES384,EdDSA";
    let signed: Value = serde_json::from_str(ALGORITHMS).unwrap();
    let [(right, _right_file), (wrong, _wrong_file)] = ["keys", "other_keys"].map(|set| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, json!({ "keys": signed[set] }).to_string()).unwrap();
        (Server::start(allowing(all, "jwks_file", file.path())), file)
    });
    for algorithm in all.split(',') {
        let token = signed["tokens"][algorithm].as_str().unwrap();
        let (mut wire, _) = right.log_in(MessagePack, token);
        assert_eq!(principal(&mut wire), format!("User:{algorithm}"));
        wrong.expect_refusal(token, "signature is wrong");
    }
}

#[test]
fn the_exchange_needs_tls_and_takes_a_large_token_and_nothing_behind_a_refusal() {
    let (server, key, _file) = with_key_file(|setup| setup);
    let refused = server
        .broker
        .connect_kafka()
        .choose_mechanism("OAUTHBEARER");
    assert_eq!(refused.error_code, ErrorCode::UnsupportedSaslMechanism);
    assert_eq!(refused.mechanisms, ["SCRAM-SHA-256", "SCRAM-SHA-512"]);

    let padded = |bytes| key.sign(json!({ "padding": "x".repeat(bytes) }));
    assert!(is_served(&mut server.log_in(Kafka, &padded(11_000)).0));
    server.expect_refusal(&padded(11_600), "15 KiB");
    for (mechanism, bytes) in [("OAUTHBEARER", 16 * 1024 + 1), ("SCRAM-SHA-256", 9000_u32)] {
        let mut wire = server.connect(Kafka);
        wire.choose_mechanism(mechanism);
        wire.send_bytes(&bytes.to_be_bytes()).unwrap();
        wire.expect_close("a large frame");
    }

    let token = key.sign(json!({}));
    let begin = |identity: &str| {
        let mut wire = server.connect(Kafka);
        wire.choose_mechanism("OAUTHBEARER");
        let message = format!("n,a={identity},\x01auth=Bearer {token}\x01\x01");
        wire.authenticate(message.into());
        wire
    };
    assert!(is_served(&mut begin("alice")));
    assert!(!is_served(&mut begin("root")));
    let second_try = begin("root").authenticate(oauth::client_message(&token));
    assert_eq!(second_try.error_code, ErrorCode::SaslAuthenticationFailed);
}

#[test]
fn a_session_ends_with_its_token_and_a_new_token_replaces_the_roles() {
    let (server, key, _file) = with_key_file(|it| it.with("security.session_lifetime_ms", 60_000));
    let short = || {
        let mut claims = in_ops();
        claims["exp"] = after(5).into();
        key.sign(claims)
    };
    let (mut renewing, _) = server.log_in(Kafka, &short());
    assert!(is_in_ops(&mut renewing));
    let without_roles = Credentials::token(&key.sign(json!({})));
    assert_eq!(
        renewing.try_log_in(&without_roles).session_lifetime_ms,
        60_000
    );
    assert!(!is_in_ops(&mut renewing));

    let start = Instant::now();
    let (mut waiting, lifetime_ms) = server.log_in(Kafka, &short());
    assert!((1..=5000).contains(&lifetime_ms), "{lifetime_ms}");
    begin_to_wait(&mut waiting);
    waiting.expect_close("the end of the token");
    assert!(start.elapsed().as_millis() >= lifetime_ms as u128);
    assert!(is_served(&mut renewing));

    let bob = Credentials::token(&key.sign(json!({"sub": "bob"})));
    let changed = renewing.try_log_in(&bob).error_message.unwrap();
    assert!(changed.contains("can't change its user"), "{changed}");

    let (mut demoted, _) = server.log_in(MessagePack, &key.sign(in_ops()));
    begin_to_wait(&mut demoted);
    assert!(demoted.try_log_in(&without_roles).error_code.is_ok());
    demoted.expect_close("the loss of a role during a request");
}

#[test]
fn keys_are_loaded_for_an_unknown_id_and_kept_while_the_issuer_is_down() {
    let (keys, [first, second]) = (KeyServer::start(None), ["first", "second"].map(Key::new));
    let server = Server::start(asking(&keys));
    server
        .broker
        .wait_for_log("the server responded with status 503");
    let [of_first, of_second] = [&first, &second].map(|key| key.sign(json!({})));
    keys.publish(&[first.public()]);
    server.log_in(Kafka, &of_first);

    keys.answer("500 Internal Server Error", "");
    expect_retry(&server, &of_second);
    server.log_in(Kafka, &of_first);

    keys.publish(&[second.public()]);
    server.log_in(Kafka, &of_second);
    let (before, start) = (keys.requests(), Instant::now());
    std::thread::scope(|threads| {
        let (tls, kafka) = (server.certificates.trusted(), server.broker.kafka);
        for _ in 0..10 {
            let mut wire = Wire::kafka(tunnel(tls.clone(), kafka)).unwrap();
            let credentials = Credentials::token(&of_first);
            threads.spawn(move || {
                let message = wire.try_log_in(&credentials).error_message.unwrap();
                assert!(message.contains("has no key"), "{message}");
            });
        }
    });
    let loads = (keys.requests() - before) as u64;
    assert!(loads <= 1 + start.elapsed().as_secs() / 3, "{loads}");
}

#[test]
fn a_token_ends_also_while_its_client_waits_to_log_in_again() {
    let (keys, key) = (KeyServer::start(None), Key::new("first"));
    keys.publish(&[key.public()]);
    let server = Server::start(asking(&keys));
    let unknown = Key::new("unknown").sign(json!({}));
    let auth_bytes = Opaque(oauth::client_message(&unknown).into());
    let authenticate = sasl_authenticate::Request { auth_bytes };
    let mechanism = "OAUTHBEARER".into();
    let handshake = sasl_handshake::Request { mechanism };
    // On a busy machine the token may end before the wait.
    eventually("the connection is closed during the wait", || {
        // The next load is 3 seconds after this one.
        server.expect_refusal(&unknown, "has no key");
        let (mut wire, _) = server.log_in(MessagePack, &key.sign(json!({"exp": after(2)})));
        if wire.ask::<sasl_handshake::Api>(&handshake).is_err() {
            return false;
        }
        let answer = wire.ask::<sasl_authenticate::Api>(&authenticate);
        answer.is_err_and(|error| error.kind() == ErrorKind::UnexpectedEof)
    });

    let replaced = Key::new("first");
    keys.publish(&[replaced.public()]);
    let token = replaced.sign(json!({}));
    eventually("a wrong signature makes the broker load the keys", || {
        server.get(&token, true).starts_with("HTTP/1.1 403 ")
    });
}

#[test]
fn a_key_that_the_issuer_withdraws_ends_at_the_next_refresh() {
    let (keys, key) = (KeyServer::start(None), Key::new("first"));
    keys.publish(&[key.public()]);
    let mut server = Server::start(asking(&keys).with("security.oauth.jwks_refresh_ms", 3000));
    server.admin.kill_service("token_keys");
    let token = key.sign(json!({}));
    server.expect_status(&token, 403);
    keys.publish(&[Key::new("first").public()]);
    eventually("the key is replaced", || {
        server.get(&token, true).contains("signature is wrong")
    });
}

#[test]
fn keys_from_a_redirect_an_unknown_authority_or_an_oversized_answer_are_not_used() {
    let (key, other) = (Key::new("first"), Certificates::new());
    let [target, redirecting, large] = [(); 3].map(|()| KeyServer::start(None));
    let untrusted = KeyServer::start(Some(&Certificates::new()));
    target.publish(&[key.public()]);
    untrusted.publish(&[key.public()]);
    large.publish(&[key.public(), "x".repeat(1024 * 1024).into()]);
    redirecting.answer(
        &format!("302 Found\r\nLocation: http://{}/keys", target.address),
        "",
    );
    let by_https = setup("jwks_url", format!("https://{}/keys", untrusted.address)).with(
        "security.oauth.jwks_ca_file",
        format!("{:?}", other.ca_file()),
    );
    for (setup, part) in [
        (asking(&redirecting), "status 302"),
        (asking(&large), "larger than 1048576 bytes"),
        (by_https, "certificate"),
    ] {
        let line = setup
            .start()
            .wait_for_log("can't load the token issuer's keys");
        assert!(line.contains(part), "{line}");
    }
    assert_eq!((target.requests(), untrusted.requests()), (0, 0));
}

#[test]
fn a_broker_does_not_start_without_its_key_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{"keys": [{"kty": "oct", "k": "AQAB"}]}"#).unwrap();
    for path in [file.path(), &file.path().with_extension("missing")] {
        let (status, log) = setup("jwks_file", path).start_fails();
        assert!(
            !status.success() && log.contains("oauth.jwks_file can't be used"),
            "{log}"
        );
    }
}

#[tokio::test]
async fn another_implementation_of_oauthbearer_logs_in_as_the_user_of_another_claim() {
    let (server, key, _file) =
        with_key_file(|it| it.with("security.oauth.subject_claim", r#""azp""#));
    server.expect_refusal(&key.sign(json!({})), "the subject claim");
    let token = key.sign(json!({"azp": "root"}));
    let sasl = SaslConfig::Oauthbearer(OauthBearerCredentials {
        callback: Arc::new(move || Box::pin(std::future::ready(Ok(token.clone())))),
        authz_id: Some("root".into()),
        bearer_kvs: vec![("traceId".into(), "1".into())],
    });
    let address = tunnel(server.certificates.trusted(), server.broker.kafka);
    let client = ClientBuilder::new(vec![address.to_string()]).sasl_config(sasl);
    let topics = async { client.build().await.unwrap().list_topics().await.unwrap() };
    let topics = tokio::time::timeout(WAIT_MAX, topics).await.unwrap();
    assert!(topics.iter().any(|topic| topic.name == "t"));
}
