//! A broker that can't open any more files. Requests that need one are refused, all others are served, and everything
//! works again when files can be opened.

use klamm::model::ErrorCode;
use klamm::protocol::produce::{self, PartitionProduceData};
use klamm_harness::batches::batch;
use klamm_harness::requests::{ACKS_ALL, produce_request};
use klamm_harness::wire::Wire;
use klamm_harness::{Setup, eventually};

/// More than making a topic with a partition needs.
const SPARE_MAX: u64 = 8;
const LOW_LIMIT: usize = 256;
const PARTITIONS: i32 = 160;

#[test]
fn a_broker_that_runs_out_of_descriptors_anywhere_in_making_a_topic_goes_on_when_it_has_some() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("before", 1, &[]);
    wire.append("before", &["a"]);
    for spare in 0..SPARE_MAX {
        let topic = format!("topic-{spare}");
        broker.limit_open_files(spare);
        // It may come to nothing, or to a partition that is offline, or to all that was asked for.
        wire.try_create_topic(&topic, 1, &[]);
        wire.produce(&topic, 0, ACKS_ALL, batch(&["refused"]));
        wire.append("before", &["b"]);
        broker.unlimit_open_files();
        eventually("the topic is there and takes records", || {
            let created = wire.try_create_topic(&topic, 1, &[]).error_code;
            let appended = wire.produce(&topic, 0, ACKS_ALL, batch(&["a"])).error_code;
            let is_there = [ErrorCode::None, ErrorCode::TopicAlreadyExists].contains(&created);
            is_there && appended == ErrorCode::None
        });
    }
    broker.kill();
    let broker = setup.start();
    let mut wire = broker.connect();
    for spare in 0..SPARE_MAX {
        assert!(!wire.read_all(&format!("topic-{spare}"), 0).is_empty());
    }
}

/// In one request, so that all logs want to be open at the same time.
fn write_to_each(wire: &mut Wire, value: &str) {
    let mut request = produce_request("orders", 0, ACKS_ALL, batch(&[value]));
    let partitions = &mut request.topic_data[0].partition_data;
    *partitions = Vec::from_iter((0..PARTITIONS).map(|index| PartitionProduceData {
        index,
        ..partitions[0].clone()
    }));
    eventually("each partition takes a record", || {
        let response = wire.call::<produce::Api>(&request);
        let unwritten = &mut request.topic_data[0].partition_data;
        for result in &response.responses[0].partition_responses {
            unwritten.retain(|data| data.index != result.index || !result.error_code.is_ok());
        }
        unwritten.is_empty()
    });
}

#[test]
fn a_broker_with_few_descriptors_recovers_many_indexed_logs_and_finds_no_damage() {
    let setup = Setup::new().with("log.scrub_interval_ms", 100);
    let broker = setup.start_with_open_files(LOW_LIMIT);
    let mut wire = broker.connect();
    wire.create_topic("orders", PARTITIONS, &[]);
    let value = "x".repeat(5_000);
    (0..3).for_each(|_| write_to_each(&mut wire, &value));
    broker.kill();

    let broker = setup.start_with_open_files(LOW_LIMIT);
    let mut wire = broker.connect();
    write_to_each(&mut wire, &value);
    for partition in 0..PARTITIONS {
        assert_eq!(broker.connect().read_all("orders", partition).len(), 4);
    }
    let log = broker.log();
    assert!(!log.contains("Too many open files"), "{log}");
    broker.stop();
}

#[test]
fn a_flood_of_connections_leaves_descriptors_for_the_logs() {
    let broker = Setup::new().start_with_open_files(LOW_LIMIT);
    let mut wire = broker.connect();
    wire.create_topic("before", 1, &[]);
    let _flood = Vec::from_iter(std::iter::from_fn(|| Wire::connect(broker.address).ok()));
    broker.wait_for_log("too few file descriptors are left");
    // These logs need more descriptors than the clients have left, so they take turns.
    wire.create_topic("orders", PARTITIONS, &[]);
    write_to_each(&mut wire, "a");
    let log = broker.log();
    assert!(!log.contains("too few of the"), "{log}");
    broker.stop();
}

#[test]
fn a_limit_that_leaves_nothing_for_clients_is_refused_at_the_start() {
    let setup = Setup::new();
    let refusal = setup
        .try_start_by(setup.command_with_open_files(64))
        .err()
        .unwrap();
    assert!(refusal.contains("needs at least 128"), "{refusal}");
}

#[test]
fn the_scrubber_does_not_take_a_lack_of_descriptors_for_damage() {
    const SCRUBBING: &str = "partition orders-0: scrubbing";
    let broker = Setup::new().with("log.scrub_interval_ms", 10).start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    // The limit leaves the scrubber the files that it has open at that moment.
    eventually("the scrubber lacks a descriptor", || {
        broker.limit_open_files(0);
        broker.log().contains(SCRUBBING)
    });
    let complaint = broker.wait_for_log(SCRUBBING);
    assert!(!complaint.contains("damage"), "{complaint}");
    wire.append("orders", &["b"]);
}
