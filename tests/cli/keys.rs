//! Keys that other clients have written: in other partitions, or in binary.

use std::collections::BTreeSet;

use klamm_harness::WAIT_MAX;
use klamm_harness::http::http_address;
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::{Broker, data_dir, stderr};

#[test]
fn records_and_tombstones_go_where_librdkafka_has_put_their_keys() {
    let setup = klamm_harness::Setup::new();
    let process = setup.start();
    let (address, kafka) = (process.address.to_string(), process.kafka.to_string());
    let broker = Broker { process, address };
    let keys = Vec::from_iter((0..12).map(|it| format!("key-{it}")));
    let lines = keys.join(":\n") + ":";
    for (topic, partitioner) in [("crc32", "consistent_random"), ("fnv1a", "fnv1a")] {
        broker.output_of(&format!("topic create {topic} -p 5"));
        let mut config = ClientConfig::new();
        config
            .set("bootstrap.servers", &kafka)
            .set("partitioner", partitioner);
        let producer: BaseProducer = config.create().unwrap();
        for key in &keys {
            producer
                .send(BaseRecord::to(topic).key(key).payload("old"))
                .unwrap();
        }
        producer.flush(WAIT_MAX).unwrap();
        let places = |value: &str| {
            let shown =
                broker.output_of(&format!("consume {topic} -f %k,%p --filter value={value}"));
            BTreeSet::from_iter(shown.lines().map(String::from))
        };
        broker.output_of(&format!(
            "produce {topic} --tombstone {}",
            keys.join(" --tombstone ")
        ));
        assert_eq!((places("null"), 12), (places("old"), places("old").len()));
        broker.produce(topic, lines.as_bytes(), &["-K:", "--partitioner", topic]);
        assert_eq!(places(""), places("old"));
        let warning = stderr(&broker.produce(topic, lines.as_bytes(), &["-K:", "-Z"]));
        assert!(
            warning.contains(&format!("add --partitioner {topic}")),
            "{warning}"
        );
    }
    broker.output_of("topic create longs -p 2");
    broker.produce("longs", b"\0\0\0\0\0\0\0\x07:a", &["-K:", "-p1"]);
    let delete = [
        "produce",
        "longs",
        "--tombstone=7",
        "--key-format=long",
        "--expect-offset=0",
    ];
    let warning = stderr(&broker.run(&delete));
    assert!(warning.contains("stays in partition 1"), "{warning}");
    let warning = stderr(&broker.run(&["produce", "crc32", "--tombstone", "other"]));
    assert!(warning.contains("no record has the key other"), "{warning}");
}

#[test]
fn binary_keys_and_values_are_shown_and_filtered_in_their_formats() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let registry = format!("--registry={}", http_address(&broker.process));
    broker.output_of("topic create t");
    broker.produce(
        "t",
        b"\0\0\0\0\0\0\0\xff:\x81\xa1n\x07\nab:\x01\n",
        &["-K:"],
    );
    for (options, expected) in [
        ("--key-format long --filter key>254 -f %k", "255\n"),
        (
            "--key-format hex --filter key~00FF -f %k --last 1",
            "00000000000000ff\n",
        ),
        (
            "--value-format msgpack --filter value.n=7||value=1",
            "{\"n\":7}\n1\n",
        ),
    ] {
        assert_eq!(
            broker.output_of(&format!("consume t {options} {registry}")),
            expected
        );
    }
    let export = broker.run(&["consume", "t", "--key-format=long", &registry, "-o", "json"]);
    assert!(stderr(&export).contains("its length is 2, not 8"));
    assert!(
        !broker
            .produce("t", &export.stdout, &["-i", "json"])
            .status
            .success()
    );
    let warnings = stderr(&broker.run(&[
        "consume",
        "t",
        "--filter",
        "value.n=7",
        "--filter",
        "n=7",
        "--raw",
    ]));
    assert!(
        warnings.contains("binary") && warnings.contains("plain text"),
        "{warnings}"
    );
}
