//! A tiered topic whose records are only in the bucket, and the backup of the cluster.

use klamm::model::Offset;
use klamm::protocol::list_offsets::EARLIEST_LOCAL_TIMESTAMP;
use klamm_harness::eventually;

use crate::Subject;
use crate::fixture::Release;
use crate::records::{BATCH_RECORDS, check_events, write_events};
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 4, 0),
    write,
    check,
    resume,
};

/// The bucket in a fixture's directory.
pub const DIRECTORY: &str = "bucket";
pub const BACKUP_KEY: &str = "a key that only the fixtures of tests use, and no cluster";

const TOPIC: &str = "tiered";
const RECORDS: i64 = 200;

fn local_start(server: &Server) -> Offset {
    let found = server.wire().offset_at(TOPIC, EARLIEST_LOCAL_TIMESTAMP);
    found.offset
}

/// Waits until the backup has everything so far.
pub fn back_up(server: &Server) {
    server.run("backup now");
}

/// Restores the backup to a node that is new.
pub fn restore(server: &Server) {
    server.run("cluster restore");
}

fn write(server: &Server) {
    let tiered = [
        ("remote.storage.enable", "true"),
        ("local.retention.ms", "1000"),
    ];
    server.create_topic(TOPIC, 1, &tiered);
    for offsets in [0..RECORDS / 2, RECORDS / 2..RECORDS] {
        write_events(server, TOPIC, offsets);
        back_up(server);
    }
    eventually("the node has deleted its own copy", || {
        local_start(server) == Offset(RECORDS)
    });
}

fn check(server: &Server) {
    check_events(server, TOPIC, 0..RECORDS);
    assert_eq!(local_start(server), Offset(RECORDS));
}

fn resume(server: &Server) {
    let end = RECORDS + BATCH_RECORDS;
    write_events(server, TOPIC, RECORDS..end);
    back_up(server);
    server.run(&format!("topic restore {TOPIC} --as copy"));
    check_events(server, "copy", 0..end);
}
