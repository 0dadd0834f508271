//! A full disk. Producers get an error, consumers can still read, and writes succeed again when there is space. In a
//! build with the feature `chaos` a fault can simulate the full disk.

use klamm::model::{ErrorCode, Offset};
use klamm::protocol::delete_records::{self, DeleteRecordsPartition, DeleteRecordsTopic};
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::rng::noise;
use klamm_harness::small_disks::SmallDisk;
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, eventually};

const DISK_BYTES: usize = 24 * 1024 * 1024;
const VALUE_BYTES: usize = 300_000;

fn value(number: usize) -> Vec<u8> {
    let mut value = noise(VALUE_BYTES);
    value[..8].copy_from_slice(&number.to_be_bytes());
    value
}

/// Appends until the disk is full, and a little longer; returns how many were acknowledged.
fn fill(wire: &mut Wire) -> usize {
    let mut acknowledged = 0;
    let mut refused = 0;
    while refused < 5 {
        let sent = batch(&[value(acknowledged)]);
        let result = wire.produce("orders", 0, ACKS_ALL, sent);
        if result.error_code == ErrorCode::None {
            assert_eq!(refused, 0, "no space comes from nowhere");
            assert_eq!(result.base_offset, Offset(acknowledged as i64));
            acknowledged += 1;
            assert!(acknowledged * VALUE_BYTES < 2 * DISK_BYTES, "never full");
        } else {
            assert_eq!(
                result.error_code,
                ErrorCode::KafkaStorageError,
                "{result:?}"
            );
            refused += 1;
        }
    }
    acknowledged
}

/// Each of the acknowledged records, from the first to the last, is there.
fn check_readable(wire: &mut Wire, range: std::ops::Range<usize>) {
    let read = wire.read_all("orders", 0);
    let first = range.start;
    assert_eq!(read.first().map(|(offset, _)| *offset), Some(first as i64));
    assert!(read.len() >= range.len());
    for (number, (offset, bytes)) in range.zip(read) {
        assert_eq!(offset, number as i64);
        assert!(bytes == value(number), "record {number} is another one");
    }
}

/// Produces one record more, as soon as the broker takes it.
fn append_when_there_is_space(broker: &Broker, wire: &mut Wire, number: usize) {
    let mut last = None;
    eventually("writing goes on", || {
        let result = wire.produce("orders", 0, ACKS_ALL, batch(&[value(number)]));
        if result.error_code != ErrorCode::None {
            let code = result.error_code;
            assert!(code.is_retriable(), "{result:?}\n{}", broker.log());
        }
        last = Some(result.base_offset.0);
        result.error_code == ErrorCode::None
    });
    assert_eq!(last, Some(number as i64), "an offset was left out");
}

fn setup(disk: &SmallDisk) -> Setup {
    Setup::new().with_data_in(&disk.path().join("data"))
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn a_disk_that_grows_is_written_to_again() {
    let disk = SmallDisk::mount(DISK_BYTES);
    let setup = setup(&disk);
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[("segment.bytes", "1048576")]);
    let acknowledged = fill(&mut wire);
    check_readable(&mut wire, 0..acknowledged);
    disk.grow();
    append_when_there_is_space(&broker, &mut wire, acknowledged);
    check_readable(&mut wire, 0..acknowledged + 1);
    broker.kill();
    let broker = setup.start();
    check_readable(&mut broker.connect(), 0..acknowledged + 1);
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn a_log_syncs_itself_when_the_journal_has_no_space() {
    let disk = SmallDisk::mount(DISK_BYTES);
    let setup = setup(&disk).with("log.journal_min_logs", 1);
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    let mut produce = |offset: i64| {
        let result = wire.produce(
            "orders",
            0,
            ACKS_ALL,
            batch(&[offset.to_string().into_bytes()]),
        );
        assert_eq!(result.error_code, ErrorCode::None, "{}", broker.log());
    };
    (0..2).for_each(&mut produce);
    disk.fill();
    // The space that the segment has reserved is enough for these, but the journal's isn't.
    let count = 600;
    (2..count).for_each(produce);
    broker.wait_for_log("each log is synced separately for now");
    broker.kill();
    disk.grow();
    let broker = setup.start();
    let expected = (0..count).map(|offset| (offset, offset.to_string().into_bytes()));
    assert_eq!(
        broker.connect().read_all("orders", 0),
        Vec::from_iter(expected)
    );
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn deleting_records_makes_room_on_a_full_disk() {
    let disk = SmallDisk::mount(DISK_BYTES);
    let broker = setup(&disk).start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[("segment.bytes", "1048576")]);
    let acknowledged = fill(&mut wire);
    // Not even a checkpoint fits any more.
    disk.fill();
    let half = acknowledged / 2;
    let request = delete_records::Request {
        topics: vec![DeleteRecordsTopic {
            name: "orders".into(),
            partitions: vec![DeleteRecordsPartition {
                partition_index: 0,
                offset: Offset(half as i64),
            }],
        }],
        timeout_ms: 10_000,
    };
    let response = wire.call::<delete_records::Api>(&request);
    let deleted = &response.topics[0].partitions[0];
    assert_eq!(deleted.error_code, ErrorCode::None, "{}", broker.log());
    append_when_there_is_space(&broker, &mut wire, acknowledged);
    check_readable(&mut wire, half..acknowledged + 1);
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn the_metadata_is_not_changed_on_a_full_disk_until_there_is_room() {
    let disk = SmallDisk::mount(DISK_BYTES);
    let broker = setup(&disk).start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    wire.create_topic("spare", 1, &[]);
    disk.fill();
    // The room that was set aside may be enough for some.
    let mut names = (0..10_000).map(|number| format!("t{number}"));
    let refused = names.find_map(|name| {
        let code = wire.try_create_topic(&name, 1, &[]).error_code;
        (code != ErrorCode::None).then_some(code)
    });
    assert_eq!(
        refused,
        Some(ErrorCode::KafkaStorageError),
        "{}",
        broker.log()
    );
    assert_eq!(wire.read_all("orders", 0), [(0, b"a".to_vec())]);
    // Requests that can free space still succeed.
    assert_eq!(wire.delete_topic("spare"), ErrorCode::None);
    disk.grow();
    wire.create_topic("later", 1, &[]);
    wire.append("later", &["b"]);
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn a_broker_restarts_on_a_disk_that_producers_have_filled_and_deletes_a_topic() {
    let disk = SmallDisk::mount(DISK_BYTES);
    let setup = setup(&disk).with("log.journal_min_logs", 1);
    let mut broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    let acknowledged = fill(&mut wire);
    for end in [Broker::kill, Broker::stop, Broker::kill] {
        for bytes in [VALUE_BYTES, 20_000, 1_000] {
            let sent = batch(&[noise(bytes)]);
            while wire
                .produce("orders", 0, ACKS_ALL, sent.clone())
                .error_code
                .is_ok()
            {}
        }
        end(broker);
        broker = setup.start();
        wire = broker.connect();
    }
    check_readable(&mut wire, 0..acknowledged);
    assert_eq!(wire.delete_topic("orders"), ErrorCode::None);
    eventually("there is room for a topic", || {
        wire.try_create_topic("orders", 1, &[]).error_code.is_ok()
    });
    append_when_there_is_space(&broker, &mut wire, 0);
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn a_start_on_a_full_disk_fails_with_the_reason_and_loses_nothing() {
    let disk = SmallDisk::mount(DISK_BYTES);
    let setup = setup(&disk);
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    broker.kill();
    disk.fill();
    let (status, log) = setup.start_fails();
    assert!(!status.success());
    assert!(log.contains("No space left on device"), "{log}");
    disk.grow();
    let broker = setup.start();
    assert_eq!(broker.connect().read_all("orders", 0), [(0, b"a".to_vec())]);
}

/// How many bytes still fit.
const ROOM_BYTES: i32 = 5_000_000;

#[test]
fn a_disk_that_is_full_by_an_injected_fault_refuses_writes_until_it_has_room_again() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[("segment.bytes", "1048576")]);
    let mut other = broker.connect();
    let mut tell_disk = |fault, amount| other.inject("disk", "", fault, amount);
    assert_eq!(tell_disk("fill", ROOM_BYTES), ErrorCode::None);
    let acknowledged = fill(&mut wire);
    assert!(
        acknowledged * VALUE_BYTES <= ROOM_BYTES as usize,
        "{acknowledged}"
    );
    check_readable(&mut wire, 0..acknowledged);
    assert_eq!(tell_disk("burn", 0), ErrorCode::InvalidRequest);
    assert_eq!(tell_disk("free", 0), ErrorCode::None);
    append_when_there_is_space(&broker, &mut wire, acknowledged);
    check_readable(&mut wire, 0..acknowledged + 1);
    broker.kill();
    let broker = setup.start();
    check_readable(&mut broker.connect(), 0..acknowledged + 1);
}
