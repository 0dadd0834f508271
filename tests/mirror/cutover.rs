//! The cut-over says what still uses the source, and the commands say what is wrong with their arguments.

use std::sync::atomic::{AtomicBool, Ordering};

use klamm::client::{ClientConfig, OffsetReset, ProducerConfig, ProducerRecord};
use klamm::model::ErrorCode;
use klamm_harness::batches;
use klamm_harness::security::{Certificates, create_user};

use super::state::at;
use super::*;

#[tokio::test]
async fn it_waits_for_writers_transactions_and_readers() {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    let (mut at_source, mut at_target) = pair.wires();
    at_source.create_topic("orders", 1, &[]);
    let mirror = pair.mirror("orders");
    let check = ["cutover", "--quiet", "0s"];

    let is_done = AtomicBool::new(false);
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                at_source.append("orders", &["busy"]);
            }
        });
        let output = mirror.output(&["cutover", "--quiet", "3s", "--output", "json"]);
        is_done.store(true, Ordering::Relaxed);
        output
    });
    assert!(
        output.0 == 3 && output.1.contains(r#""kind": "writes""#),
        "{output:?}"
    );

    let producer = source.transactional_producer(ProducerConfig::default(), "checkout-1");
    let transaction = producer.begin().await.unwrap();
    let sent = transaction
        .send(ProducerRecord::to("orders").value(b"open"))
        .await;
    let end = sent.unwrap().await.unwrap().offset.0 + 2;
    let output = mirror.expect(
        &check,
        3,
        "topic orders: a transaction is open at the source",
    );
    assert!(output.contains("transactional id checkout-1"), "{output}");
    transaction.commit().await.unwrap();

    let config = ClientConfig {
        client_id: "biller-7".into(),
        ..ClientConfig::from(&*pair.source.address)
    };
    let mut consumer = Client::connect(config)
        .await
        .unwrap()
        .consumer(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            ..ConsumerConfig::default()
        });
    consumer.subscribe(["orders"], "billing").unwrap();
    while consumer.position("orders", 0) != Some(Offset(end)) {
        consumer.poll(Duration::from_millis(100)).await.unwrap();
    }
    mirror.expect(
        &check,
        3,
        "group billing: reads at the source: biller-7 at 127.0.0.1",
    );
    consumer.close().await.unwrap();

    mirror.expect(
        &["cutover", "--quiet", "0s", "--check"],
        0,
        "It is safe to cut over 1 topic.",
    );
    let early = at_target.produce("orders", 0, -1, batches::batch(&["early"]));
    assert_eq!(early.error_code, ErrorCode::NotEnoughReplicas);
    mirror.cut_over();
    assert_same(&source, &target, "orders").await;
    assert_eq!(
        target.admin().group_offsets("billing").await.unwrap(),
        at(end)
    );
    assert_eq!(at_target.append("orders", &["after"]), end);
    mirror.cut_over();

    mirror.expect(
        &["verify"],
        0,
        "The source of 1 topic has no records from after",
    );
    // The first of these has an offset that the target has too.
    for _ in 0..2 {
        at_source.append("orders", &["forgotten"]);
        mirror.expect(
            &["verify"],
            3,
            "orders-0: written to at the source after the cut-over",
        );
    }
}

#[test]
fn wrong_arguments_are_named() {
    let pair = Pair::start();
    let (source, target) = (&pair.source, &pair.target);
    pair.mirror("*")
        .expect(&["run"], 2, "isn't a regular expression");
    pair.mirror("typo").expect(
        &["cutover", "--quiet", "0s"],
        3,
        "none that the source shows",
    );
    Mirror::new(&target.kafka, &target.address, ".*").expect(&["run"], 1, "the same cluster");
    Mirror::new(&source.address, &target.address, ".*").expect(
        &["run"],
        1,
        "a listener for Kafka's clients",
    );
}

#[test]
fn the_source_may_need_tls_and_a_password_which_is_never_shown() {
    let certificates = Certificates::new();
    let [ca, certificate, key] =
        ["ca.crt", "node.crt", "node.key"].map(|it| certificates.file(it).display().to_string());
    let pair = Pair::start_with(&[
        ("KLAMM__TLS__CERTIFICATE_FILE", &certificate),
        ("KLAMM__TLS__KEY_FILE", &key),
        ("KLAMM__LISTENERS__KAFKA__TLS", "required"),
        ("KLAMM__LISTENERS__KAFKA__AUTHENTICATION", "scram,plain"),
    ]);
    let mut at_source = wire(&pair.source);
    at_source.create_topic("orders", 1, &[]);
    create_user(&mut at_source, "mirror", "se\"cret");
    let file = certificates.file("settings").display().to_string();
    let mirror = pair.mirror("orders");
    mirror.expect(&["status"], 1, "whether it needs TLS or a login");

    let pem = std::fs::read_to_string(&ca)
        .unwrap()
        .replace('\n', " \\\n  ");
    for (mechanism, password, code, text) in [
        ("SCRAM-SHA-256", r#"se\\"cret"#, 0, "orders"),
        ("PLAIN", r#"se\\"cret"#, 0, "orders"),
        ("PLAIN", "secret", 1, "SASL_AUTHENTICATION_FAILED"),
        (
            "GSSAPI",
            "secret",
            1,
            "supports PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512",
        ),
    ] {
        let properties = format!(
            "security.protocol=sasl_ssl\nsasl.mechanism={mechanism}\nacks=all\n\
             sasl.jaas.config=a.LoginModule required \\\n username=\"mirror\" \\\n password=\"{password}\";\n\
             ssl.truststore.type=PEM\nssl.truststore.certificates={pem}\n"
        );
        std::fs::write(&file, properties).unwrap();
        let output = mirror.expect(&["status", "--source-config", &file], code, text);
        assert!(!output.contains("cret"), "{output}");
    }
    std::fs::write(&file, "se\"cret\r\n").unwrap();
    let login = [
        "--source-username",
        "mirror",
        "--source-password-file",
        &file,
    ];
    mirror
        .with(&["--source-tls-ca", &ca])
        .with(&login)
        .cut_over();
}

#[test]
fn a_target_that_would_send_its_clients_to_the_source_is_refused() {
    let mut pair = Pair::start();
    wire(&pair.source).create_topic("orders", 1, &[]);
    pair.target.stop();
    (pair.target).configure(&[("KLAMM__LISTENERS__KAFKA__ADVERTISED", &pair.source.kafka)]);
    pair.target.restart();
    let mirror = pair.mirror("orders");
    mirror.expect(
        &["cutover", "--quiet", "0s", "--wait", "60s"],
        1,
        "would go on using the source",
    );
    assert_ne!(mirror.status()["topics"][0]["state"], "cut_over");
}
