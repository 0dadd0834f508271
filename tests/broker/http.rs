//! Health and metrics over HTTP.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use klamm::model::Offset;
use klamm::protocol::find_coordinator;
use klamm::protocol::find_coordinator::KEY_GROUP;
use klamm::protocol::offset_commit::{
    self, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use klamm_harness::batches::batch;
use klamm_harness::http::{get, http_address, request};
use klamm_harness::node::free_address;
use klamm_harness::process::Process;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::wire::Wire;
use klamm_harness::{Setup, eventually};

/// The value of a metric, with its labels as they stand there.
fn value(metrics: &str, series: &str) -> Option<f64> {
    let line = metrics
        .lines()
        .find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.map(|value| value.parse().unwrap())
}

fn commit(wire: &mut Wire, group: &str, topic: &str, offset: i64) {
    let request = find_coordinator::Request {
        coordinator_keys: vec![group.into()],
        key_type: KEY_GROUP,
        ..Default::default()
    };
    wire.call::<find_coordinator::Api>(&request);
    let request = offset_commit::Request {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: Offset(offset),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    eventually("the offset is committed", || {
        let answer = wire.call::<offset_commit::Api>(&request);
        answer.topics[0].partitions[0].error_code.is_ok()
    });
}

#[test]
fn health_says_that_the_broker_is_ready() {
    let broker = Setup::new().start();
    let address = http_address(&broker);
    assert_eq!(
        get(address, "/health/live"),
        (200, r#"{"status":"live"}"#.into())
    );
    for path in ["/health", "/health/ready"] {
        eventually("the broker is ready", || {
            get(address, path) == (200, r#"{"status":"ready"}"#.into())
        });
    }
}

#[test]
fn each_path_reaches_its_service_however_it_is_spelled() {
    let broker = Setup::new().start();
    let address = http_address(&broker);
    let not_found = r#"{"error_code":404,"message":"HTTP 404 Not Found"}"#;
    for (method, path, status, part) in [
        ("GET", "/", 200, "kafka_cluster_id"),
        ("POST", "//", 200, "{}"),
        ("GET", "//subjects/", 200, "[]"),
        ("GET", "/%73chemas//types", 200, "AVRO"),
        ("GET", "/contexts/.shop/subjects", 200, "[]"),
        ("GET", "/config", 200, "BACKWARD"),
        ("GET", "/mode", 200, "READWRITE"),
        ("GET", "/v1/metadata/id", 200, "kafka-cluster"),
        ("GET", "/compatibility/subjects/a/versions", 405, "405"),
        ("POST", "/metrics", 405, ""),
        ("POST", "/health", 405, ""),
        ("GET", "/metrics/", 404, not_found),
        ("GET", "/health/nothing", 404, not_found),
        ("PUT", "/nothing", 404, not_found),
    ] {
        let answer = request(address, method, path, "").unwrap();
        let is_expected = answer.0 == status && answer.1.contains(part);
        assert!(is_expected, "{method} {path}: {answer:?}");
    }
}

#[test]
fn a_killed_listener_accepts_again_on_the_same_port() {
    let broker = Setup::new().start();
    let address = http_address(&broker);
    broker.connect().kill_service("http_listener");
    assert_eq!(get(address, "/health/live").0, 200);
}

#[test]
fn a_broker_is_not_ready_while_it_recovers_a_log() {
    let setup = Setup::new();
    let broker = setup.start();
    broker.connect().create_topic("orders", 1, &[]);
    broker.kill();
    // Recovery begins with the checkpoint. Opening a pipe in its place takes until somebody opens the other end.
    let mut logs = std::fs::read_dir(setup.data_dir().join("logs")).unwrap();
    let checkpoint = logs.next().unwrap().unwrap().path().join("checkpoint");
    let _ = std::fs::remove_file(&checkpoint);
    assert!(
        Command::new("mkfifo")
            .arg(&checkpoint)
            .status()
            .unwrap()
            .success()
    );

    let broker = Process::start(setup.command(), false);
    let address = http_address(&broker);
    eventually("the broker has metrics of its topics", || {
        get(address, "/metrics").1.contains("orders")
    });
    let (status, reason) = get(address, "/health/ready");
    assert!(status == 503 && reason.contains("recovering"), "{reason}");
    let _other_end = File::options().write(true).open(&checkpoint).unwrap();
    std::fs::remove_file(&checkpoint).unwrap();
    eventually("the broker is ready", || {
        get(address, "/health/ready").0 == 200
    });
}

#[test]
fn metrics_have_the_names_and_values_that_dashboards_read() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 2, &[]);
    wire.produce("orders", 0, ACKS_ALL, batch(&["a", "b", "c"]));
    let strange = "a \"strange\" group\\\nof two lines";
    commit(&mut wire, strange, "orders", 1);

    let (status, metrics) = get(http_address(&broker), "/metrics");
    assert_eq!(status, 200);
    let group = r#"consumergroup="a \"strange\" group\\\nof two lines""#;
    for (series, expected) in [
        ("kafka_brokers", 1.0),
        (r#"kafka_topic_partitions{topic="orders"}"#, 2.0),
        (
            r#"kafka_topic_partition_current_offset{partition="0",topic="orders"}"#,
            3.0,
        ),
        (
            r#"kafka_topic_partition_oldest_offset{partition="0",topic="orders"}"#,
            0.0,
        ),
        (
            r#"kafka_topic_partition_leader{partition="1",topic="orders"}"#,
            1.0,
        ),
        (
            r#"kafka_server_brokertopicmetrics_messagesin_total{topic="orders"}"#,
            3.0,
        ),
        (
            r#"kafka_server_brokertopicmetrics_totalproducerequests_total{topic="orders"}"#,
            1.0,
        ),
        (
            "kafka_controller_kafkacontroller_activecontrollercount",
            1.0,
        ),
        (
            &format!(r#"kafka_consumergroup_lag{{{group},partition="0",topic="orders"}}"#),
            2.0,
        ),
        (
            &format!(r#"kafka_consumergroup_current_offset_sum{{{group},topic="orders"}}"#),
            1.0,
        ),
        (r#"klamm_actors{kind="partition_leader"}"#, 52.0),
    ] {
        assert_eq!(
            value(&metrics, series),
            Some(expected),
            "{series} in\n{metrics}"
        );
    }
    let mut types: Vec<&str> = metrics
        .lines()
        .filter(|line| line.starts_with("# TYPE"))
        .collect();
    let count = types.len();
    types.sort_unstable();
    types.dedup();
    assert_eq!(types.len(), count, "a metric occurs twice");
    assert!(value(&metrics, "process_open_fds") > Some(0.0));
}

#[test]
fn a_broker_serves_clients_while_its_http_address_is_in_use() {
    let other = TcpListener::bind(free_address()).unwrap();
    let address = other.local_addr().unwrap();
    let setup = Setup::new().with("listeners.http.bind", format!("{:?}", address.to_string()));
    let broker = setup.start();
    broker.wait_for_log("no metrics and schema registry yet, can't listen on");
    broker.connect().create_topic("orders", 1, &[]);
    drop(other);
    eventually("the broker takes the address", || {
        TcpStream::connect(address).is_ok()
    });
}

#[test]
fn values_for_each_partition_can_be_turned_off() {
    let broker = Setup::new()
        .with("listeners.http.partition_metrics", false)
        .start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a", "b", "c"]);
    commit(&mut wire, "readers", "orders", 1);
    let (_, metrics) = get(http_address(&broker), "/metrics");
    assert!(!metrics.contains("partition=\""), "{metrics}");
    let lag = r#"kafka_consumergroup_lag_sum{consumergroup="readers",topic="orders"}"#;
    assert_eq!(value(&metrics, lag), Some(2.0));
}

#[test]
fn a_client_that_reads_no_answers_is_disconnected() {
    let broker = Setup::new().with("listeners.http.timeout_ms", 500).start();
    let mut wire = broker.connect();
    wire.create_topic(&"t".repeat(200), 50, &[]);
    let mut client = TcpStream::connect(http_address(&broker)).unwrap();
    // The answers are more than the sockets' buffers hold.
    let requests = "GET /metrics HTTP/1.1\r\n\r\n".repeat(500);
    client.write_all(requests.as_bytes()).unwrap();
    assert_eq!(client.peek(&mut [0]).unwrap(), 1);
    eventually("the connection is closed", || {
        wire.actors(Some("http_connection")).is_empty()
    });
}

/// The names of metrics in the queries of the board.
fn metrics_in(board: &str) -> BTreeSet<&str> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let words = board.split(|c| !is_word(c));
    let prefixes = ["kafka_", "klamm_", "process_"];
    let names = words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix)));
    names.collect()
}

#[test]
fn the_grafana_board_asks_for_metrics_that_exist() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.produce("orders", 0, ACKS_ALL, batch(&["a"]));
    commit(&mut wire, "readers", "orders", 1);
    let (_, metrics) = get(http_address(&broker), "/metrics");
    let names = metrics_in(include_str!("../../packaging/grafana.json"));
    assert!(names.len() > 15, "{names:?}");
    for name in names {
        let exists = metrics
            .lines()
            .any(|line| line.starts_with(name) && line[name.len()..].starts_with(['{', ' ']));
        assert!(exists, "{name} isn't in\n{metrics}");
    }
}
