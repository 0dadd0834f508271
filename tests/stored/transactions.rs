//! Transactions of both protocols that are committed, aborted and open, each with a group's offset.

use std::time::Duration;

use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{ErrorCode, Offset, TransactionVersion};
use klamm::protocol::end_txn;
use klamm_harness::batches;
use klamm_harness::raw_cluster::Role;
use klamm_harness::raw_producer::{PROTOCOLS, RawProducer};

use crate::Subject;
use crate::fixture::Release;
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 2, 0),
    write,
    check,
    resume,
};

const TOPIC: &str = "payments";
const GROUP: &str = "billing";
/// The longest that a node allows.
const TIMEOUT: Duration = Duration::from_secs(900);
const COMMITTED: [&str; 2] = ["V1 Commit", "V2 Commit"];
const COMMITTED_OFFSET: i64 = 2;
/// The id of each open transaction, which is also its record, with its protocol and the offset that it sends.
const OPEN: [(&str, TransactionVersion, i64); 3] = [
    ("open-1", TransactionVersion::V1, 4),
    ("open-2", TransactionVersion::V2, 5),
    ("abandoned", TransactionVersion::V2, 6),
];

fn write(server: &Server) {
    server.create_topic(TOPIC, 1, &[]);
    for protocol in PROTOCOLS {
        let mut producer = RawProducer::init(&server.raw(), "shop", protocol, TIMEOUT);
        for (outcome, offset) in [(Commit, COMMITTED_OFFSET), (Abort, 3)] {
            producer.write(&[TOPIC], &format!("{protocol:?} {outcome:?}"));
            producer.send_offset(GROUP, TOPIC, offset);
            producer.end(outcome);
        }
    }
    server.raw().await_stable(TOPIC, 0);
    assert_eq!(stable_offset(server), Offset(COMMITTED_OFFSET));
}

/// It comes after the backup, which would end before an open transaction.
pub fn leave_open(server: &Server) {
    for (id, protocol, offset) in OPEN {
        let mut producer = RawProducer::init(&server.raw(), id, protocol, TIMEOUT);
        producer.write(&[TOPIC], id);
        producer.send_offset(GROUP, TOPIC, offset);
    }
}

/// Waits for the transactions that have an offset of the group.
fn stable_offset(server: &Server) -> Offset {
    let offsets = server.with_client(async |client| client.admin().group_offsets(GROUP).await);
    offsets.unwrap()[&(TOPIC.into(), 0)]
}

fn check(server: &Server) {
    assert_eq!(server.connect().await_texts(TOPIC, 2), COMMITTED);
    let offsets = server.with_client(async |client| {
        let admin = client.admin();
        admin.group_offsets_so_far(GROUP).await.unwrap()
    });
    assert_eq!(offsets[&(TOPIC.into(), 0)], Offset(COMMITTED_OFFSET));
}

/// Commits as the producer whose record the id is.
fn commit(server: &Server, id: &str, protocol: TransactionVersion) {
    let stored = batches::split(&server.wire().fetch(TOPIC, 0, 0).records.0);
    let mut stored = stored.iter();
    let own = stored.find(|batch| batches::records(batch.bytes())[0].1 == id.as_bytes());
    let header = own.expect("the open transaction has a record").header();
    let request = end_txn::Request {
        transactional_id: id.into(),
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        committed: true,
    };
    let version = match protocol {
        TransactionVersion::V1 => 4,
        TransactionVersion::V2 => 5,
    };
    let (raw, role) = (server.raw(), Role::TransactionCoordinator(id));
    let answer = raw.call::<end_txn::Api>(role, version, &request, |answer| answer.error_code);
    assert_eq!(answer.error_code, ErrorCode::None, "{id}");
}

fn resume(server: &Server) {
    let [first, second, (abandoned, protocol, _)] = OPEN;
    for (id, protocol, _) in [first, second] {
        commit(server, id, protocol);
    }
    let mut successor = RawProducer::init(&server.raw(), abandoned, protocol, TIMEOUT);
    successor.write(&[TOPIC], "new");
    successor.end(Commit);
    let expected = [&COMMITTED[..], &[first.0, second.0, "new"]].concat();
    assert_eq!(server.raw().read_stable(TOPIC, 0).values(), expected);
    assert_eq!(stable_offset(server), Offset(second.2));
}
