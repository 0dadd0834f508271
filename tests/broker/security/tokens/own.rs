//! The tokens that the cluster signs: who gets one, and what ends it.

use std::time::{Duration, Instant};

use klamm::client::ScramMechanism;
use klamm::model::Timestamp;
use klamm::protocol::alter_user_scram_credentials::{self as alter, ScramCredentialDeletion};
use klamm::protocol::create_token::{self, LIFETIME_MS_MAX, Request};
use klamm::protocol::{Opaque, revoke_tokens, sasl_authenticate};
use klamm_harness::binary::klamm;
use klamm_harness::security::create_user;
use klamm_harness::{Cluster, NODES, eventually};

use super::*;
use Encoding::{Kafka, MessagePack};

const PASSWORD: &str = "alice's password";

fn request(user: Option<&str>, roles: &[&str], lifetime_ms: i64) -> Request {
    Request {
        user: user.map(str::to_owned),
        roles: roles.iter().map(|it| it.to_string()).collect(),
        lifetime_ms,
    }
}

#[track_caller]
fn create(wire: &mut Wire, user: Option<&str>, roles: &[&str]) -> String {
    let mut response = create_token::Response::default();
    eventually("the controller answers", || {
        response = wire.call::<create_token::Api>(&request(user, roles, 0));
        !response.error_code.is_retriable()
    });
    assert_eq!(response.error_code, ErrorCode::None, "{response:?}");
    assert!(!format!("{response:?}").contains("eyJ"));
    String::from_utf8(response.token.0.into()).unwrap()
}

fn code(wire: &mut Wire, request: Request) -> ErrorCode {
    wire.call::<create_token::Api>(&request).error_code
}

fn revoke(wire: &mut Wire) -> ErrorCode {
    let mut code = ErrorCode::None;
    eventually("the controller answers", || {
        let response = wire.call::<revoke_tokens::Api>(&Default::default());
        code = response.error_code;
        !code.is_retriable()
    });
    code
}

fn as_alice(server: &Server, password: &str) -> Wire {
    let mut wire = server.connect(MessagePack);
    wire.log_in("alice", password);
    wire
}

fn check_invalid_requests(admin: &mut Wire) {
    let long_name = "r".repeat(255);
    for asked in [
        request(Some("*"), &[], 0),
        request(Some(""), &[], 0),
        request(Some("bob"), &["*"], 0),
        request(Some("bob"), &["r"; 257], 0),
        request(Some("bob"), &[&*long_name; 100], 0),
        request(Some("bob"), &[], -1),
        request(Some("bob"), &[], LIFETIME_MS_MAX + 1),
    ] {
        assert_eq!(code(admin, asked), ErrorCode::InvalidRequest);
    }
}

#[test]
fn a_token_for_oneself_needs_a_password_or_a_certificate_and_others_need_alter() {
    use ErrorCode::{ClusterAuthorizationFailed, InvalidRequest, PolicyViolation};
    let mut server = Server::start(Setup::new());
    create_user(&mut server.admin, "alice", PASSWORD);
    let (mut admin, mut alice) = (server.connect(MessagePack), as_alice(&server, PASSWORD));
    let own = create(&mut alice, None, &[]);
    let (mut by_token, lifetime_ms) = server.log_in(MessagePack, &own);
    assert!(
        (3_500_000..=3_600_000).contains(&lifetime_ms),
        "{lifetime_ms}"
    );
    assert_eq!(principal(&mut by_token), "User:alice");
    assert!(!is_in_ops(&mut by_token));
    for asked in [request(Some("bob"), &[], 0), request(None, &["ops"], 0)] {
        assert_eq!(code(&mut alice, asked), ClusterAuthorizationFailed);
    }
    assert_eq!(revoke(&mut alice), ClusterAuthorizationFailed);
    for user in [None, Some("alice")] {
        assert_eq!(code(&mut by_token, request(user, &[], 0)), PolicyViolation);
    }
    assert_eq!(code(&mut admin, request(None, &[], 0)), PolicyViolation);
    let in_plaintext = code(&mut server.admin, request(Some("bob"), &[], 0));
    assert_eq!(in_plaintext, PolicyViolation);

    let (certificate, key) = server.certificates.client("billing");
    let tls = server
        .certificates
        .trusted()
        .with_certificate(certificate, key);
    let mut billing = Wire::connect(tunnel(tls.unwrap(), server.broker.address)).unwrap();
    let (mut by_token, _) = server.log_in(MessagePack, &create(&mut billing, None, &[]));
    assert_eq!(principal(&mut by_token), "User:CN=billing");

    let of_bob = create(&mut admin, Some("bob"), &["ops"]);
    assert!(is_in_ops(&mut server.log_in(Kafka, &of_bob).0));
    server.expect_status(&of_bob, 404);
    server.expect_status(&own, 403);
    check_invalid_requests(&mut admin);
    let (mut root, _) = server.log_in(MessagePack, &create(&mut admin, Some("root"), &[]));
    assert_eq!(
        code(&mut root, request(Some("ANONYMOUS"), &[], 0)),
        InvalidRequest
    );
    let brief = admin.call::<create_token::Api>(&request(Some("root"), &[], 60_000));
    let (mut briefly, _) = server.log_in(MessagePack, str::from_utf8(&brief.token.0).unwrap());
    let next = briefly.call::<create_token::Api>(&request(Some("bob"), &[], LIFETIME_MS_MAX));
    assert!(
        (1..=brief.expires_ms).contains(&next.expires_ms),
        "{next:?}"
    );
    let like_a_node = create(&mut root, Some("Klamm:node"), &[]);
    assert!(!is_in_ops(&mut server.log_in(MessagePack, &like_a_node).0));

    let (bob, alice) = (
        of_bob.rsplit_once('.').unwrap(),
        own.rsplit_once('.').unwrap(),
    );
    server.expect_refusal(&format!("{}.{}", bob.0, alice.1), "signature is wrong");
    assert!(!server.broker.log().contains("eyJ"));
}

#[test]
fn a_token_ends_when_it_expires_or_is_revoked_or_its_password_ends() {
    let mut server = Server::start(Setup::new());
    let mut admin = server.connect(MessagePack);
    assert_eq!(revoke(&mut admin), ErrorCode::None);
    let mut old = String::new();
    // A stall of the machine may take longer, but not each time.
    eventually("a revocation takes effect within a second", || {
        old = create(&mut admin, Some("bob"), &["ops"]);
        let (mut waiting, _) = server.log_in(Kafka, &old);
        begin_to_wait(&mut waiting);
        assert_eq!(revoke(&mut admin), ErrorCode::None);
        let revoked = Instant::now();
        waiting.expect_close("the revocation");
        revoked.elapsed() < Duration::from_secs(1)
    });
    server.expect_refusal(&old, "revoked");
    server.expect_status(&old, 401);

    eventually("a login comes before its token's expiry", || {
        let short = admin.call::<create_token::Api>(&request(Some("bob"), &[], 2000));
        if short.error_code.is_retriable() {
            return false;
        }
        let token = str::from_utf8(&short.token.0).unwrap();
        let mut wire = server.connect(Kafka);
        let login = wire.try_log_in(&Credentials::token(token));
        wire.expect_close("the expiry");
        assert!(Timestamp::now().0 >= short.expires_ms);
        server.expect_refusal(token, "expired");
        login.error_code.is_ok()
    });

    create_user(&mut server.admin, "alice", PASSWORD);
    let mut alice = as_alice(&server, PASSWORD);
    let (first, given) = (
        create(&mut alice, None, &[]),
        create(&mut admin, Some("alice"), &[]),
    );
    let [mut by_first, mut by_given] = [&first, &given].map(|it| server.log_in(Kafka, it).0);
    create_user(&mut server.admin, "alice", "another");
    by_first.expect_close("a new password");
    assert!(is_served(&mut by_given));
    assert_eq!(
        code(&mut alice, request(None, &[], 0)),
        ErrorCode::PolicyViolation
    );

    let second = create(&mut as_alice(&server, "another"), None, &[]);
    let (mut by_second, _) = server.log_in(Kafka, &second);
    admin.call::<alter::Api>(&alter::Request {
        deletions: vec![ScramCredentialDeletion {
            name: "alice".into(),
            mechanism: ScramMechanism::Sha256.code(),
        }],
        upsertions: Vec::new(),
    });
    by_second.expect_close("the deletion of the user");
    by_given.expect_close("the deletion of the user");
    alice.expect_close("the deletion of the user");
    create_user(&mut server.admin, "alice", "another");
    server.expect_refusal(&first, "revoked");
    server.expect_refusal(&second, "revoked");
    server.expect_refusal(&given, "revoked");
    let of_namesake = create(&mut admin, Some("alice"), &[]);
    assert!(is_served(&mut server.log_in(Kafka, &of_namesake).0));
}

/// The token must not be refused. `false` if the broker closes the connection, since its metadata lag too long.
fn logs_in(wire: &mut Wire, token: &str) -> bool {
    assert!(wire.choose_mechanism("OAUTHBEARER").error_code.is_ok());
    let auth_bytes = Opaque(oauth::client_message(token).into());
    let request = sasl_authenticate::Request { auth_bytes };
    let asked = Instant::now();
    let Ok(response) = wire.ask::<sasl_authenticate::Api>(&request) else {
        assert!(asked.elapsed() >= Duration::from_secs(1), "it didn't wait");
        return false;
    };
    assert!(response.session_lifetime_ms > 0, "{response:?}");
    true
}

#[test]
fn all_brokers_accept_a_fresh_token_and_end_a_revoked_one() {
    let certificates = Certificates::new();
    let [certificate, key] = ["node.crt", "node.key"].map(|it| certificates.file(it));
    let settings = [
        (
            "KLAMM__TLS__CERTIFICATE_FILE",
            certificate.to_str().unwrap(),
        ),
        ("KLAMM__TLS__KEY_FILE", key.to_str().unwrap()),
        ("KLAMM__LISTENERS__NATIVE__TLS", "optional"),
        ("KLAMM__LISTENERS__NATIVE__AUTHENTICATION", "none,token"),
    ];
    let mut cluster = Cluster::start_with(3, |_, _, address| address.to_owned(), &settings);
    let nodes = NODES.map(|id| cluster.node(id).address.parse().unwrap());
    let connect = |node| Wire::connect(tunnel(certificates.trusted(), node)).unwrap();
    for issuing in nodes {
        let (mut admin, mut clients) = (connect(issuing), nodes.map(connect));
        let token = create(&mut admin, Some("bob"), &[]);
        for (client, node) in clients.iter_mut().zip(nodes) {
            eventually("the broker has the token's key", || {
                let is_in = logs_in(client, &token);
                if !is_in {
                    *client = connect(node);
                }
                is_in
            });
        }
        assert_eq!(revoke(&mut admin), ErrorCode::None);
        for client in &mut clients {
            client.expect_close("the revocation");
        }
    }
}

#[test]
fn a_failed_login_logs_no_name_that_is_not_a_users() {
    let broker = Setup::new()
        .with("listeners.kafka.authentication", r#""scram""#)
        .start();
    let swapped = Credentials::scram(ScramMechanism::Sha256, PASSWORD, "alice");
    broker.connect_kafka().try_log_in(&swapped);
    broker.wait_for_log("the login with SCRAM-SHA-256 failed");
    assert!(!broker.log().contains(PASSWORD));
}

#[test]
fn a_request_by_http_ends_with_its_token_and_each_failure_is_audited() {
    let server = Server::start(Setup::new().with("audit.enabled", true));
    let mut admin = server.connect(MessagePack);
    let token = create(&mut admin, Some("root"), &[]);
    let head = format!(
        "POST /subjects/s/versions HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {token}\r\n\
         Expect: 100-continue\r\nContent-Length: 20\r\n\r\n"
    );
    let mut slow = server.https();
    slow.write_all(head.as_bytes()).unwrap();
    let mut go_on = [0; 25];
    slow.read_exact(&mut go_on).unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    assert_eq!(revoke(&mut admin), ErrorCode::None);
    assert!(exchange(slow, "").starts_with("HTTP/1.1 401 "));

    code(&mut admin, request(None, &[], 0));
    server.broker.connect_kafka().choose_mechanism("GSSAPI");
    server.expect_refusal(&token, "revoked");
    let expected = [
        "POLICY_VIOLATION",
        "GSSAPI",
        "OAUTHBEARER failed",
        "disconnected before the response",
    ];
    let address = server.broker.address.to_string();
    eventually("the audit has all failures", || {
        let mut impatient = server.https();
        let guess = b"GET /subjects HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer t\r\n\r\n";
        impatient.write_all(guess).unwrap();
        impatient.flush().unwrap();
        // While the broker greets and answers a later client, the pause before the refusal begins.
        let (mut later, without_token) =
            (server.https(), b"GET /subjects HTTP/1.1\r\nHost: x\r\n\r\n");
        later.write_all(without_token).unwrap();
        later.read_exact(&mut [0]).unwrap();
        drop(impatient);
        let arguments = ["audit", "--bootstrap", &address, "--output", "json"];
        let events = String::from_utf8(klamm().args(arguments).output().unwrap().stdout).unwrap();
        assert!(!events.contains("eyJ"));
        expected.iter().all(|part| events.contains(part))
    });
}

#[test]
fn only_an_administrator_creates_the_key_where_no_listener_accepts_tokens() {
    let certificates = Certificates::new();
    let mut setup = Setup::new().with_certificates(&certificates);
    for listener in ["native", "http"] {
        setup = setup
            .with(&format!("listeners.{listener}.tls"), r#""required""#)
            .with(
                &format!("listeners.{listener}.authentication"),
                r#""certificate""#,
            );
    }
    let broker = setup.with("security.authorization", r#""acls""#).start();
    let (certificate, key) = certificates.client("billing");
    let tls = certificates
        .trusted()
        .with_certificate(certificate, key)
        .unwrap();
    let mut billing = Wire::connect(tunnel(tls.clone(), broker.address)).unwrap();
    assert_eq!(
        code(&mut billing, request(None, &[], 0)),
        ErrorCode::ClusterAuthorizationFailed
    );

    // Nor does a token that is ignored leave its caller with the rights of its certificate.
    let https = StreamOwned::new(tls.session("127.0.0.1").unwrap(), http_socket(&broker));
    let request =
        "GET /subjects HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer t\r\n\r\n";
    assert!(exchange(https, request).contains("doesn't accept tokens"));
}
