//! Idle replicas sleep, and clients can't tell.

use std::fs;

use klamm::model::{ErrorCode, LeaderEpoch, Timestamp};
use klamm::protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, MAX_TIMESTAMP};
use klamm::protocol::offset_for_leader_epoch::{
    self, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use klamm::protocol::{fetch, produce};
use klamm::record::{BatchBuilder, Codec, ProducerStamp};
use klamm_harness::batches::{batch, records, stamped, timed};
use klamm_harness::http::{get, http_address};
use klamm_harness::log_files::log_dirs;
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition, produce_request};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, WAIT_MAX, eventually};

fn sleepy() -> Setup {
    Setup::new().with("log.sleep_after_ms", 10)
}

/// The same data directory, with replicas that stay awake.
fn wakeful(setup: &Setup) -> Setup {
    Setup::new().with_data_in(setup.data_dir())
}

fn epoch_end(wire: &mut Wire, topic: &str, current: i32, asked: i32) -> String {
    let partitions = vec![OffsetForLeaderPartition {
        partition: 0,
        current_leader_epoch: LeaderEpoch(current),
        leader_epoch: LeaderEpoch(asked),
    }];
    let request = offset_for_leader_epoch::Request {
        topics: vec![OffsetForLeaderTopic {
            topic: topic.into(),
            partitions,
        }],
        ..Default::default()
    };
    format!("{:?}", wire.call::<offset_for_leader_epoch::Api>(&request))
}

/// What a consumer at `end` may ask without needing records.
fn routine_answers(wire: &mut Wire, topic: &str, end: i64) -> Vec<String> {
    let epoch = wire.topic(topic).partitions[0].leader_epoch.0;
    let mut times = vec![EARLIEST_TIMESTAMP, LATEST_TIMESTAMP];
    if end == 0 {
        times.extend([MAX_TIMESTAMP, Timestamp(5)]);
    }
    let mut answers = Vec::from_iter(
        times
            .into_iter()
            .map(|at| format!("{:?}", wire.offset_at(topic, at))),
    );
    for current in [-1, epoch - 1, epoch, epoch + 1] {
        answers.extend((-1..=epoch + 1).map(|asked| epoch_end(wire, topic, current, asked)));
        let mut request = fetch_request(topic, 0, end);
        request.topics[0].partitions[0].current_leader_epoch = LeaderEpoch(current);
        answers.push(format!("{:?}", wire.call::<fetch::Api>(&request).responses));
    }
    answers
}

#[test]
fn after_a_crash_a_replica_still_sleeps_and_answers_as_it_would_awake() {
    let setup = sleepy();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("written", 1, &[]);
    wire.create_topic("empty", 1, &[]);
    wire.append("written", &["a", "b"]);
    wire.await_sleeping("written", 1);
    wire.await_sleeping("empty", 1);
    broker.kill();

    let broker = wakeful(&setup).start();
    let mut wire = broker.connect_kafka();
    for (topic, end) in [("written", 2), ("empty", 0)] {
        let asleep = routine_answers(&mut wire, topic, end);
        assert_eq!(
            broker.connect().count_replicas(topic, "sleeping"),
            1,
            "{topic}"
        );
        assert_eq!(
            wire.fetch(topic, 0, end + 1).error_code,
            ErrorCode::OffsetOutOfRange
        );
        assert_eq!(
            broker.connect().count_replicas(topic, "running"),
            1,
            "{topic}"
        );
        assert_eq!(asleep, routine_answers(&mut wire, topic, end));
    }
    assert_eq!(wire.append("written", &["c"]), 2);
    broker.kill();

    // The summary was revoked before the append.
    let broker = setup.start();
    assert_eq!(
        broker
            .connect()
            .offset_at("written", LATEST_TIMESTAMP)
            .offset
            .0,
        3
    );
}

#[test]
fn a_waiting_consumer_lets_the_replica_sleep_and_gets_the_next_record() {
    let broker = sleepy().start();
    let (mut consumer, mut producer) = (broker.connect_kafka(), broker.connect());
    producer.create_topic("orders", 1, &[]);
    for end in 0..3 {
        let request = fetch::Request {
            max_wait_ms: 2 * WAIT_MAX.as_millis() as i32,
            min_bytes: 1,
            ..fetch_request("orders", 0, end)
        };
        consumer.send::<fetch::Api>(&request).unwrap();
        producer.await_sleeping("orders", 1);
        producer.append("orders", &["next"]);
        let fetched = only_partition(consumer.receive::<fetch::Api>().unwrap().1.unwrap());
        assert_eq!(records(&fetched.records.0), [(end, b"next".to_vec())]);
    }
}

#[test]
fn writes_without_acknowledgements_arrive_in_order_while_replicas_fall_asleep_and_wake_up() {
    const PARTITIONS: i32 = 20;
    const ROUNDS: usize = 40;
    let broker = sleepy().with("log.open_logs_max", 2).start();
    let mut wire = broker.connect();
    wire.create_topic("orders", PARTITIONS, &[]);
    for round in 0..ROUNDS {
        for partition in 0..PARTITIONS {
            let request = produce_request("orders", partition, 0, batch(&[round.to_string()]));
            wire.send::<produce::Api>(&request).unwrap();
        }
        // Keeps the pace at which logs are closed and opened.
        assert_eq!(
            wire.fetch("orders", round as i32 % PARTITIONS, 0)
                .error_code,
            ErrorCode::None
        );
    }
    let expected =
        Vec::from_iter((0..=ROUNDS).map(|round| (round as i64, round.to_string().into_bytes())));
    for partition in 0..PARTITIONS {
        let last = wire.produce("orders", partition, ACKS_ALL, batch(&[ROUNDS.to_string()]));
        assert_eq!(last.error_code, ErrorCode::None);
        assert_eq!(wire.read_all("orders", partition), expected);
    }
}

#[test]
fn a_repeated_batch_is_recognised_after_a_sleep() {
    let broker = sleepy().start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    let stamp = ProducerStamp {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: 0,
    };
    for _ in 0..2 {
        let appended = wire.produce("orders", 0, ACKS_ALL, stamped(&["once"], stamp));
        assert_eq!(
            (appended.error_code, appended.base_offset.0),
            (ErrorCode::None, 0)
        );
        wire.await_sleeping("orders", 1);
    }
    assert_eq!(wire.read_all("orders", 0).len(), 1);
}

#[test]
fn retention_deletes_the_records_of_a_sleeping_replica_with_or_without_timestamps() {
    let broker = sleepy()
        .with("log.retention_check_interval_ms", 500)
        .with("log.direct_io", "'always'")
        .start();
    let mut wire = broker.connect();
    for (topic, time) in [("timed", Timestamp::now()), ("untimed", Timestamp::NONE)] {
        wire.create_topic(topic, 1, &[("retention.ms", "1500")]);
        let appended = wire.produce(topic, 0, ACKS_ALL, timed(&[(time.0, "old")]));
        assert_eq!(appended.error_code, ErrorCode::None);
    }
    // Each read closes the file again, which must not make it look new.
    eventually("the records are deleted", || {
        wire.await_sleeping("untimed", 1);
        wire.fetch("untimed", 0, 0);
        ["timed", "untimed"].map(|topic| wire.offset_at(topic, EARLIEST_TIMESTAMP).offset.0)
            == [1, 1]
    });
}

#[test]
fn a_sleeping_log_is_compacted_once_its_records_are_old_enough() {
    let broker = sleepy()
        .with("log.retention_check_interval_ms", 200)
        .start();
    let mut wire = broker.connect();
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1"),
        ("min.compaction.lag.ms", "1500"),
    ];
    wire.create_topic("prices", 1, &configs);
    for price in ["1", "2", "3"] {
        let mut builder = BatchBuilder::default();
        builder.append(Timestamp::now(), Some(b"tea"), Some(price.as_bytes()), &[]);
        let batch = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
        assert_eq!(
            wire.produce("prices", 0, ACKS_ALL, batch).error_code,
            ErrorCode::None
        );
        wire.await_sleeping("prices", 1);
    }
    broker.wait_for_log("partition prices-0: compacted");
}

#[test]
fn more_partitions_than_file_descriptors_are_written_and_read() {
    const PARTITIONS: i32 = 300;
    let broker = Setup::new().with("log.open_logs_max", 40).start();
    broker.limit_open_files(200);
    let mut wire = broker.connect();
    wire.create_topic("orders", PARTITIONS, &[]);
    for partition in 0..PARTITIONS {
        let appended = wire.produce(
            "orders",
            partition,
            ACKS_ALL,
            batch(&[partition.to_string()]),
        );
        assert_eq!(appended.error_code, ErrorCode::None, "{appended:?}");
    }
    for partition in [0, PARTITIONS - 1] {
        assert_eq!(
            wire.read_all("orders", partition),
            [(0, partition.to_string().into_bytes())]
        );
    }
}

#[test]
fn twenty_thousand_partitions_have_few_files_and_few_metrics() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    for topic in ["first", "second"] {
        wire.create_topic(topic, 10_000, &[]);
    }
    assert_eq!(log_dirs(setup.data_dir()).len(), 500);
    wire.append("second", &["wakes it"]);
    let (_, metrics) = get(http_address(&broker), "/metrics");
    assert_eq!(metrics.matches("\nkafka_log_log_size{").count(), 501);
    assert!(metrics.contains("\nkafka_server_replicamanager_partitioncount 20000\n"));

    assert_eq!(wire.delete_topic("first"), ErrorCode::None);
    eventually("its logs are removed", || {
        log_dirs(setup.data_dir()).len() == 1
    });
    broker.stop();
    assert_eq!(setup.start().connect().read_all("second", 0).len(), 1);
}

#[test]
fn a_log_that_is_shorter_than_its_summary_is_offline_until_the_operator_accepts_the_loss() {
    let setup = sleepy();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    wire.await_sleeping("orders", 1);
    let dir = log_dirs(setup.data_dir()).remove(0);
    let files = fs::read_dir(&dir).unwrap().map(|it| it.unwrap().path());
    let backup = Vec::from_iter(files.map(|path| (fs::read(&path).unwrap(), path)));
    wire.append("orders", &["b"]);
    wire.await_sleeping("orders", 1);
    for (content, path) in backup {
        fs::write(path, content).unwrap();
    }
    let refuses = |broker: Broker| {
        let fetched = broker.connect().fetch("orders", 0, 0);
        assert_eq!(fetched.error_code, ErrorCode::KafkaStorageError);
        broker.wait_for_log("ends at offset 1, but was closed at offset 2");
    };
    refuses(broker);
    refuses(setup.start());
    fs::remove_file(setup.data_dir().join("replica-table")).unwrap();
    assert_eq!(setup.start().connect().read_all("orders", 0).len(), 1);
}

#[test]
fn the_next_supervisor_wakes_a_replica_that_a_producer_waits_for() {
    let broker = sleepy().start();
    let (mut wire, mut producer) = (broker.connect(), broker.connect());
    wire.create_topic("orders", 1, &[]);
    for offset in 0..3 {
        wire.await_sleeping("orders", 1);
        // The request to wake the replica is lost with the mailbox.
        for (fault, ms) in [("stall", 200), ("panic", 0)] {
            assert_eq!(
                wire.inject("guardian", "guardian", fault, ms),
                ErrorCode::None
            );
        }
        assert_eq!(producer.append("orders", &["a"]), offset);
    }
}

#[test]
fn on_a_full_disk_a_replica_wakes_up_for_readers_and_continues_when_it_cannot_close_its_log() {
    let broker = sleepy().start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    wire.await_sleeping("orders", 1);
    assert_eq!(wire.inject("disk", "", "fill", 0), ErrorCode::None);
    assert_eq!(wire.read_all("orders", 0).len(), 1);
    broker.wait_for_log("can't close the idle log");
    assert_eq!(wire.read_all("orders", 0).len(), 1);
    assert_eq!(wire.inject("disk", "", "free", 0), ErrorCode::None);
    assert_eq!(wire.append("orders", &["b"]), 1);
    wire.await_sleeping("orders", 1);
}
