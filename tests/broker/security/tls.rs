//! TLS between Klamm's client and a broker.

mod padding;

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use klamm::client::{
    Client, ClientError, ClientTls, ConsumerConfig, Credentials, NewTopic, ProducerConfig,
    ProducerRecord, ScramMechanism, Security, StartAt,
};
use klamm::model::{Acl, ErrorCode, Operation, Principal, Resource, Timestamp};
use klamm_harness::http::{get, http_address};
use klamm_harness::rng::Rng;
use klamm_harness::security::{Certificates, create_user};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, WAIT_MAX};
use rustix::process::Signal;
use tokio::sync::oneshot;

fn setup(certificates: &Certificates, tls: &str, authentication: &str) -> Setup {
    Setup::new()
        .with_certificates(certificates)
        .with("listeners.native.tls", format!("{tls:?}"))
        .with(
            "listeners.native.authentication",
            format!("{authentication:?}"),
        )
}

async fn connect(broker: &Broker, security: Security) -> Result<Client, ClientError> {
    Client::connect_with(broker.address.to_string().as_str(), security).await
}

async fn refusal(broker: &Broker, security: Security) -> String {
    connect(broker, security).await.unwrap_err().to_string()
}

fn encrypted(tls: ClientTls) -> Security {
    Security::default().with_tls(tls)
}

fn certified(trusted: &Certificates, issuer: &Certificates, name: &str) -> Security {
    let (certificate, key) = issuer.client(name);
    encrypted(
        trusted
            .trusted()
            .with_certificate(certificate, key)
            .unwrap(),
    )
}

fn topic() -> NewTopic {
    NewTopic {
        name: "t".into(),
        ..NewTopic::default()
    }
}

async fn write(client: &Client, values: &[Vec<u8>]) {
    let producer = client.producer(ProducerConfig::default());
    let mut deliveries = Vec::new();
    for value in values {
        let record = ProducerRecord::to("t").value(value.as_slice());
        deliveries.push(producer.send(record).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

async fn read(client: &Client, count: usize) -> Vec<Vec<u8>> {
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer
        .assign_topic("t", StartAt::Beginning)
        .await
        .unwrap();
    let mut values = Vec::new();
    while values.len() < count {
        let batches = consumer.poll(WAIT_MAX).await.unwrap();
        assert!(!batches.is_empty(), "{} of {count} records", values.len());
        let records = batches.iter().flat_map(|batch| batch.records());
        values.extend(records.map(|record| record.value.unwrap().to_vec()));
    }
    values
}

#[tokio::test]
async fn records_of_every_size_pass_through_tls_unchanged() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "none").start();
    let client = connect(&broker, encrypted(certificates.trusted()))
        .await
        .unwrap();
    client.admin().create_topic(&topic()).await.unwrap();
    // Around the sizes of TLS records and of the broker's buffers, alone and in a stream.
    let sizes = (0..20).flat_map(|bits| [(1 << bits) - 1, 1 << bits, 3 << bits >> 1]);
    let mut rng = Rng::new(1);
    let values: Vec<Vec<u8>> = sizes.map(|size| rng.bytes(size + 1)).collect();
    for value in &values {
        write(&client, std::slice::from_ref(value)).await;
    }
    write(&client, &values).await;
    assert!(read(&client, 2 * values.len()).await == [&values[..], &values].concat());
}

#[tokio::test]
async fn a_mismatch_of_tls_is_explained_on_both_sides() {
    let certificates = Certificates::new();
    let tls = || encrypted(certificates.trusted());
    let required = setup(&certificates, "required", "none").start();
    let told = refusal(&required, Security::default()).await;
    assert!(told.contains("listener native requires TLS"), "{told}");
    required.wait_for_log("the client sent plaintext");
    let told = refusal(&required, encrypted(Certificates::new().trusted())).await;
    assert!(told.contains("it isn't signed by a trusted CA"), "{told}");

    let off = setup(&certificates, "off", "none").start();
    assert!(
        refusal(&off, tls())
            .await
            .contains("its listener may not have TLS")
    );
    off.wait_for_log("listeners.native.tls is \"off\"");

    let optional = setup(&certificates, "optional", "none").start();
    assert!(connect(&optional, tls()).await.is_ok());
    assert!(connect(&optional, Security::default()).await.is_ok());
    let unasked = certified(&certificates, &Certificates::new(), "outsider");
    assert!(connect(&optional, unasked).await.is_ok());
}

#[tokio::test]
async fn a_certificate_or_a_password_says_who_the_caller_is() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "optional", "certificate,plain")
        .with("security.authorization", r#""acls""#)
        .with("security.super_users", r#""User:ANONYMOUS;User:admin""#)
        .with(
            "security.principal_mapping_rules",
            r#""RULE:CN=(.*)[.]example/$1/L""#,
        )
        .start();
    create_user(&mut broker.connect_kafka(), "alice", "secret");
    let create = async |security| {
        let admin = connect(&broker, security).await?.admin();
        admin.create_topic(&topic()).await
    };
    let code = async |security| create(security).await.unwrap_err().code();
    let of = |name| certified(&certificates, &certificates, name);
    let plain = |password| Credentials::plain("alice", password);
    let tls = || encrypted(certificates.trusted());
    let (denied, failed) = (
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::SaslAuthenticationFailed,
    );

    assert_eq!(code(of("bob.example")).await, Some(denied));
    assert_eq!(
        code(tls().with_credentials(plain("secret"))).await,
        Some(denied)
    );
    assert_eq!(
        code(of("Admin.example").with_credentials(plain("secret"))).await,
        Some(denied)
    );
    assert_eq!(
        code(tls().with_credentials(plain("wrong"))).await,
        Some(failed)
    );
    assert_eq!(code(tls()).await, Some(failed));
    assert_eq!(code(of("admin")).await, Some(failed), "no rule matches");
    assert!(
        create(certified(
            &certificates,
            &Certificates::new(),
            "admin.example"
        ))
        .await
        .is_err()
    );
    create(of("Admin.example")).await.unwrap();

    let unencrypted = Wire::connect(broker.address)
        .unwrap()
        .try_log_in(&plain("secret"));
    assert_eq!(unencrypted.error_code, ErrorCode::UnsupportedSaslMechanism);
    create_user(&mut broker.connect_kafka(), "alice", "another");
    assert_eq!(
        code(tls().with_credentials(plain("secret"))).await,
        Some(failed)
    );
}

#[tokio::test]
async fn a_new_certificate_serves_new_connections_and_old_ones_go_on() {
    let (old, new) = (Certificates::new(), Certificates::new());
    let trusts_old = encrypted(old.trusted());
    let broker = setup(&old, "optional", "none").start();
    let client = connect(&broker, trusts_old.clone()).await.unwrap();
    let replace = |name| {
        fs::copy(new.file(name), old.file(name)).unwrap();
        broker.signal(Signal::HUP);
    };
    broker.connect().kill_service("certificate");
    replace("node.crt");
    broker.wait_for_log("the previous ones stay in use");
    assert!(connect(&broker, trusts_old.clone()).await.is_ok());
    replace("node.key");
    broker.wait_for_log("new connections use them");
    assert!(connect(&broker, encrypted(new.trusted())).await.is_ok());
    assert!(connect(&broker, trusts_old).await.is_err());
    client.admin().create_topic(&topic()).await.unwrap();
}

#[test]
fn the_expiry_of_the_certificate_is_a_metric() {
    let broker = Setup::new().start();
    let name = "klamm_certificate_expiry_timestamp_seconds ";
    assert!(!get(http_address(&broker), "/metrics").1.contains(name));
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "none").start();
    let (_, metrics) = get(http_address(&broker), "/metrics");
    let seconds = metrics.lines().find_map(|line| line.strip_prefix(name));
    assert!(Timestamp(seconds.unwrap().parse::<i64>().unwrap() * 1000) > Timestamp::now());
}

#[tokio::test]
async fn unfinished_handshakes_keep_no_client_out() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "none")
        .with("listeners.native.connections_max", 20)
        .with("listeners.native.greeting_timeout_ms", 600_000)
        .start();
    let begin = |_| {
        let mut socket = TcpStream::connect(broker.address).unwrap();
        socket.write_all(b"\x16\x03\x01\x02\x00\x01").unwrap();
        socket
    };
    let _slow: Vec<TcpStream> = (0..40).map(begin).collect();
    assert!(
        connect(&broker, encrypted(certificates.trusted()))
            .await
            .is_ok()
    );
    broker.stop();
}

#[tokio::test]
async fn the_client_logs_in_again_on_the_same_connection() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "scram")
        .with("security.session_lifetime_ms", 2000)
        .start();
    create_user(&mut broker.connect_kafka(), "alice", "secret");
    let credentials = Credentials::scram(ScramMechanism::Sha256, "alice", "secret");
    let security = encrypted(certificates.trusted()).with_credentials(credentials);
    let client = connect(&broker, security).await.unwrap();
    let admin = client.admin();
    // The time that passes is the subject of the test. A request fails if its session has ended.
    let mut ticks = tokio::time::interval(Duration::from_millis(250));
    for _ in 0..12 {
        ticks.tick().await;
        admin.list_topics().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_record_is_lost_while_certificates_users_and_acls_change() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "scram,certificate")
        .with("security.session_lifetime_ms", 2000)
        .with("security.authorization", r#""acls""#)
        .with("security.super_users", r#""User:ANONYMOUS;User:CN=admin""#)
        .start();
    create_user(&mut broker.connect_kafka(), "alice", "secret");
    let of_admin = certified(&certificates, &certificates, "admin");
    let admin = connect(&broker, of_admin.clone()).await.unwrap().admin();
    admin.create_topic(&topic()).await.unwrap();
    let may_write = |user: &str| {
        [Acl::allow(
            Principal::user(user),
            Operation::Write,
            Resource::topic("t"),
        )]
    };
    admin.create_acls(&may_write("alice")).await.unwrap();
    let credentials = Credentials::scram(ScramMechanism::Sha256, "alice", "secret");
    let alice = connect(
        &broker,
        encrypted(certificates.trusted()).with_credentials(credentials),
    );
    let (alice, (stop, mut stopped)) = (alice.await.unwrap(), oneshot::channel());
    let writer = tokio::spawn(async move {
        let mut written = Vec::new();
        while stopped.try_recv().is_err() {
            let values = (written.len()..written.len() + 20).map(|it| it.to_string().into_bytes());
            let values: Vec<Vec<u8>> = values.collect();
            write(&alice, &values).await;
            written.extend(values);
        }
        written
    });
    let began = Instant::now();
    // For longer than a session.
    for round in (0..).take_while(|_| began.elapsed() < Duration::from_secs(3)) {
        let user = format!("user-{round}");
        create_user(&mut broker.connect_kafka(), &user, "secret");
        admin.create_acls(&may_write(&user)).await.unwrap();
        certificates.renew_node();
        broker.signal(Signal::HUP);
    }
    broker.wait_for_log("new connections use them");
    stop.send(()).unwrap();
    let written = writer.await.unwrap();
    let reader = connect(&broker, of_admin).await.unwrap();
    assert!(!written.is_empty() && read(&reader, written.len()).await == written);
}
