//! The enforcement of quotas. Most are so low that a pause would outlast the test, and are removed to end it.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::{Duration, Instant};

use klamm::client::{Acks, Client, ClientConfig, NewTopic, ProducerConfig, ProducerRecord};
use klamm::model::ErrorCode::{self, ThrottlingQuotaExceeded};
use klamm::model::QuotaKind::{self, *};
use klamm::protocol::alter_client_quotas::{self, EntityData, EntryData, OpData};
use klamm::protocol::{create_partitions, create_topics, delete_topics, fetch, metadata, produce};
use klamm_harness::batches::{batch, records};
use klamm_harness::http::{get, http_address};
use klamm_harness::requests::*;
use klamm_harness::wire::{Wire, frame};
use klamm_harness::{Broker, ENCODINGS, Setup, eventually};

/// The longest pause after a Produce request.
const LONG_PAUSE: Duration = Duration::from_secs(20);
/// The client ID of a [`Wire`].
const WIRES: (&str, &str) = ("client-id", "tests");
const ANONYMOUS: (&str, &str) = ("user", "ANONYMOUS");

/// Sets a quota, or removes it.
fn set(admin: &mut Wire, (entity_type, name): (&str, &str), kind: QuotaKind, value: Option<f64>) {
    let request = alter_client_quotas::Request {
        entries: vec![EntryData {
            entity: vec![EntityData {
                entity_type: entity_type.into(),
                entity_name: Some(name.into()),
            }],
            ops: vec![OpData {
                key: kind.name().into(),
                value: value.unwrap_or_default(),
                remove: value.is_none(),
            }],
        }],
        validate_only: false,
    };
    let response = admin.call::<alter_client_quotas::Api>(&request);
    assert_eq!(response.entries[0].error_code, ErrorCode::None);
}

fn metric(broker: &Broker, name: &str, kind: QuotaKind) -> f64 {
    let (_, text) = get(http_address(broker), "/metrics");
    let prefix = format!("klamm_quota_{name}_total{{quota=\"{kind}\"}} ");
    let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
    value.expect("the metric is there").parse().unwrap()
}

fn write(topic: &str, acks: i16, bytes: usize) -> produce::Request {
    produce_request(topic, 0, acks, batch(&[vec![b'x'; bytes]]))
}

fn describe(topic: &str, creates: bool) -> metadata::Request {
    metadata::Request {
        topics: Some(vec![metadata::MetadataRequestTopic {
            name: Some(topic.into()),
            ..Default::default()
        }]),
        allow_auto_topic_creation: creates,
        ..Default::default()
    }
}

fn end_of(admin: &mut Wire, topic: &str) -> i64 {
    admin.fetch(topic, 0, 0).high_watermark.0
}

#[test]
fn producers_share_a_bucket_and_pause_until_the_quota_changes() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut admin = broker.connect();
    admin.create_topic("t", 1, &[]);
    set(&mut admin, ("user", "other"), ProducerByteRate, Some(1.0));
    let mut wires = ENCODINGS.map(|encoding| broker.connect_as(encoding));
    let response = wires[0].call::<produce::Api>(&write("t", ACKS_ALL, 50_000));
    assert_eq!(response.throttle_time_ms, 0, "the quota is another's");

    set(&mut admin, ANONYMOUS, ProducerByteRate, Some(1_000.0));
    let start = Instant::now();
    // The second request alone would be within the quota.
    for (wire, bytes) in wires.iter_mut().zip([200_000, 1]) {
        let response = wire.call::<produce::Api>(&write("t", ACKS_ALL, bytes));
        assert!((5_000..=20_000).contains(&response.throttle_time_ms));
        assert_eq!(only_result(response).error_code, ErrorCode::None);
        wire.send::<produce::Api>(&write("t", ACKS_ALL, 1)).unwrap();
    }
    assert_eq!(metric(&broker, "throttled_seconds", ProducerByteRate), 40.0);
    assert_eq!(end_of(&mut admin, "t"), 3, "the last two aren't read");

    set(&mut admin, ANONYMOUS, ProducerByteRate, Some(1e9));
    for wire in &mut wires {
        let response = wire.receive::<produce::Api>().unwrap().1.unwrap();
        assert_eq!(response.throttle_time_ms, 0);
    }
    assert!(start.elapsed() < LONG_PAUSE);
}

#[test]
fn requests_of_one_write_pause_too_without_acks_and_none_is_lost() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut admin = broker.connect();
    admin.create_topic("t", 1, &[]);
    set(&mut admin, WIRES, ProducerByteRate, Some(1.0));
    let mut wire = broker.connect();
    let frames = (0..5).map(|id| frame::<produce::Api>(id, &write("t", 0, 10)));
    wire.send_bytes(&Vec::from_iter(frames).concat()).unwrap();
    drop(wire);
    eventually("a record", || end_of(&mut admin, "t") > 0);
    assert_eq!(metric(&broker, "throttled_seconds", ProducerByteRate), 20.0);
    assert_eq!(end_of(&mut admin, "t"), 1);
    set(&mut admin, WIRES, ProducerByteRate, None);
    eventually("all records", || end_of(&mut admin, "t") == 5);
}

#[test]
fn a_paused_connection_is_not_idle_and_ends_with_its_client_or_broker() {
    let setup = Setup::new().with("listeners.kafka.idle_timeout_ms", 1_000);
    let broker = setup.start();
    let mut admin = broker.connect();
    admin.create_topic("t", 1, &[]);
    set(&mut admin, WIRES, ProducerByteRate, Some(10_000.0));
    // On a busy machine a connection may be idle for too long before its request.
    let pause = |bytes| {
        let (request, mut paused) = (write("t", ACKS_ALL, bytes), None);
        eventually("the request is answered", || {
            let (mut wire, start) = (broker.connect_kafka(), Instant::now());
            let answer = wire.ask::<produce::Api>(&request);
            paused = answer.ok().map(|_| (wire, start));
            paused.is_some()
        });
        paused.unwrap()
    };
    let (mut idle, start) = pause(16_000);
    idle.expect_close("the pause and the idle timeout");
    assert!(start.elapsed() >= Duration::from_millis(2_500));

    let (mut leaving, start) = pause(500_000);
    leaving.half_close();
    leaving.expect_close("the client's end");
    let (mut staying, _) = pause(1);
    staying.send::<produce::Api>(&write("t", 1, 1)).unwrap();
    broker.stop();
    staying.expect_close("the broker's end");
    assert!(start.elapsed() < LONG_PAUSE);
}

#[test]
fn a_fetch_gets_a_portion_or_one_batch_of_any_size_and_then_nothing_until_it_is_due() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut admin = broker.connect();
    admin.create_topic("t", 1, &[]);
    for bytes in [400, 400, 400, 900_000] {
        admin.append("t", &[vec![b'x'; bytes]]);
    }
    let read = |wire: &mut Wire, from| {
        let response = wire.call::<fetch::Api>(&fetch_request("t", 0, from));
        let pause = response.throttle_time_ms;
        let data = only_partition(response);
        assert_eq!(data.high_watermark.0, 4);
        (records(&data.records.0).len(), pause > 0)
    };
    set(&mut admin, WIRES, ConsumerByteRate, Some(20_000.0));
    let mut wire = broker.connect_kafka();
    assert_eq!(read(&mut wire, 0), (2, false), "what 50 ms give");
    assert_eq!(read(&mut wire, 3), (1, true));
    assert_eq!(read(&mut wire, 0), (0, true));
    assert_eq!(read(&mut broker.connect_kafka(), 0), (0, true));
    assert_eq!(metric(&broker, "refusals", ConsumerByteRate), 2.0);

    // It waits for its turn within its own time. In the native protocol, after a pause, it waits longer.
    let patient = fetch::Request {
        max_wait_ms: 60_000,
        ..fetch_request("t", 0, 0)
    };
    let (mut new, mut native) = (broker.connect_kafka(), broker.connect());
    new.send::<fetch::Api>(&patient).unwrap();
    assert_eq!(read(&mut native, 0), (0, true));
    native
        .send::<fetch::Api>(&fetch_request("t", 0, 0))
        .unwrap();
    native.call::<metadata::Api>(&describe("t", false));
    set(&mut admin, WIRES, ConsumerByteRate, None);
    for waiting in [&mut new, &mut native] {
        let response = waiting.receive::<fetch::Api>().unwrap().1.unwrap();
        assert!(!only_partition(response).records.0.is_empty());
    }
    assert_eq!(read(&mut wire, 0), (4, false));
}

#[test]
fn the_time_of_requests_pauses_a_connection_for_at_most_a_second() {
    let setup = Setup::new();
    let broker = setup.start();
    set(&mut broker.connect(), WIRES, RequestPercentage, Some(0.001));
    let (mut wire, start) = (broker.connect_kafka(), Instant::now());
    let ids = [(); 2].map(|()| wire.send::<metadata::Api>(&describe("t", false)).unwrap());
    for id in ids {
        let (answered, response) = wire.receive::<metadata::Api>().unwrap();
        assert_eq!(answered, id);
        assert!((1..=1_000).contains(&response.unwrap().throttle_time_ms));
    }
    assert!(start.elapsed() >= Duration::from_millis(500));
}

#[test]
fn too_many_partitions_are_refused_or_pause_the_connection_by_version() {
    let setup = Setup::new().with("topics.auto_create_topics_enable", true);
    let broker = setup.start();
    let mut admin = broker.connect();
    admin.create_topic("old", 1, &[]);
    set(&mut admin, WIRES, ControllerMutationRate, Some(0.001));
    let mut create = create_request("first", 2, &[]);
    for name in ["second", "old"] {
        create.topics.extend(create_request(name, 1, &[]).topics);
    }
    let response = broker.connect().call::<create_topics::Api>(&create);
    let codes = Vec::from_iter(response.topics.iter().map(|topic| topic.error_code));
    let exists = ErrorCode::TopicAlreadyExists;
    assert_eq!(codes, [ErrorCode::None, ThrottlingQuotaExceeded, exists]);
    assert!((1..=1_000).contains(&response.throttle_time_ms));

    let grow = create_partitions::Request {
        topics: vec![create_partitions::CreatePartitionsTopic {
            name: "first".into(),
            count: 3,
            assignments: None,
        }],
        ..Default::default()
    };
    fn ask<A: klamm::protocol::Api>(
        on: &Broker,
        version: i16,
        request: &A::Request,
    ) -> A::Response {
        crate::kafka_apis::ask::<A>(&mut on.connect_kafka(), version, request)
    }
    for (older, expected) in [(0, ThrottlingQuotaExceeded), (1, ErrorCode::None)] {
        let create = create_request("third", 1, &[]);
        let created = ask::<create_topics::Api>(&broker, 6 - older, &create);
        let grown = ask::<create_partitions::Api>(&broker, 3 - older, &grow);
        let deleted = ask::<delete_topics::Api>(&broker, 5 - older, &delete_request("old"));
        for (code, pause) in [
            (created.topics[0].error_code, created.throttle_time_ms),
            (grown.results[0].error_code, grown.throttle_time_ms),
            (deleted.responses[0].error_code, deleted.throttle_time_ms),
        ] {
            assert_eq!((code, pause > 1_000), (expected, older == 1));
        }
    }

    let mut create_by_asking = || admin.call::<metadata::Api>(&describe("asked", true));
    let code = create_by_asking().topics[0].error_code;
    assert_eq!(code, ErrorCode::UnknownTopicOrPartition);
    set(&mut broker.connect(), WIRES, ControllerMutationRate, None);
    assert_eq!(create_by_asking().topics[0].error_code, ErrorCode::None);
}

#[test]
fn connections_beyond_the_rate_wait_and_then_are_closed() {
    let setup = Setup::new();
    let broker = setup.start();
    let (mut admin, here) = (broker.connect(), ("ip", "127.0.0.1"));
    set(&mut admin, here, ConnectionCreationRate, Some(1.0));
    let start = Instant::now();
    let mut wires = [(); 10].map(|()| broker.connect_kafka());
    let request = describe("t", false);
    wires[0].call::<metadata::Api>(&request);
    wires[1].call::<metadata::Api>(&request);
    assert!(start.elapsed() >= Duration::from_millis(800));
    // One more is admitted for each second that the ten have taken to arrive.
    let is_closed = |wire: &mut Wire| wire.ask::<metadata::Api>(&request).is_err();
    assert!(wires[2..].iter_mut().any(is_closed));
    assert!(metric(&broker, "refusals", ConnectionCreationRate) > 0.0);
    broker.wait_for_log("connection_creation_rate");
    set(&mut admin, here, ConnectionCreationRate, None);
    broker.connect();
}

#[test]
fn the_client_repeats_a_change_that_a_quota_has_refused() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut admin = broker.connect();
    set(&mut admin, ANONYMOUS, ControllerMutationRate, Some(0.001));
    admin.create_topic("first", 1, &[]);
    let topic = NewTopic {
        name: "second".into(),
        ..NewTopic::default()
    };
    let address = broker.address.to_string();
    let created = std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(async {
            let client = Client::connect(&*address).await?;
            client.admin().create_topic(&topic).await
        })
    });
    eventually("a refusal", || {
        metric(&broker, "refusals", ControllerMutationRate) > 0.0
    });
    set(&mut admin, ANONYMOUS, ControllerMutationRate, None);
    assert_eq!(created.join().unwrap(), Ok(()));
}

/// A stall of the machine may exceed the client's short timeouts too, but not in each of several attempts.
async fn outlast_timeouts(config: ProducerConfig, partitions: i32, bytes: usize, quota: f64) {
    let mut failures = Vec::new();
    while let Err(error) = produce_throttled(config.clone(), partitions, bytes, quota).await {
        failures.push(error);
        assert!(failures.len() < 4, "{failures:?}");
    }
}

/// Sends a record to each of so many partitions, and all have to arrive once, although the last ones wait for longer
/// than the client's timeouts. Fails if the client gives up on a request.
async fn produce_throttled(
    config: ProducerConfig,
    partitions: i32,
    bytes: usize,
    quota: f64,
) -> Result<(), Box<dyn Error>> {
    let setup = Setup::new();
    let broker = setup.start();
    let mut admin = broker.connect();
    admin.create_topic("t", partitions, &[]);
    let impatient = ClientConfig {
        request_timeout: Duration::from_secs(2),
        ..ClientConfig::from(&*broker.address.to_string())
    };
    let producer = Client::connect(impatient).await?.producer(config);
    let value = vec![b'x'; bytes];
    let connections = |admin: &mut Wire| {
        let all = admin.actors(Some("connection")).into_iter();
        BTreeSet::from_iter(all.map(|actor| actor.name))
    };
    let mut before = BTreeSet::new();
    for value in [&b"first"[..], &value] {
        let mut deliveries = Vec::new();
        for partition in 0..partitions {
            let record = ProducerRecord::to("t").partition(partition).value(value);
            deliveries.push(producer.send(record).await?);
        }
        for delivery in deliveries {
            delivery.await?;
        }
        if before.is_empty() {
            set(&mut admin, ANONYMOUS, ProducerByteRate, Some(quota));
            before = connections(&mut admin);
        }
    }
    if connections(&mut admin) != before {
        return Err("a connection has failed".into());
    }
    let has_two =
        |admin: &mut Wire, partition| admin.fetch("t", partition, 2).high_watermark.0 == 2;
    eventually("each record once", || {
        (0..partitions).all(|partition| has_two(&mut admin, partition))
    });
    Ok(())
}

#[tokio::test]
async fn a_throttled_producer_outlasts_its_timeouts() {
    let config = ProducerConfig {
        delivery_timeout: Duration::from_secs(3),
        replication_timeout: Duration::from_millis(1_500),
        ..ProducerConfig::default()
    };
    outlast_timeouts(config, 10, 5_000, 10_000.0).await;
}

#[tokio::test]
async fn a_throttled_producer_without_acks_sends_nothing_twice() {
    let config = ProducerConfig {
        acks: Acks::None,
        ..ProducerConfig::default()
    };
    outlast_timeouts(config, 30, 900_000, 5_000_000.0).await;
}
