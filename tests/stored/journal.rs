//! The last records before a SIGKILL. From 0.3.0 on, only the journal has synced them.

use std::fs::File;
use std::path::Path;

use klamm_harness::batches::batch;
use klamm_harness::log_files::logs_of_partition;
use klamm_harness::requests::ACKS_ALL;

use crate::fixture::Release;
use crate::server::Server;

pub const SINCE: Release = Release(0, 3, 0);

const TOPIC: &str = "tail";
/// No other topic has this partition, so its number identifies the log's directory.
const PARTITION: i32 = 3;
const RECORDS: i64 = 10;

fn value(offset: i64) -> Vec<u8> {
    format!("last words {offset}").into_bytes()
}

/// With these, all appends go to the journal, and stay there.
pub fn settings(release: Release) -> &'static [(&'static str, &'static str)] {
    match release >= SINCE {
        true => &[
            ("KLAMM__LOG__JOURNAL_MIN_LOGS", "1"),
            ("KLAMM__LOG__CHECKPOINT_INTERVAL_MS", "3600000"),
        ],
        false => &[],
    }
}

pub fn write(server: &Server) {
    server.create_topic(TOPIC, PARTITION + 1, &[]);
    server.raw().bounds(TOPIC, PARTITION);
    let mut wire = server.wire();
    for offset in 0..RECORDS {
        let result = wire.produce(TOPIC, PARTITION, ACKS_ALL, batch(&[value(offset)]));
        assert!(result.error_code.is_ok(), "{result:?}");
    }
}

/// Cuts the log as a power loss may. It has synced only its first batch itself.
pub fn lose_unsynced_records(data: &Path) {
    let [log] = &logs_of_partition(data, PARTITION)[..] else {
        panic!("not exactly one log has the partition {PARTITION}");
    };
    let segment = log.join("00000000000000000000.log");
    let segment = File::options().write(true).open(segment).unwrap();
    segment.set_len(batch(&[value(0)]).len() as u64).unwrap();
}

pub fn check(server: &Server) {
    let expected = Vec::from_iter((0..RECORDS).map(|offset| (offset, value(offset))));
    let read = server.raw().read_stable(TOPIC, PARTITION);
    assert_eq!(read.committed, expected);
}
