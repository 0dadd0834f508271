//! Requests about transactions, in the versions in which the client adds the partitions.

use klamm::protocol as api;

use super::super::world::{ENDED, MISSING, OPEN, OTHER_ID, init_request};
use super::*;

/// The group that gets offsets in a transaction.
const GROUP: &str = "p-pending";

pub fn init_producer_id(asker: &mut Asker, _: &World) {
    use api::init_producer_id::*;
    asker.ask::<Api>("", init_request(None));
    asker.ask::<Api>("with an id", init_request(Some("p-initialised")));
}

pub fn add_partitions_to_txn(asker: &mut Asker, world: &World) {
    use api::add_partitions_to_txn::*;
    asker.ask::<Api>("", world.add_request(OPEN, &[ORDERS]));
    asker.ask::<Api>("with three", world.add_request(OPEN, &TOPICS));
    asker.ask::<Api>("internal", world.add_request(OPEN, &["__consumer_offsets"]));
}

pub fn add_offsets_to_txn(asker: &mut Asker, world: &World) {
    use api::add_offsets_to_txn::*;
    let producer = world.producers[OPEN];
    asker.ask::<Api>(
        "",
        with!(Request, transactional_id: OPEN.into(), producer_id: producer.id,
        producer_epoch: producer.epoch, group_id: GROUP.into()),
    );
}

pub fn end_txn(asker: &mut Asker, world: &World) {
    use api::end_txn::*;
    let producer = world.producers[ENDED];
    asker.ask_in::<Api>(
        4,
        "",
        with!(Request, transactional_id: ENDED.into(), producer_id: producer.id,
        producer_epoch: producer.epoch),
    );
}

pub fn write_txn_markers(asker: &mut Asker, _: &World) {
    use api::write_txn_markers::*;
    let topics = each(
        &[MISSING],
        |name| with!(WritableTxnMarkerTopic, name: name, partition_indexes: vec![0]),
    );
    asker.ask::<Api>(
        "",
        with!(Request, markers: vec![with!(WritableTxnMarker, topics: topics)]),
    );
}

pub fn txn_offset_commit(asker: &mut Asker, world: &World) {
    use api::txn_offset_commit::*;
    let producer = world.producers[OPEN];
    let partitions = || vec![Default::default()];
    let topics = each(
        &TOPICS,
        |name| with!(TxnOffsetCommitRequestTopic, name: name, partitions: partitions()),
    );
    asker.ask_in::<Api>(
        4,
        "",
        with!(Request, transactional_id: OPEN.into(), producer_id: producer.id,
        producer_epoch: producer.epoch, group_id: GROUP.into(), topics: topics),
    );
}

pub fn describe_transactions(asker: &mut Asker, _: &World) {
    use api::describe_transactions::*;
    asker.ask::<Api>(
        "",
        with!(Request, transactional_ids: each(&[OPEN, OTHER_ID, MISSING], |id| id)),
    );
}

pub fn list_transactions(asker: &mut Asker, _: &World) {
    asker.list::<api::list_transactions::Api>(Default::default());
}
