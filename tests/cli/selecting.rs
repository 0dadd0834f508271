//! Which records `klamm consume` prints, and how: `--last`, `--until`, filters, formats and several topics.

use std::net::TcpListener;
use std::process::Stdio;

use klamm_harness::process::signal;
use rustix::process::Signal;

use super::{Broker, data_dir, stderr};

/// Record `n` has the timestamp `n` seconds, the key `kN`, and is in partition `n % 3`.
fn with_nine_records(broker: &Broker) {
    broker.output_of("topic create t -p 3 -c retention.ms=forever");
    let line = |n: i32| {
        let (partition, time, parity) = (n % 3, 1000 * n, n % 2);
        format!(
            r#"{{"key":"k{n}","value":{{"n":{n},"odd":{parity}}},"partition":{partition},"timestamp":{time}}}"#
        )
    };
    let lines = Vec::from_iter((1..=9).map(line)).join("\n");
    assert!(
        broker
            .produce(
                "t",
                lines.as_bytes(),
                &["-i", "json", "--transaction", "-H", "a=1"]
            )
            .status
            .success()
    );
}

#[test]
fn the_last_records_are_the_newest_of_all_partitions() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    with_nine_records(&broker);
    assert_eq!(
        broker.output_of("consume t --last 4 -f %k"),
        "k6\nk7\nk8\nk9\n"
    );
    assert_eq!(
        broker.output_of("consume t --last 2 -f %k --filter value.odd=0"),
        "k6\nk8\n"
    );
    assert_eq!(
        broker.output_of("consume t --last 99 -f %k -p 1"),
        "k1\nk4\nk7\n"
    );
    assert_eq!(
        broker.output_of("consume t --last 1 -f %k --until 1970-01-01T00:00:05Z"),
        "k4\n"
    );
    assert_eq!(broker.output_of("consume t --last 0"), "");
}

#[test]
fn times_filters_and_formats_select_and_show_records() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    with_nine_records(&broker);
    broker.output_of("topic create u");
    broker.produce("u", b"recent\n", &[]);
    assert_eq!(
        broker.output_of("consume t u --from 1h -f %t:%v"),
        "u:recent\n"
    );
    assert_eq!(
        broker.output_of("consume t u --until 1h -p 0 -f %k"),
        "k3\nk6\nk9\n"
    );
    assert_eq!(
        broker.output_of("consume t -p 0 --from 1 --until 2 -f %k"),
        "k6\n"
    );
    let all_fields =
        broker.output_of(r"consume t --filter key=k5 -f %t/%p/%o\t%T,%D,%K,%V,%h,%v,%%\n");
    assert_eq!(
        all_fields,
        "t/2/1\t5000,1970-01-01T00:00:05.000Z,2,15,a=1,{\"n\":5,\"odd\":1},%\n"
    );
    assert_eq!(
        broker.output_of("consume t -p 1 -n 1 --filter value.n!=1 --filter header.a=1 -f %k"),
        "k4\n"
    );
    assert_eq!(
        broker.json(&["consume", "t", "u", "--filter", "recent", "-o", "json"])["topic"],
        "u"
    );
    assert_eq!(
        broker.output_of("consume t --group g -n 1 --filter key=k7 -f %k"),
        "k7\n"
    );
    assert_eq!(
        broker.run(&["consume", "t", "-f", "%x"]).status.code(),
        Some(2)
    );
}

/// A record with a schema in the topic `t`, and a registry that accepts connections, but never answers.
fn with_silent_registry(broker: &Broker) -> (TcpListener, String) {
    broker.output_of("topic create t");
    broker.produce("t", b"\0\0\0\0\x01\x0e\n", &[]);
    let registry = TcpListener::bind("127.0.0.1:0").unwrap();
    let option = format!("--registry={}", registry.local_addr().unwrap());
    (registry, option)
}

#[test]
fn a_filter_without_its_schema_fails_instead_of_skipping_records() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let (_, closed_registry) = with_silent_registry(&broker);
    for selection in ["--group=g", "--last=1"] {
        let output = broker.run(&[
            "consume",
            "t",
            selection,
            "--filter=value=7",
            &closed_registry,
        ]);
        assert_eq!(output.status.code(), Some(1));
        assert!(stderr(&output).contains("add --raw"), "{}", stderr(&output));
    }
    assert_eq!(
        broker.output_of("consume t --group g -n 1 --raw -f %o"),
        "0\n"
    );
}

#[test]
fn a_signal_during_the_lookup_of_a_schema_loses_no_record() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let (registry, option) = with_silent_registry(&broker);
    let mut command = broker.klamm(&["consume", "t", "--group=g", "-f", "%o", &option]);
    let consumer = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let lookup = registry.accept().unwrap();
    signal(&consumer, Signal::TERM);
    drop((registry, lookup));
    assert_eq!(consumer.wait_with_output().unwrap().stdout, b"0\n");
}
