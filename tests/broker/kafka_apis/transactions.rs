//! The APIs of transactions in each version: their error codes, lists and descriptions, and an operator's markers.

use klamm::model::{ErrorCode, ProducerIdentity, Timestamp};
use klamm::protocol::add_partitions_to_txn::{self, AddPartitionsToTxnTopic};
use klamm::protocol::find_coordinator::{self, KEY_TRANSACTION};
use klamm::protocol::write_txn_markers::{self, WritableTxnMarker, WritableTxnMarkerTopic};
use klamm::protocol::{
    describe_transactions, end_txn, init_producer_id, list_transactions, produce,
};
use klamm::record::{BatchBuilder, Codec, ProducerStamp};
use klamm_harness::requests::{ACKS_ALL, only_result, produce_request};
use klamm_harness::wire::{Wire, kafka_frame};
use klamm_harness::{Broker, Setup, eventually};

use super::ask;

fn start() -> (Setup, Broker, Wire) {
    let setup = Setup::new().with("transactions.state_log_num_partitions", 1);
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    wire.call::<find_coordinator::Api>(&find_coordinator::Request {
        key_type: KEY_TRANSACTION,
        coordinator_keys: vec!["a".into()],
        ..Default::default()
    });
    (setup, broker, wire)
}

fn init_request(id: &str) -> init_producer_id::Request {
    init_producer_id::Request {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    }
}

fn init(wire: &mut Wire, request: &init_producer_id::Request) -> ProducerIdentity {
    let mut response = init_producer_id::Response::default();
    eventually("the coordinator answers", || {
        response = wire.call::<init_producer_id::Api>(request);
        !response.error_code.is_retriable()
    });
    assert_eq!(response.error_code, ErrorCode::None);
    ProducerIdentity {
        id: response.producer_id,
        epoch: response.producer_epoch,
    }
}

fn write_request(id: Option<&str>, producer: ProducerIdentity) -> produce::Request {
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp::now(), None, Some(b"value"), &[]);
    let stamp = ProducerStamp {
        base_sequence: 0,
        ..ProducerStamp::without_sequence(producer)
    };
    let batch = builder.build_transactional(Codec::None, stamp).unwrap();
    produce::Request {
        transactional_id: id.map(Into::into),
        ..produce_request("t", 0, ACKS_ALL, batch)
    }
}

fn write(wire: &mut Wire, version: i16, id: Option<&str>, producer: ProducerIdentity) -> ErrorCode {
    let request = write_request(id, producer);
    only_result(ask::<produce::Api>(wire, version, &request)).error_code
}

fn add(
    wire: &mut Wire,
    version: i16,
    producer: ProducerIdentity,
    partitions: &[i32],
) -> Vec<ErrorCode> {
    let request = add_partitions_to_txn::Request {
        transactional_id: "a".into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![AddPartitionsToTxnTopic {
            name: "t".into(),
            partitions: partitions.to_vec(),
        }],
    };
    let response = ask::<add_partitions_to_txn::Api>(wire, version, &request);
    let results = response.results[0].results.iter();
    results.map(|it| it.error_code).collect()
}

fn last_stable_offset(wire: &mut Wire) -> i64 {
    wire.fetch("t", 0, 0).last_stable_offset.0
}

#[test]
fn a_partition_takes_only_batches_of_a_transaction_that_has_it() {
    let (_setup, _broker, mut wire) = start();
    let producer = init(&mut wire, &init_request("a"));
    assert_eq!(
        write(&mut wire, 12, None, producer),
        ErrorCode::InvalidTxnState
    );
    assert_eq!(
        write(&mut wire, 12, Some("other"), producer),
        ErrorCode::InvalidProducerIdMapping
    );
    assert_eq!(
        add(&mut wire, 3, producer, &[0, 1]),
        [
            ErrorCode::OperationNotAttempted,
            ErrorCode::UnknownTopicOrPartition
        ]
    );
    assert_eq!(
        [10, 11].map(|version| write(&mut wire, version, Some("a"), producer)),
        [ErrorCode::InvalidTxnState, ErrorCode::TransactionAbortable]
    );
    assert_eq!(wire.fetch("t", 0, 0).high_watermark.0, 0);
    assert_eq!(add(&mut wire, 3, producer, &[0]), [ErrorCode::None]);
    assert_eq!(write(&mut wire, 11, Some("a"), producer), ErrorCode::None);
}

#[test]
fn each_of_two_pipelined_batches_gets_the_code_that_its_version_knows() {
    let (_setup, _broker, mut wire) = start();
    let request = write_request(Some("a"), init(&mut wire, &init_request("a")));
    let versions = [10, 11];
    let frames =
        versions.map(|version| kafka_frame::<produce::Api>(version, version.into(), &request));
    wire.send_bytes(&frames.concat()).unwrap();
    let code = |version| only_result(wire.receive_in::<produce::Api>(version).unwrap()).error_code;
    assert_eq!(
        versions.map(code),
        [ErrorCode::InvalidTxnState, ErrorCode::TransactionAbortable]
    );
}

#[test]
fn a_fenced_producer_gets_the_code_that_its_version_knows() {
    let (_setup, _broker, mut wire) = start();
    let fenced = init(&mut wire, &init_request("a"));
    init(&mut wire, &init_request("a"));
    assert_eq!(
        write(&mut wire, 12, Some("a"), fenced),
        ErrorCode::InvalidProducerEpoch
    );
    let end = end_txn::Request {
        transactional_id: "a".into(),
        producer_id: fenced.id,
        producer_epoch: fenced.epoch,
        committed: false,
    };
    let again = init_producer_id::Request {
        producer_id: fenced.id,
        producer_epoch: fenced.epoch,
        ..init_request("a")
    };
    for (version, code) in [
        (1, ErrorCode::InvalidProducerEpoch),
        (2, ErrorCode::ProducerFenced),
    ] {
        assert_eq!(add(&mut wire, version, fenced, &[0]), [code]);
        assert_eq!(
            ask::<end_txn::Api>(&mut wire, version, &end).error_code,
            code
        );
        assert_eq!(
            ask::<init_producer_id::Api>(&mut wire, version + 2, &again).error_code,
            code
        );
    }
}

#[test]
fn transactions_are_listed_by_each_filter_and_described() {
    let (_setup, _broker, mut wire) = start();
    let open = init(&mut wire, &init_request("a"));
    let idle = init(&mut wire, &init_request("ab"));
    assert_eq!(write(&mut wire, 12, Some("a"), open), ErrorCode::None);
    let mut list = |change: &dyn Fn(&mut list_transactions::Request)| {
        let mut request = list_transactions::Request::default();
        change(&mut request);
        let response = ask::<list_transactions::Api>(&mut wire, 2, &request);
        let ids = response
            .transaction_states
            .into_iter()
            .map(|it| it.transactional_id);
        let ids = ids.chain(response.unknown_state_filters);
        format!(
            "{} {}",
            response.error_code,
            ids.collect::<Vec<_>>().join(" ")
        )
    };
    assert_eq!(list(&|_| {}), "NONE a ab");
    assert_eq!(
        list(&|it| it.state_filters = vec!["Ongoing".into(), "Odd".into()]),
        "NONE a Odd"
    );
    assert_eq!(
        list(&|it| it.producer_id_filters = vec![idle.id]),
        "NONE ab"
    );
    assert_eq!(list(&|it| it.duration_filter = 600_000), "NONE ");
    assert_eq!(
        list(&|it| it.transactional_id_pattern = Some("a.".into())),
        "NONE ab"
    );
    assert_eq!(
        list(&|it| it.transactional_id_pattern = Some("(".into())),
        "INVALID_REGULAR_EXPRESSION "
    );

    let request = describe_transactions::Request {
        transactional_ids: vec!["a".into(), "unknown".into()],
    };
    let states = ask::<describe_transactions::Api>(&mut wire, 0, &request).transaction_states;
    assert_eq!(
        (&*states[0].transaction_state, &*states[0].topics[0].topic),
        ("Ongoing", "t")
    );
    assert_eq!(states[1].error_code, ErrorCode::TransactionalIdNotFound);
}

#[test]
fn an_operators_marker_ends_a_transaction_and_does_not_fence_the_coordinator() {
    let (_setup, _broker, mut wire) = start();
    let producer = init(&mut wire, &init_request("a"));
    assert_eq!(write(&mut wire, 12, Some("a"), producer), ErrorCode::None);
    assert_eq!(last_stable_offset(&mut wire), 0);
    let markers = vec![WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![WritableTxnMarkerTopic {
            name: "t".into(),
            partition_indexes: vec![0],
        }],
        coordinator_epoch: 1_000,
        ..Default::default()
    }];
    let response =
        ask::<write_txn_markers::Api>(&mut wire, 2, &write_txn_markers::Request { markers });
    assert_eq!(
        response.markers[0].topics[0].partitions[0].error_code,
        ErrorCode::None
    );
    assert_eq!(last_stable_offset(&mut wire), 2);
    // Returns when the coordinator's own marker is committed.
    init(&mut wire, &init_request("a"));
}

#[test]
fn a_temporary_ids_transaction_is_aborted_when_its_connection_closes() {
    let (_setup, broker, mut wire) = start();
    let mut own = broker.connect();
    let producer = init(
        &mut own,
        &init_producer_id::Request {
            ends_with_connection: true,
            ..init_request("a")
        },
    );
    assert_eq!(write(&mut wire, 12, Some("a"), producer), ErrorCode::None);
    assert_eq!(last_stable_offset(&mut wire), 0);
    drop(own);
    eventually("the transaction is aborted", || {
        last_stable_offset(&mut wire) == 2
    });
}
