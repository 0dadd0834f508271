//! TxnOffsetCommit in its versions, and what OffsetFetch tells meanwhile. `tests/scripts` has the rules of groups.

use klamm::model::{ErrorCode, Offset, Outcome, ProducerIdentity, TopicId};
use klamm::protocol::find_coordinator::{KEY_GROUP, KEY_TRANSACTION};
use klamm::protocol::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use klamm::protocol::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use klamm::protocol::{
    add_offsets_to_txn, end_txn, find_coordinator, init_producer_id, metadata, offset_fetch,
    txn_offset_commit,
};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, eventually};

use crate::kafka_apis::ask;

/// The name of the topic, the group and the transactional id.
const NAME: &str = "n";
const UNSTABLE: (ErrorCode, i64) = (ErrorCode::UnstableOffsetCommit, -1);

fn setup() -> Setup {
    Setup::new()
        .with("groups.offsets_topic_num_partitions", 1)
        .with("transactions.state_log_num_partitions", 1)
}

/// Returns when both coordinators are ready.
fn start(setup: &Setup) -> (Broker, Wire, ProducerIdentity) {
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    wire.create_topic(NAME, 1, &[]);
    for key_type in [KEY_GROUP, KEY_TRANSACTION] {
        let request = find_coordinator::Request {
            coordinator_keys: vec![NAME.into()],
            key_type,
            ..Default::default()
        };
        eventually("the coordinator is found", || {
            let found = wire.call::<find_coordinator::Api>(&request);
            found.coordinators[0].error_code.is_ok()
        });
    }
    expect_offset(&mut wire, -1);
    let producer = init(&mut wire);
    (broker, wire, producer)
}

fn init(wire: &mut Wire) -> ProducerIdentity {
    let request = init_producer_id::Request {
        transactional_id: Some(NAME.into()),
        transaction_timeout_ms: 600_000,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let mut producer = ProducerIdentity::NONE;
    eventually("the producer has an epoch", || {
        let answer = wire.call::<init_producer_id::Api>(&request);
        (producer.id, producer.epoch) = (answer.producer_id, answer.producer_epoch);
        answer.error_code.is_ok()
    });
    producer
}

/// Also commits to a partition that doesn't exist, which must not affect the other one.
fn commit(wire: &mut Wire, version: i16, producer: ProducerIdentity, offset: i64) -> ErrorCode {
    let partition = |partition_index| TxnOffsetCommitRequestPartition {
        partition_index,
        committed_offset: Offset(offset),
        ..Default::default()
    };
    let request = txn_offset_commit::Request {
        transactional_id: NAME.into(),
        group_id: NAME.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: NAME.into(),
            partitions: vec![partition(1), partition(0)],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = ask::<txn_offset_commit::Api>(wire, version, &request);
    let results = &answer.topics[0].partitions;
    assert_eq!(results[0].error_code, ErrorCode::UnknownTopicOrPartition);
    results[1].error_code
}

fn end(wire: &mut Wire, version: i16, producer: ProducerIdentity, outcome: Outcome) {
    let request = end_txn::Request {
        transactional_id: NAME.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed: outcome == Outcome::Commit,
    };
    eventually("the transaction ends", || {
        let answer = ask::<end_txn::Api>(wire, version, &request);
        answer.error_code.is_ok()
    });
}

/// The answers without and with `require_stable`.
fn fetch(wire: &mut Wire) -> [(ErrorCode, i64); 2] {
    [false, true].map(|require_stable| {
        let request = offset_fetch::Request {
            groups: vec![OffsetFetchRequestGroup {
                group_id: NAME.into(),
                topics: Some(vec![OffsetFetchRequestTopic {
                    name: NAME.into(),
                    partition_indexes: vec![0],
                    ..Default::default()
                }]),
                ..Default::default()
            }],
            require_stable,
            ..Default::default()
        };
        let answer = ask::<offset_fetch::Api>(wire, 7, &request);
        let partition = &answer.groups[0].topics[0].partitions[0];
        (partition.error_code, partition.committed_offset.0)
    })
}

fn expect_offset(wire: &mut Wire, offset: i64) {
    eventually(&format!("the stable offset is {offset}"), || {
        fetch(wire) == [(ErrorCode::None, offset); 2]
    });
}

#[test]
fn a_pending_offset_survives_a_crash_and_counts_from_the_commit() {
    let setup = setup();
    let (broker, mut wire, producer) = start(&setup);
    assert_eq!(commit(&mut wire, 5, producer, 7), ErrorCode::None);
    let pending = [(ErrorCode::None, -1), UNSTABLE];
    assert_eq!(fetch(&mut wire), pending);
    broker.kill();

    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    eventually("the offset is pending", || fetch(&mut wire) == pending);
    end(&mut wire, 5, producer, Outcome::Commit);
    expect_offset(&mut wire, 7);
    let late = commit(&mut wire, 5, producer, 8);
    assert_eq!(late, ErrorCode::InvalidProducerEpoch);
    expect_offset(&mut wire, 7);
}

#[test]
fn before_version_5_the_producer_has_to_add_the_group() {
    let setup = setup();
    let (_broker, mut wire, producer) = start(&setup);
    for (version, refusal) in [
        (0, ErrorCode::InvalidTxnState),
        (3, ErrorCode::InvalidTxnState),
        (4, ErrorCode::TransactionAbortable),
    ] {
        assert_eq!(commit(&mut wire, version, producer, 7), refusal);
    }
    let nobody = commit(&mut wire, 3, ProducerIdentity::NONE, 7);
    assert_eq!(nobody, ErrorCode::InvalidProducerIdMapping);
    let added = wire.call::<add_offsets_to_txn::Api>(&add_offsets_to_txn::Request {
        transactional_id: NAME.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        group_id: NAME.into(),
    });
    assert_eq!(added.error_code, ErrorCode::None);
    assert_eq!(commit(&mut wire, 0, producer, 7), ErrorCode::None);
    assert_eq!(fetch(&mut wire)[1], UNSTABLE);
    end(&mut wire, 1, producer, Outcome::Abort);
    expect_offset(&mut wire, -1);
}

#[test]
fn version_6_has_topic_ids_and_tells_that_a_group_is_missing() {
    let setup = setup();
    let (_broker, mut wire, producer) = start(&setup);
    let topics = wire
        .call::<metadata::Api>(&metadata::Request {
            topics: None,
            ..Default::default()
        })
        .topics;
    let id = topics.iter().find(|it| !it.is_internal).unwrap().topic_id;
    for (version, topic_id, generation_id, expected) in [
        (5, id, 3, ErrorCode::IllegalGeneration),
        (6, id, 3, ErrorCode::GroupIdNotFound),
        (6, TopicId::random(), -1, ErrorCode::UnknownTopicId),
        (6, id, -1, ErrorCode::None),
    ] {
        let topic = TxnOffsetCommitRequestTopic {
            name: NAME.into(),
            topic_id,
            partitions: vec![Default::default()],
        };
        let request = txn_offset_commit::Request {
            transactional_id: NAME.into(),
            group_id: NAME.into(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            generation_id,
            topics: vec![topic],
            ..Default::default()
        };
        let answer = ask::<txn_offset_commit::Api>(&mut wire, version, &request);
        assert_eq!(answer.topics[0].partitions[0].error_code, expected);
    }
    end(&mut wire, 5, producer, Outcome::Commit);
    expect_offset(&mut wire, 0);
}
