//! Requests and batches that are larger than usual, and those that are too large.

use klamm::model::ErrorCode;
use klamm::protocol::{describe_cluster, fetch, produce};
use klamm_harness::batches::{batch, records};
use klamm_harness::http::{http_address, request_with};
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition, produce_request};
use klamm_harness::rng::noise;
use klamm_harness::wire::Wire;
use klamm_harness::{ENCODINGS, Setup, WAIT_MAX};
use rustix::process::Signal;

use crate::hostile_frames::Bystander;

/// Kafka's `socket.request.max.bytes`.
const REQUEST_BYTES_MAX: u32 = 100 * 1024 * 1024;

#[test]
fn a_request_with_a_batch_for_each_of_many_partitions_is_taken() {
    const PARTITIONS: i32 = 24;
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("orders", PARTITIONS, &[]);
        let mut request = produce_request("orders", 0, ACKS_ALL, batch(&[noise(1_000_000)]));
        let partitions = &mut request.topic_data[0].partition_data;
        for index in 1..PARTITIONS {
            let mut next = partitions[0].clone();
            next.index = index;
            partitions.push(next);
        }
        let response = wire.call::<produce::Api>(&request);
        let results = &response.responses[0].partition_responses;
        let is_taken = |result: &produce::PartitionProduceResponse| result.error_code.is_ok();
        assert_eq!(results.iter().filter(|r| is_taken(r)).count(), 24);
    }
}

#[test]
fn a_batch_that_is_larger_than_what_a_connection_may_have_in_flight_is_read_whole() {
    let large = noise(40_000_000);
    for encoding in ENCODINGS {
        let broker = Setup::new().start();
        let mut wire = broker.connect_as(encoding);
        wire.create_topic("large", 1, &[("max.message.bytes", "50000000")]);
        wire.append("large", std::slice::from_ref(&large));
        wire.append("large", &["small"]);
        let mut request = fetch_request("large", 0, 0);
        request.topics[0].partitions[0].partition_max_bytes = 1;
        let data = only_partition(wire.call::<fetch::Api>(&request));
        assert!(records(&data.records.0) == [(0, large.clone())]);
        assert_eq!(
            wire.fetch("large", 0, 1).records.0.len(),
            batch(&["small"]).len()
        );
    }
}

/// It may wait for minutes, and for members whose requests are as large.
#[test]
fn a_member_that_waits_for_its_group_takes_nothing_from_large_requests() {
    const BUDGET: usize = 8 << 20;
    let setup = Setup::new()
        .with(
            "groups.initial_rebalance_delay_ms",
            10 * WAIT_MAX.as_millis(),
        )
        .with("listeners.queued_max_request_bytes", BUDGET)
        .with("listeners.native.in_flight_bytes_max", BUDGET)
        .with("listeners.native.frame_bytes_max", BUDGET)
        .with("listeners.kafka.in_flight_bytes_max", BUDGET)
        .with("listeners.kafka.frame_bytes_max", BUDGET);
    let broker = setup.start();
    let mut member = broker.connect();
    member.begin_to_join("workers", noise(100_000));
    // It is behind the request to join.
    member.call::<describe_cluster::Api>(&describe_cluster::Request::default());
    let mut writer = broker.connect();
    writer.create_topic("large", 1, &[("max.message.bytes", "8380000")]);
    // It takes all but less than the other one.
    writer.append("large", &[noise(BUDGET - 50_000)]);
}

#[test]
fn lengths_alone_take_nothing_from_others() {
    let broker = Setup::new().start();
    let mut bystander = Bystander::of(&broker);
    let mut honest = broker.connect();
    honest.create_topic("orders", 1, &[]);
    let liars: Vec<Wire> = (0..30)
        .map(|_| {
            let mut wire = broker.connect();
            wire.send_bytes(&REQUEST_BYTES_MAX.to_be_bytes()).unwrap();
            wire
        })
        .collect();
    for _ in 0..10 {
        honest.append("orders", &[noise(1_000_000)]);
    }
    bystander.is_served_after("30 lengths of 100 MiB");
    // They would have been closed if others had waited for what they hold.
    let connections = honest.actors(Some("connection")).len();
    assert!(connections >= liars.len() + 2, "{connections}");
}

#[test]
fn a_request_that_is_too_large_is_logged_once_for_each_listener() {
    let mut broker = Setup::new().start();
    for encoding in ENCODINGS {
        for _ in 0..5 {
            let mut wire = broker.connect_as(encoding);
            wire.send_bytes(&(REQUEST_BYTES_MAX + 1).to_be_bytes())
                .unwrap();
            wire.expect_close("more than the limit");
        }
    }
    broker.signal(Signal::TERM);
    broker.wait();
    let log = broker.log();
    for listener in ["native", "kafka"] {
        let setting = format!("listeners.{listener}.frame_bytes_max is {REQUEST_BYTES_MAX}");
        let logged: Vec<&str> = log.lines().filter(|line| line.contains(&setting)).collect();
        assert_eq!(logged.len(), 1, "{log}");
        let size = (REQUEST_BYTES_MAX + 1).to_string();
        let says = ["WARN", "127.0.0.1:", &size];
        assert!(
            says.iter().all(|part| logged[0].contains(part)),
            "{}",
            logged[0]
        );
    }
}

#[test]
fn small_fetches_of_large_batches_stay_within_the_in_flight_limit() {
    let broker = Setup::new().start();
    let mut bystander = Bystander::of(&broker);
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    for _ in 0..2 {
        wire.append("orders", &[noise(1_000_000)]);
    }
    let mut request = fetch_request("orders", 0, 0);
    request.topics[0].partitions[0].partition_max_bytes = 1;
    assert_eq!(
        only_partition(wire.call::<fetch::Api>(&request)).error_code,
        ErrorCode::None
    );
    let requests: Vec<u8> = (0..2_000)
        .flat_map(|n| klamm_harness::wire::frame::<fetch::Api>(n, &request))
        .collect();
    crate::hostile_load::pour(&wire, &requests);
    bystander.is_served_during("2,000 fetches of a byte, each of which gives a megabyte");
}

#[test]
fn the_console_refuses_to_export_a_record_of_more_than_64_mib() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    wire.create_topic("t", 1, &[("max.message.bytes", "16000000")]);
    // In JSON, each of these bytes takes six.
    wire.append("t", &[vec![1; 11_500_000]]);
    let (path, json) = ("/api/v1/records/export", ["Content-Type: application/json"]);
    let answer = request_with(
        http_address(&broker),
        "POST",
        path,
        &json,
        r#"{"topic":"t"}"#,
    );
    let (status, body) = answer.unwrap();
    assert_eq!(status, 400, "{body:.200}");
    assert!(
        body.contains("too large for the console; use klamm consume"),
        "{body}"
    );
}
