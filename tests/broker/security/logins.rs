//! SASL on the wire: what an unauthenticated connection may do, and how a session begins and ends.

use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use klamm::client::{Credentials, ScramMechanism};
use klamm::model::ErrorCode;
use klamm::protocol::alter_user_scram_credentials::{self as alter, ScramCredentialDeletion};
use klamm::protocol::sasl::node::NodeKey;
use klamm::protocol::{ApiKey, Encoding, api_versions, fetch, metadata, produce, sasl_handshake};
use klamm_harness::requests::{ACKS_ALL, fetch_request, produce_request};
use klamm_harness::security::{create_user, set_password};
use klamm_harness::wire::{Event, Wire, framed, greeting};
use klamm_harness::{Broker, ENCODINGS, Setup, batches, eventually};
use rskafka::client::{ClientBuilder, SaslConfig};

const PASSWORD: &str = "correct hörse";

/// Kafka's listener needs a login. The native one also admits anybody, who creates the users.
fn setup() -> Setup {
    Setup::new()
        .with("listeners.kafka.authentication", r#""scram""#)
        .with("listeners.native.authentication", r#""none,scram""#)
}

fn start(setup: &Setup) -> Broker {
    let broker = setup.start();
    create_user(&mut broker.connect(), "alice", PASSWORD);
    broker
}

fn scram(user: &str, password: &str) -> Credentials {
    Credentials::scram(ScramMechanism::Sha256, user, password)
}

fn is_served(wire: &mut Wire) -> bool {
    wire.ask::<metadata::Api>(&metadata::Request::default())
        .is_ok()
}

#[test]
fn an_unauthenticated_connection_is_refused_all_but_the_greeting() {
    let both = Setup::new()
        .with("listeners.kafka.authentication", r#""scram""#)
        .with("listeners.native.authentication", r#""scram""#);
    let broker = both.start();
    let greeting_apis = [
        ApiKey::ApiVersions,
        ApiKey::SaslHandshake,
        ApiKey::SaslAuthenticate,
    ];
    for api in ApiKey::ALL
        .iter()
        .filter(|api| !greeting_apis.contains(api))
    {
        // Without a body: it must be refused before it is decoded.
        let mut native = broker.connect();
        let header = rmp_serde::to_vec(&(*api as i16, 0, 7, None::<&str>, ())).unwrap();
        native.send_bytes(&framed(&header)).unwrap();
        let refusal = native.receive::<metadata::Api>().unwrap().1.unwrap_err();
        assert_eq!(refusal.code, ErrorCode::SaslAuthenticationFailed, "{api:?}");
        assert!(
            refusal
                .message
                .contains("accepts SCRAM-SHA-256, SCRAM-SHA-512")
        );
        native.expect_close(api.name());
    }
    assert!(!is_served(&mut broker.connect_kafka()));
    broker.wait_for_log("the client hasn't authenticated");

    for encoding in ENCODINGS {
        let mut flooding = broker.connect_as(encoding);
        assert!((0..10).any(|_| flooding.ask::<api_versions::Api>(&greeting()).is_err()));
        let mut large = broker.connect_as(encoding);
        large.send_bytes(&9000u32.to_be_bytes()).unwrap();
        large.expect_close("a large frame");
    }
}

#[test]
fn nothing_is_written_behind_an_unfinished_or_failed_login() {
    let broker = start(&setup());
    let mut anybody = broker.connect();
    anybody.create_topic("t", 1, &[]);
    let request = produce_request("t", 0, ACKS_ALL, batches::batch(&["x"]));
    for encoding in ENCODINGS {
        let mut wire = broker.connect_as(encoding);
        wire.choose_mechanism("SCRAM-SHA-256");
        wire.authenticate(scram("alice", PASSWORD).begin(None).0);
        assert!(wire.ask::<produce::Api>(&request).is_err());

        let mut wire = broker.connect_as(encoding);
        wire.try_log_in(&scram("alice", "wrong"));
        assert!(wire.ask::<produce::Api>(&request).is_err());
    }
    let mut alice = broker.connect_kafka();
    alice.log_in("alice", PASSWORD);
    assert_eq!(alice.append("t", &[vec![0; 100_000]]), 0);
}

#[test]
fn an_unknown_user_looks_like_a_wrong_password_and_no_secret_is_shown() {
    let setup = setup();
    let broker = start(&setup);
    // Its warning doesn't hide that of the login.
    assert!(!is_served(&mut broker.connect_kafka()));
    let refusal = |user| {
        let mut wire = broker.connect_kafka();
        let response = wire.try_log_in(&scram(user, "a wrong guess"));
        wire.expect_close("a failed login");
        response
    };
    assert_eq!(
        refusal("alice").error_code,
        ErrorCode::SaslAuthenticationFailed
    );
    assert_eq!(refusal("alice"), refusal("nobody"));
    let challenge = |user: &str| {
        let mut wire = broker.connect_kafka();
        wire.choose_mechanism("SCRAM-SHA-256");
        let response = wire.authenticate(format!("n,,n={user},r=x").into());
        let text = String::from_utf8(response.auth_bytes.0.to_vec()).unwrap();
        text.split_once(",s=").unwrap().1.to_owned()
    };
    assert_eq!(challenge("nobody"), challenge("nobody"));
    assert_eq!(challenge("nobody").len(), challenge("alice").len());

    broker.wait_for_log("the login of \"alice\" with SCRAM-SHA-256 failed");
    assert!(!broker.log().contains("guess") && !broker.log().contains(PASSWORD));
    let metadata = setup.data_dir().join("metadata").metadata().unwrap();
    assert_eq!(metadata.permissions().mode() & 0o777, 0o700);
}

#[test]
fn mechanisms_and_states_are_refused_with_kafkas_codes() {
    let broker = start(&setup());
    for name in ["GSSAPI", "PLAIN", "KLAMM-NODE"] {
        let mut wire = broker.connect_kafka();
        let response = wire.choose_mechanism(name);
        assert_eq!(response.error_code, ErrorCode::UnsupportedSaslMechanism);
        assert_eq!(response.mechanisms, ["SCRAM-SHA-256", "SCRAM-SHA-512"]);
        wire.expect_close(name);
    }
    let mut early = broker.connect_kafka();
    assert_eq!(
        early.authenticate(Vec::new()).error_code,
        ErrorCode::IllegalSaslState
    );
    early.expect_close("SaslAuthenticate without SaslHandshake");

    let mut late = broker.connect();
    assert!(is_served(&mut late));
    assert_eq!(
        late.choose_mechanism("SCRAM-SHA-256").error_code,
        ErrorCode::IllegalSaslState
    );
    assert!(is_served(&mut late));

    let impostor = broker
        .connect()
        .try_log_in(&Credentials::node(NodeKey::random()));
    assert_eq!(impostor.error_code, ErrorCode::SaslAuthenticationFailed);
}

#[test]
fn after_the_first_version_of_the_handshake_messages_have_no_header() {
    let broker = start(&setup());
    let log_in = |password| {
        let mut wire = broker.connect_kafka();
        let mechanism = "SCRAM-SHA-256".into();
        let request = sasl_handshake::Request { mechanism };
        wire.send_in::<sasl_handshake::Api>(0, &request).unwrap();
        wire.receive_in::<sasl_handshake::Api>(0).unwrap();
        let (first, mut exchange) = scram("alice", password).begin(None);
        let mut next = Some(first);
        while let Some(message) = next {
            wire.send_bytes(&framed(&message)).unwrap();
            let Event::Frame(answer) = wire.next_event().unwrap() else {
                return false;
            };
            next = exchange.step(&answer).unwrap();
        }
        is_served(&mut wire)
    };
    assert!(log_in(PASSWORD));
    assert!(!log_in("wrong"));
}

#[test]
fn a_session_ends_unless_the_same_user_logs_in_again() {
    let lifetime = Duration::from_secs(2);
    let broker = start(&setup().with("security.session_lifetime_ms", lifetime.as_millis()));
    create_user(&mut broker.connect(), "bob", PASSWORD);
    let alice = scram("alice", PASSWORD);
    let [mut renewing, mut changing, mut expiring] = [(); 3].map(|()| broker.connect_kafka());
    assert_eq!(renewing.try_log_in(&alice).session_lifetime_ms, 2000);
    changing.try_log_in(&alice);
    let changed = changing.try_log_in(&scram("bob", PASSWORD));
    assert_eq!(changed.error_code, ErrorCode::SaslAuthenticationFailed);

    let before = Instant::now();
    expiring.try_log_in(&alice);
    eventually("the session ends", || !is_served(&mut expiring));
    assert!(before.elapsed() >= lifetime);
    assert_eq!(renewing.try_log_in(&alice).error_code, ErrorCode::None);
    assert!(is_served(&mut renewing));
}

#[test]
fn deleting_a_user_closes_its_connections_and_a_new_password_does_not() {
    let broker = start(&setup());
    let mut anybody = broker.connect();
    anybody.create_topic("t", 1, &[]);
    let mut alice = broker.connect_kafka();
    alice.log_in("alice", PASSWORD);
    create_user(&mut anybody, "alice", "another");
    assert!(is_served(&mut alice));
    let waiting = fetch::Request {
        max_wait_ms: 600_000,
        min_bytes: 1,
        ..fetch_request("t", 0, 0)
    };
    alice.send::<fetch::Api>(&waiting).unwrap();
    anybody.call::<alter::Api>(&alter::Request {
        deletions: vec![ScramCredentialDeletion {
            name: "alice".into(),
            mechanism: ScramMechanism::Sha256.code(),
        }],
        upsertions: Vec::new(),
    });
    alice.expect_close("the deletion of the user");
}

#[test]
fn only_unauthenticated_connections_time_out() {
    let broker = start(&setup().with("listeners.kafka.greeting_timeout_ms", 2000));
    let (credentials, mut warm) = (scram("alice", PASSWORD), broker.connect());
    // Hashes the password in advance.
    warm.try_log_in(&credentials);
    let mut alice = broker.connect_as(Encoding::Kafka);
    alice.try_log_in(&credentials);
    let _silent = TcpStream::connect(broker.kafka).unwrap();
    broker.wait_for_log("didn't log in within greeting_timeout_ms");
    assert!(is_served(&mut alice));
}

#[tokio::test]
async fn another_implementation_of_scram_logs_in_with_both_hashes() {
    let broker = setup().start();
    for mechanism in ScramMechanism::ALL {
        set_password(&mut broker.connect(), mechanism, "alice", "secret");
        let credentials = rskafka::client::Credentials::new("alice".into(), "secret".into());
        let sasl = match mechanism {
            ScramMechanism::Sha256 => SaslConfig::ScramSha256(credentials),
            ScramMechanism::Sha512 => SaslConfig::ScramSha512(credentials),
        };
        let client = ClientBuilder::new(vec![broker.kafka.to_string()]).sasl_config(sasl);
        let client = tokio::time::timeout(klamm_harness::WAIT_MAX, client.build()).await;
        assert!(
            client
                .unwrap()
                .unwrap()
                .list_topics()
                .await
                .unwrap()
                .is_empty()
        );
    }
}
