//! What Fetch, ListOffsets and DescribeProducers say about open, aborted and committed transactions.

use Isolation::{ReadCommitted, ReadUncommitted};
use klamm::model::{BrokerId, ErrorCode, Isolation, Offset, Outcome, Timestamp};
use klamm::protocol::delete_records::{self, DeleteRecordsPartition, DeleteRecordsTopic};
use klamm::protocol::describe_producers::{self, PartitionResponse, TopicRequest};
use klamm::protocol::fetch::{self, PartitionData};
use klamm::protocol::find_coordinator::{self, KEY_TRANSACTION};
use klamm::protocol::list_offsets::{
    self, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsTopic, MAX_TIMESTAMP,
};
use klamm::protocol::{describe_cluster, end_txn, init_producer_id, produce};
use klamm::record::{BatchBuilder, Codec, ProducerStamp};
use klamm_harness::batches::{split, timed};
use klamm_harness::cluster::{Cluster, RACK_AWARE, rack};
use klamm_harness::http::{get, http_address};
use klamm_harness::requests::{
    ACKS_ALL, fetch_request, only_partition, only_result, produce_request,
};
use klamm_harness::wire::Wire;
use klamm_harness::{ENCODINGS, Setup, WAIT_MAX, eventually};

const TOPIC: &str = "orders";
/// Old timestamps neither end a segment nor expire it.
const CONFIGS: [(&str, &str); 2] = [("retention.ms", "-1"), ("segment.ms", "9000000000000")];
const TRANSACTIONAL_ID: &str = "shop";
/// The timestamp of each transactional record.
const SENT_AT: Timestamp = Timestamp(2_000);

/// A producer whose transactions have one record each.
struct Producer {
    coordinator: Wire,
    id: i64,
    epoch: i16,
}

/// Repeats a request while its error is retriable.
fn until_done(description: &str, mut request: impl FnMut() -> ErrorCode) {
    eventually(description, || {
        let code = request();
        assert!(code.is_ok() || code.is_retriable(), "{description}: {code}");
        code.is_ok()
    });
}

impl Producer {
    fn start(wire: &mut Wire, connect: impl FnOnce(BrokerId) -> Wire) -> Producer {
        let find = find_coordinator::Request {
            coordinator_keys: vec![TRANSACTIONAL_ID.into()],
            key_type: KEY_TRANSACTION,
            ..Default::default()
        };
        let mut found = Default::default();
        until_done("a coordinator is found", || {
            found = (wire.call::<find_coordinator::Api>(&find).coordinators).remove(0);
            found.error_code
        });
        let mut coordinator = connect(found.node_id);
        let init = init_producer_id::Request {
            transactional_id: Some(TRANSACTIONAL_ID.into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let mut given = Default::default();
        until_done("the producer gets an id", || {
            given = coordinator.call::<init_producer_id::Api>(&init);
            given.error_code
        });
        Producer {
            coordinator,
            id: given.producer_id,
            epoch: given.producer_epoch,
        }
    }

    fn send(&self, leader: &mut Wire) {
        let mut builder = BatchBuilder::default();
        builder.append(SENT_AT, None, Some(b"value"), &[]);
        let stamp = ProducerStamp {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: 0,
        };
        let batch = builder.build_transactional(Codec::None, stamp).unwrap();
        let request = produce::Request {
            transactional_id: Some(TRANSACTIONAL_ID.into()),
            ..produce_request(TOPIC, 0, ACKS_ALL, batch)
        };
        until_done("the record is appended", || {
            only_result(leader.call::<produce::Api>(&request)).error_code
        });
    }

    fn end(&mut self, outcome: Outcome) {
        let request = end_txn::Request {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed: outcome == Outcome::Commit,
        };
        until_done("the transaction ends", || {
            let ended = self.coordinator.call::<end_txn::Api>(&request);
            self.epoch = ended.producer_epoch;
            ended.error_code
        });
    }
}

fn request(from: i64, isolation: Isolation) -> fetch::Request {
    fetch::Request {
        isolation_level: isolation.code(),
        ..fetch_request(TOPIC, 0, from)
    }
}

/// Sends a fetch of committed records that waits for longer than a test may take.
fn start_waiting(wire: &mut Wire, from: i64, rack_id: String) {
    let request = fetch::Request {
        max_wait_ms: 2 * WAIT_MAX.as_millis() as i32,
        min_bytes: 1,
        rack_id,
        ..request(from, ReadCommitted)
    };
    wire.send::<fetch::Api>(&request).unwrap();
    // A later request is answered first.
    let later = wire.send::<describe_cluster::Api>(&Default::default());
    assert_eq!(wire.correlation_ids(1), [later.unwrap()]);
}

fn awaited(wire: &mut Wire) -> PartitionData {
    only_partition(wire.receive::<fetch::Api>().unwrap().1.unwrap())
}

/// The base offsets of the batches, the last stable offset, and the first offsets of the aborted transactions.
fn summary(data: &PartitionData) -> (Vec<i64>, i64, Vec<i64>) {
    assert_eq!(data.error_code, ErrorCode::None);
    let batches = split(&data.records.0);
    let offsets = batches.iter().map(|batch| batch.header().base_offset.0);
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted = aborted.map(|aborted| aborted.first_offset.0).collect();
    (offsets.collect(), data.last_stable_offset.0, aborted)
}

fn read(wire: &mut Wire, request: &fetch::Request) -> (Vec<i64>, i64, Vec<i64>) {
    summary(&only_partition(wire.call::<fetch::Api>(request)))
}

fn offset_at(wire: &mut Wire, timestamp: Timestamp, isolation: Isolation) -> i64 {
    let partition = ListOffsetsPartition {
        timestamp,
        ..Default::default()
    };
    let request = list_offsets::Request {
        isolation_level: isolation.code(),
        topics: vec![ListOffsetsTopic {
            name: TOPIC.into(),
            partitions: vec![partition],
        }],
        ..Default::default()
    };
    let found = &wire.call::<list_offsets::Api>(&request).topics[0].partitions[0];
    assert_eq!(found.error_code, ErrorCode::None);
    found.offset.0
}

fn producers(wire: &mut Wire, partitions: &[i32]) -> Vec<PartitionResponse> {
    let topics = vec![TopicRequest {
        name: TOPIC.into(),
        partition_indexes: partitions.into(),
    }];
    let mut response =
        wire.call::<describe_producers::Api>(&describe_producers::Request { topics });
    response.topics.remove(0).partitions
}

fn one_broker() -> Setup {
    Setup::new().with("transactions.state_log_num_partitions", 1)
}

#[test]
fn readers_of_committed_records_stop_at_an_open_transaction_and_learn_of_aborted_ones() {
    let setup = one_broker();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic(TOPIC, 1, &CONFIGS);
    let mut producer = Producer::start(&mut wire, |_| broker.connect());
    wire.produce(TOPIC, 0, ACKS_ALL, timed(&[(1_000, "before")]));
    producer.send(&mut wire);
    wire.produce(TOPIC, 0, ACKS_ALL, timed(&[(1_000, "behind")]));
    for encoding in ENCODINGS {
        let wire = &mut broker.connect_as(encoding);
        assert_eq!(read(wire, &request(0, ReadCommitted)), (vec![0], 1, vec![]));
        assert_eq!(read(wire, &request(2, ReadCommitted)), (vec![], 1, vec![]));
        let all = (vec![0, 1, 2], 1, vec![]);
        assert_eq!(read(wire, &request(0, ReadUncommitted)), all);
        for (isolation, expected) in [(ReadCommitted, [1, 0, -1]), (ReadUncommitted, [3, 1, 1])] {
            let asked = [LATEST_TIMESTAMP, MAX_TIMESTAMP, SENT_AT];
            assert_eq!(asked.map(|at| offset_at(wire, at, isolation)), expected);
        }
    }

    start_waiting(&mut wire, 1, String::new());
    producer.end(Outcome::Abort);
    assert_eq!(summary(&awaited(&mut wire)), (vec![1, 2, 3], 4, vec![1]));
    producer.send(&mut wire);
    start_waiting(&mut wire, 4, String::new());
    producer.end(Outcome::Commit);
    assert_eq!(summary(&awaited(&mut wire)), (vec![4, 5], 6, vec![]));

    broker.kill();
    let broker = setup.start();
    let wire = &mut broker.connect_kafka();
    let mut first_batch = request(0, ReadCommitted);
    let (all, _, aborted) = read(wire, &first_batch);
    assert_eq!((&all[..6], aborted), (&[0, 1, 2, 3, 4, 5][..], vec![1]));
    first_batch.max_bytes = 1;
    let (first, _, aborted) = read(wire, &first_batch);
    assert_eq!((first, aborted), (vec![0], vec![]));
    let uncommitted = wire.fetch(TOPIC, 0, 1);
    assert_eq!(summary(&uncommitted).0[0], 1);
    assert_eq!(uncommitted.aborted_transactions, None);
}

/// They come from the tail cache, or from the file with `sendfile`.
#[test]
fn large_reads_stop_at_an_open_transaction_and_list_aborted_ones_too() {
    for direct_io in ["'always'", "'never'"] {
        let broker = one_broker().with("log.direct_io", direct_io).start();
        let mut wire = broker.connect();
        wire.create_topic(TOPIC, 1, &CONFIGS);
        let mut producer = Producer::start(&mut wire, |_| broker.connect());
        wire.append(TOPIC, &["first"]);
        wire.append(TOPIC, &[vec![1; 200_000]]);
        producer.send(&mut wire);
        wire.append(TOPIC, &[vec![2; 200_000]]);
        assert_eq!(
            read(&mut wire, &request(1, ReadCommitted)),
            (vec![1], 2, vec![])
        );
        start_waiting(&mut wire, 2, String::new());
        producer.end(Outcome::Abort);
        assert_eq!(summary(&awaited(&mut wire)), (vec![2, 3, 4], 5, vec![2]));
    }
}

#[test]
fn an_open_transaction_is_described_and_outlasts_the_deletion_of_its_records() {
    let setup = one_broker().with("listeners.http.bind", "\"127.0.0.1:0\"");
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic(TOPIC, 1, &CONFIGS);
    let mut producer = Producer::start(&mut wire, |_| broker.connect());
    producer.send(&mut wire);
    wire.append(TOPIC, &["a", "b"]);
    let partitions = vec![DeleteRecordsPartition {
        partition_index: 0,
        offset: Offset(1),
    }];
    let name = TOPIC.into();
    wire.call::<delete_records::Api>(&delete_records::Request {
        topics: vec![DeleteRecordsTopic { name, partitions }],
        timeout_ms: WAIT_MAX.as_millis() as i32,
    });
    assert_eq!(offset_at(&mut wire, LATEST_TIMESTAMP, ReadCommitted), 1);
    let (_, metrics) = get(http_address(&broker), "/metrics");
    let lag = r#"kafka_topic_partition_last_stable_offset_lag{partition="0",topic="orders"} 2"#;
    assert!(metrics.lines().any(|line| line == lag), "{metrics}");

    let state = |wire: &mut Wire| {
        let state = producers(wire, &[0]).remove(0).active_producers.remove(0);
        let identity = (state.producer_id, state.producer_epoch);
        let has_marker = state.coordinator_epoch >= 0;
        let open_from = state.current_txn_start_offset.0;
        (identity, state.last_sequence, has_marker, open_from)
    };
    let mut kafka = broker.connect_kafka();
    assert_eq!(state(&mut kafka), ((producer.id, 0), 0, false, 0));
    start_waiting(&mut wire, 1, String::new());
    producer.end(Outcome::Commit);
    assert_eq!(summary(&awaited(&mut wire)), (vec![1, 3], 4, vec![]));
    assert_eq!(state(&mut kafka), ((producer.id, 1), -1, true, -1));

    let described = producers(&mut wire, &[0, 0, 1]).into_iter();
    let codes: Vec<_> = described.map(|partition| partition.error_code).collect();
    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(codes, [ErrorCode::None, ErrorCode::InvalidRequest, unknown]);
}

#[test]
fn a_follower_has_the_same_transactions_as_its_leader() {
    let settings = [
        ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1"),
        RACK_AWARE,
    ];
    let mut cluster = Cluster::start_with(3, |_, _, address| address.into(), &settings);
    let mut connect = |id| Wire::connect(cluster.node(id).address.parse().unwrap()).unwrap();
    let mut wire = connect(BrokerId(1));
    eventually("the topic has three replicas", || {
        wire.try_create_topic(TOPIC, 1, &CONFIGS);
        !wire.topic(TOPIC).partitions.is_empty()
    });
    let leader_id = wire.topic(TOPIC).partitions[0].leader_id;
    let follower_id = BrokerId(leader_id.0 % 3 + 1);
    let (mut leader, mut follower) = (connect(leader_id), connect(follower_id));
    let mut producer = Producer::start(&mut wire, &mut connect);
    producer.send(&mut leader);
    let nearby = fetch::Request {
        rack_id: rack(follower_id),
        ..request(0, ReadCommitted)
    };
    eventually("the follower knows that the record is replicated", || {
        only_partition(follower.call::<fetch::Api>(&nearby)).high_watermark == Offset(1)
    });
    assert_eq!(read(&mut follower, &nearby), (vec![], 0, vec![]));
    let open = producers(&mut follower, &[0]).remove(0).active_producers;
    assert_eq!(open[0].current_txn_start_offset, Offset(0));
    start_waiting(&mut follower, 0, rack(follower_id));
    producer.end(Outcome::Abort);
    assert_eq!(summary(&awaited(&mut follower)), (vec![0, 1], 2, vec![0]));
}
