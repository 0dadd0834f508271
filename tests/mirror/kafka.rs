//! Apache Kafka as the source. librdkafka writes to it, and reads both clusters.

use std::collections::BTreeMap;
use std::net::TcpStream;

use klamm::client::{ClientConfig, Security};
use klamm::model::{Acl, AclFilter, Operation, Principal, Resource};
use klamm_harness::binary;
use klamm_harness::node::free_address;
use klamm_harness::security::Certificates;
use rdkafka::TopicPartitionList;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::{Header, Headers, Message, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::broker::WITH_ACLS;
use super::*;

const SCRIPT: &str = "tests/mirror/kafka.sh";

fn librdkafka<C: rdkafka::config::FromClientConfig>(address: &str, settings: &[(&str, &str)]) -> C {
    let mut config = rdkafka::ClientConfig::new();
    for (key, value) in [&[("bootstrap.servers", address)], settings].concat() {
        config.set(key, value);
    }
    config.create().unwrap()
}

fn send(producer: &BaseProducer, topic: &str, key: &str, value: Option<&str>) {
    let headers = OwnedHeaders::new().insert(Header {
        key: "trace",
        value,
    });
    let mut record = BaseRecord::<str, str>::to(topic)
        .partition(0)
        .key(key)
        .headers(headers);
    record.payload = value;
    producer.send(record).map_err(|(error, _)| error).unwrap();
}

fn first_partition(topic: &str, offset: rdkafka::Offset) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(topic, 0, offset).unwrap();
    list
}

fn consume(address: &str, topic: &str, isolation: &str) -> Vec<Record> {
    let settings = [
        ("group.id", "unused"),
        ("enable.auto.commit", "false"),
        ("enable.partition.eof", "true"),
        ("fetch.wait.max.ms", "10"),
        ("check.crcs", "true"),
        ("isolation.level", isolation),
    ];
    let consumer: BaseConsumer = librdkafka(address, &settings);
    consumer
        .assign(&first_partition(topic, rdkafka::Offset::Beginning))
        .unwrap();
    let records = std::iter::from_fn(|| match consumer.poll(WAIT_MAX).unwrap() {
        Err(KafkaError::PartitionEOF(_)) => None,
        message => Some(message.unwrap().detach()),
    });
    let records = records.map(|it| Record {
        partition: 0,
        offset: it.offset(),
        timestamp: it.timestamp().to_millis().unwrap(),
        key: it.key().map(text),
        value: it.payload().map(text),
        headers: (it.headers().unwrap().iter())
            .map(|it| (it.key.into(), it.value.map(text)))
            .collect(),
    });
    records.collect()
}

/// Transactions of which every second one is aborted, a compacted topic, a start within a batch, and a group's offset.
async fn fill(address: &str, admin: &Client) {
    let compacted = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("segment.ms", "50"),
    ];
    create(admin, "compacted", 1, &compacted).await;
    create(admin, "payments", 1, &[]).await;
    create(
        admin,
        "stamped",
        1,
        &[("message.timestamp.type", "LogAppendTime")],
    )
    .await;
    let settings = [("transactional.id", "payer"), ("compression.type", "zstd")];
    let producer: BaseProducer = librdkafka(address, &settings);
    producer.init_transactions(WAIT_MAX).unwrap();
    for round in 0..6 {
        producer.begin_transaction().unwrap();
        for number in round..10 {
            let (key, value) = (format!("key {number}"), format!("round {round}"));
            send(&producer, "payments", &key, Some(&value));
            send(
                &producer,
                "compacted",
                &key,
                (number != 7).then_some(&value),
            );
        }
        producer.flush(WAIT_MAX).unwrap();
        match round % 2 {
            0 => producer.commit_transaction(WAIT_MAX).unwrap(),
            _ => producer.abort_transaction(WAIT_MAX).unwrap(),
        }
    }
    let producer: BaseProducer = librdkafka(
        address,
        &[("compression.type", "lz4"), ("linger.ms", "100")],
    );
    (0..10).for_each(|number| send(&producer, "stamped", "key", Some(&number.to_string())));
    eventually("Kafka compacts", || {
        send(&producer, "compacted", "roll", Some("the segment"));
        producer.flush(WAIT_MAX).unwrap();
        let records = consume(address, "compacted", "read_committed");
        records
            .iter()
            .filter(|it| it.key.as_deref() == Some("key 9"))
            .count()
            == 1
    });
    admin
        .admin()
        .delete_records("stamped", 0, Offset(4))
        .await
        .unwrap();
    let offsets = first_partition("payments", rdkafka::Offset::Offset(5));
    offsets
        .find_partition("payments", 0)
        .unwrap()
        .set_metadata("stream time");
    let consumer: BaseConsumer = librdkafka(address, &[("group.id", "billing")]);
    consumer.commit(&offsets, CommitMode::Sync).unwrap();
}

/// Exactly those that the manual lists.
fn rights_of_the_mirror() -> [Acl; 4] {
    [
        (Operation::Read, Resource::topic("*")),
        (Operation::DescribeConfigs, Resource::topic("*")),
        (Operation::Describe, Resource::group("*")),
        (Operation::Describe, Resource::CLUSTER),
    ]
    .map(|(operation, resource)| Acl::allow(Principal::user("mirror"), operation, resource))
}

#[tokio::test]
#[ignore = "needs Apache Kafka"]
async fn a_secured_kafka_is_mirrored() {
    let certificates = Certificates::new();
    let [plain, sasl, ssl, controller] = [(); 4].map(|()| free_address());
    let mut command = Command::new(SCRIPT);
    command
        .arg("start")
        .arg(certificates.file(""))
        .args([&plain, &sasl, &ssl, &controller]);
    let mut kafka = Process::start(command, false);
    let target = Node::start_with(&[&QUICK[..], &WITH_ACLS].concat());
    while TcpStream::connect(&plain).is_err() {
        assert!(kafka.is_running(), "{}", kafka.log());
        std::thread::sleep(Duration::from_millis(50));
    }
    let config = ClientConfig {
        connect_timeout: WAIT_MAX,
        ..ClientConfig::from(&*plain)
    };
    let admin = Client::connect_to_kafka(config, Security::default())
        .await
        .unwrap();
    admin
        .admin()
        .create_acls(&rights_of_the_mirror())
        .await
        .unwrap();
    fill(&plain, &admin).await;

    let mirror = |name: &str, address: &str, properties: String| {
        let (file, store) = (certificates.file(name), certificates.file("ca.jks"));
        let trust = format!(
            "ssl.truststore.location={}\nssl.truststore.password=changeit\n",
            store.display()
        );
        std::fs::write(&file, trust + &properties).unwrap();
        Mirror::new(address, &target.address, ".*")
            .with(&["--source-config", file.to_str().unwrap()])
    };
    let [with_scram, with_plain] = ["SCRAM-SHA-512", "PLAIN"].map(|mechanism| {
        let login =
            r#"sasl.jaas.config=a.LoginModule required username="mirror" password="secret";"#;
        mirror(
            mechanism,
            &sasl,
            format!("security.protocol=SASL_SSL\nsasl.mechanism={mechanism}\n{login}"),
        )
    });
    let (certificate, key) = certificates.client("mirror");
    let store = certificates.file("client.pem");
    std::fs::write(
        &store,
        [key, certificate]
            .map(|it| std::fs::read(it).unwrap())
            .concat(),
    )
    .unwrap();
    let properties = format!(
        "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location={}",
        store.display()
    );
    let with_certificate = mirror("SSL", &ssl, properties);

    let mut running = with_scram.run();
    with_plain.await_copied(&running);
    let producer: BaseProducer = librdkafka(&plain, &[("transactional.id", "payer")]);
    producer.init_transactions(WAIT_MAX).unwrap();
    producer.begin_transaction().unwrap();
    send(&producer, "payments", "last", Some("open"));
    producer.flush(WAIT_MAX).unwrap();
    // This outlasts the sessions of the running mirror.
    with_plain.expect(
        &["cutover", "--quiet", "3s"],
        3,
        "topic payments: a transaction is open",
    );
    producer.commit_transaction(WAIT_MAX).unwrap();
    eventually("the marker is copied", || {
        let status = with_plain.status();
        let partition = &status["topics"][1]["partitions"][0];
        partition["source_end"].is_i64() && partition["target_end"] == partition["source_end"]
    });
    with_certificate.cut_over();
    assert!(running.wait().success());
    assert!(!running.log().contains("secret"));

    for (topic, count) in [("payments", 25), ("stamped", 6)] {
        let expected = consume(&plain, topic, "read_committed");
        assert_eq!(expected.len(), count);
        assert_eq!(consume(&target.kafka, topic, "read_uncommitted"), expected);
    }
    let [expected, found] = [&plain, &target.kafka].map(|address| {
        let records = consume(address, "compacted", "read_committed").into_iter();
        BTreeMap::from_iter(records.map(|it| (it.key.clone(), it)))
    });
    assert_eq!((found.len(), found), (11, expected));
    let consumer: BaseConsumer = librdkafka(&target.kafka, &[("group.id", "billing")]);
    let committed = consumer.committed_offsets(
        first_partition("payments", rdkafka::Offset::Invalid),
        WAIT_MAX,
    );
    let committed = committed.unwrap();
    let committed = &committed.elements()[0];
    assert_eq!(
        (committed.offset().to_raw(), committed.metadata()),
        (Some(5), "stream time")
    );
    let client = Client::connect(&*target.address).await.unwrap();
    let acls = client
        .admin()
        .describe_acls(&AclFilter::default())
        .await
        .unwrap();
    assert_eq!(acls.len(), 3, "{acls:?}");
}

#[test]
#[ignore = "needs Apache Kafka"]
fn the_old_message_formats_of_the_unit_test_are_javas() {
    let output = Command::new(SCRIPT)
        .args(["java", "tests/mirror/LegacyMessages.java"])
        .output()
        .unwrap();
    // Compressed bytes depend on the version of a library.
    let records = |file: &str| {
        let lines = file.lines().map(|line| Vec::from_iter(line.splitn(3, ' ')));
        Vec::from_iter(lines.map(|words| format!("{} {}", words[0], words[2])))
    };
    let expected = records(include_str!("../../src/protocol/record/tests/legacy.txt"));
    assert_eq!(
        records(&text(&output.stdout)),
        expected,
        "{}",
        text(&output.stderr)
    );
}

#[test]
#[ignore = "needs Apache Kafka"]
fn clients_switch_over_in_the_example() {
    let mut example = Command::new("examples/mirror/run");
    let output = example
        .arg("--faults")
        .env("KLAMM", binary::path())
        .output()
        .unwrap();
    let (said, errors) = (text(&output.stdout), text(&output.stderr));
    assert!(
        output.status.success() && said.contains("ok: the consumer got each"),
        "{said}{errors}"
    );
}
