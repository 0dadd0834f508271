//! Clients that ask for much and read it late. They take little memory, delay nobody, and still get the right bytes.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use klamm::model::{ErrorCode, Timestamp};
use klamm::protocol::{describe_configs, fetch};
use klamm::record::{BatchBuilder, Codec, ProducerStamp};
use klamm_harness::batches::{batch, records};
use klamm_harness::http::{get, http_address, register_schema};
use klamm_harness::log_files::log_dirs;
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition};
use klamm_harness::rng::noise;
use klamm_harness::security::Certificates;
use klamm_harness::wire::{Wire, kafka_frame, kafka_response};
use klamm_harness::{Broker, ENCODINGS, Setup, WAIT_MAX, eventually};
use klamm_transport::rustls::crypto::aws_lc_rs::default_provider;
use klamm_transport::rustls::pki_types::{CertificateDer, pem::PemObject};
use klamm_transport::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::hostile_load::possible;

const MIB: usize = 1 << 20;
const VALUE_BYTES: usize = 200_000;

/// Creates the topic "orders", with a batch for each of the returned values.
fn fill(broker: &Broker, count: usize) -> Vec<Vec<u8>> {
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    let noise = noise(VALUE_BYTES + count);
    let values = Vec::from_iter((0..count).map(|at| noise[at..][..VALUE_BYTES].to_vec()));
    for value in &values {
        let result = wire.produce("orders", 0, ACKS_ALL, batch(&[value]));
        assert_eq!(result.error_code, ErrorCode::None);
    }
    values
}

fn large_fetch(from: usize) -> fetch::Request {
    let mut request = fetch_request("orders", 0, from as i64);
    request.max_bytes = 6 * MIB as i32;
    request.topics[0].partitions[0].partition_max_bytes = request.max_bytes;
    request
}

fn await_first_byte(wire: &Wire) {
    assert_eq!(wire.writer().peek(&mut [0]).unwrap(), 1);
}

/// Consumers in both encodings whose responses have begun to arrive. Each has its own offset, of 16.
fn stall(broker: &Broker, count: usize) -> Vec<Wire> {
    let connect = |number| broker.connect_as(ENCODINGS[number % 2]);
    let mut wires = Vec::from_iter((0..count).map(connect));
    for (number, wire) in wires.iter_mut().enumerate() {
        wire.send::<fetch::Api>(&large_fetch(number % 16)).unwrap();
    }
    wires.iter().for_each(await_first_byte);
    wires
}

fn assert_has_values(response: fetch::Response, from: usize, values: &[Vec<u8>]) {
    let read = records(&only_partition(response).records.0);
    assert!(!read.is_empty());
    for (expected, (offset, value)) in (from..).zip(read) {
        assert!(
            offset == expected as i64 && value == values[expected],
            "at {expected}"
        );
    }
}

/// Records that are sent from their files would need no budget.
fn with_smallest_budget() -> Setup {
    Setup::new()
        .with("log.sendfile", false)
        .with("listeners.queued_max_response_bytes", 4 * MIB)
}

fn await_closed_segments(broker: &Broker) {
    eventually("no segment is open", || {
        let open = fs::read_dir(format!("/proc/{}/fd", broker.id())).unwrap();
        let mut paths = open.flatten().flat_map(|it| fs::read_link(it.path()));
        !paths.any(|it| it.to_string_lossy().contains("0.log"))
    });
}

fn assert_has_evicted(broker: &Broker) {
    let (_, metrics) = get(http_address(broker), "/metrics");
    assert!(metrics.contains("klamm_response_evicted_bytes_total"));
}

#[test]
fn a_thousand_slow_consumers_take_less_than_300_mib_and_starve_nobody() {
    assert_eq!(possible(1_000), 1_000, "the limit of open files is too low");
    for sendfile in [false, true] {
        let broker = Setup::new().with("log.sendfile", sendfile).start();
        let values = fill(&broker, 50);
        let mut slow = stall(&broker, 1_000);
        let read = broker.connect().read_all("orders", 0);
        assert!(read.iter().map(|(_, value)| value).eq(&values));
        for (number, wire) in slow.iter_mut().enumerate().step_by(37) {
            let (_, response) = wire.receive::<fetch::Api>().unwrap();
            assert_has_values(response.unwrap(), number % 16, &values);
        }
        let peak = broker.peak_resident_bytes() as usize / MIB;
        assert!(peak < 300, "{peak} MiB");
    }
}

#[test]
fn stalled_consumers_do_not_hold_the_space_of_a_deleted_topic() {
    let without_sendfile = Setup::new().with("log.sendfile", false);
    for setup in [with_smallest_budget(), without_sendfile, Setup::new()] {
        let broker = setup.start();
        fill(&broker, 30);
        let _stalled = stall(&broker, 12);
        assert_eq!(broker.connect().delete_topic("orders"), ErrorCode::None);
        await_closed_segments(&broker);
    }
}

#[test]
fn a_response_that_is_being_read_outlives_its_topic() {
    let broker = Setup::new().start();
    let values = fill(&broker, 30);
    let mut readers = stall(&broker, 2);
    assert_eq!(broker.connect().delete_topic("orders"), ErrorCode::None);
    await_closed_segments(&broker);
    for (from, wire) in readers.iter_mut().enumerate() {
        let (_, response) = wire.receive::<fetch::Api>().unwrap();
        assert_has_values(response.unwrap(), from, &values);
    }
}

#[test]
fn evicted_records_arrive_over_tls_and_in_the_order_of_their_requests() {
    let certificates = Certificates::new();
    let setup = with_smallest_budget().with_certificates(&certificates);
    let broker = setup.with("listeners.kafka.tls", "'optional'").start();
    let values = fill(&broker, 30);
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(certificates.ca_file()).unwrap();
    roots.add(authority).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let session = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap());
    let mut stream = StreamOwned::new(session.unwrap(), TcpStream::connect(broker.kafka).unwrap());
    stream.sock.set_read_timeout(Some(WAIT_MAX)).unwrap();
    let _earlier = stall(&broker, 2);
    for from in 0..5 {
        stream
            .write_all(&kafka_frame::<fetch::Api>(12, 0, &large_fetch(from)))
            .unwrap();
    }
    let _later = stall(&broker, 12);
    for from in 0..5 {
        let mut length = [0; 4];
        stream.read_exact(&mut length).unwrap();
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut frame).unwrap();
        let (_, response) = kafka_response::<fetch::Api>(12, &Bytes::from(frame)).unwrap();
        assert_has_values(response, from, &values);
    }
    assert_has_evicted(&broker);
}

#[test]
fn evicted_records_of_a_compacted_log_arrive_without_its_empty_batches() {
    let broker = with_smallest_budget()
        .with("log.cleaner_backoff_ms", 10)
        .start();
    let mut wire = broker.connect();
    wire.create_topic(
        "orders",
        1,
        &[("cleanup.policy", "compact"), ("segment.bytes", "4000000")],
    );
    let value = noise(20_000);
    for number in 0..210 {
        // Every other record is overwritten.
        let key = (number * (number % 2)).to_string();
        let mut builder = BatchBuilder::default();
        builder.append(
            Timestamp::now(),
            Some(key.as_bytes()),
            Some(&value[number..]),
            &[],
        );
        wire.produce(
            "orders",
            0,
            ACKS_ALL,
            builder.build(Codec::None, ProducerStamp::NONE).unwrap(),
        );
    }
    broker.wait_for_log("compacted");
    for (from, mut wire) in stall(&broker, 12).into_iter().enumerate() {
        let (_, response) = wire.receive::<fetch::Api>().unwrap();
        let read = records(&only_partition(response.unwrap()).records.0);
        assert!(read.len() > 40);
        for (kept, record) in (from | 1..).step_by(2).zip(read) {
            assert!(record == (kept as i64, value[kept..].to_vec()), "at {kept}");
        }
    }
    assert_has_evicted(&broker);
}

#[test]
fn records_that_are_damaged_after_their_eviction_are_not_sent() {
    let setup = with_smallest_budget();
    let broker = setup.start();
    fill(&broker, 30);
    // The first connection gets the only large send buffer, and the last ones cause the eviction.
    let [_first, mut victim, _last] = [1, 1, 12].map(|count| stall(&broker, count));
    let segment = log_dirs(setup.data_dir())[0].join(format!("{:020}.log", 0));
    let segment = File::options().write(true).open(segment).unwrap();
    segment.write_all_at(b"damage", 900_000).unwrap();
    victim[0].expect_close("the damage");
    broker.wait_for_log("the log was truncated or damaged");
}

#[test]
#[ignore = "needs Linux 6.5 with ext4 or XFS"]
fn a_response_that_began_with_sendfile_is_checked_again_when_its_pages_are_gone() {
    // With the default budget, responses that are built at the same time get less than they ask for.
    let setup = Setup::new()
        .with("log.direct_io", "'never'")
        .with("listeners.queued_max_response_bytes", 1024 * MIB);
    let broker = setup.start();
    let values = fill(&broker, 60);
    let segment = log_dirs(setup.data_dir())[0].join(format!("{:020}.log", 0));
    let segment = File::options().write(true).open(segment).unwrap();
    let mut readers = stall(&broker, 8);
    eventually("records are sent from the file", || {
        get(http_address(&broker), "/metrics")
            .1
            .contains("klamm_sendfile_bytes_total")
    });
    // This is beyond what a socket holds. The responses of the first two end before it.
    segment.set_len(6_500_000).unwrap();
    for (from, wire) in readers.iter_mut().enumerate().take(2) {
        let (_, response) = wire.receive::<fetch::Api>().unwrap();
        assert_has_values(response.unwrap(), from, &values);
    }
    readers[7].expect_close("the truncation");
    broker.wait_for_log("can't read the rest of a response's records");
}

#[test]
fn a_client_that_leaves_large_listings_unread_is_closed_when_others_wait() {
    let setup = with_smallest_budget().with("listeners.kafka.frame_timeout_ms", 3_000);
    let broker = setup.start();
    let mut wire = broker.connect();
    let mut request = describe_configs::Request {
        include_documentation: true,
        ..Default::default()
    };
    for number in 0..30 {
        let resource_name = format!("topic-{number}");
        wire.create_topic(&resource_name, 1, &[]);
        request
            .resources
            .push(describe_configs::DescribeConfigsResource {
                resource_type: describe_configs::RESOURCE_TOPIC,
                resource_name,
                ..Default::default()
            });
    }
    wire.call::<describe_configs::Api>(&request);
    let mut slow = broker.connect_kafka();
    for _ in 0..16 {
        slow.send::<describe_configs::Api>(&request).unwrap();
    }
    eventually("the slow client is closed", || {
        wire.call::<describe_configs::Api>(&request);
        broker.log().contains("read a response too slowly")
    });
}

#[test]
fn large_http_responses_are_refused_while_too_many_are_unread() {
    let broker = Setup::new().start();
    let address = http_address(&broker);
    let doc = "a".repeat(900_000);
    let schema = format!(r#"{{"type":"record","name":"r","doc":"{doc}","fields":[]}}"#);
    for number in 0..8 {
        register_schema(address, &format!("subject-{number}"), &schema);
    }
    let mut unread = Vec::new();
    let is_refused = (0..10).any(|_| {
        let mut socket = TcpStream::connect(address).unwrap();
        socket
            .write_all(b"GET /schemas HTTP/1.1\r\nHost: localhost\r\n\r\n")
            .unwrap();
        let mut status = [0; 12];
        socket.read_exact(&mut status).unwrap();
        unread.push(socket);
        status.ends_with(b"503")
    });
    assert!(is_refused);
    assert_eq!(get(address, "/subjects").0, 200);
    drop(unread);
    eventually("there is room again", || get(address, "/schemas").0 == 200);
}
