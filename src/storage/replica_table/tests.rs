//! Tests of the replica table.

use super::*;
use crate::fs::FaultyFs;
use klamm_model::{LeaderEpoch, Offset, Timestamp, TopicId};

const DATA: &str = "/data";

fn id(partition: i32) -> PartitionId {
    PartitionId {
        topic_id: TopicId(uuid::Uuid::from_u128(7)),
        partition,
    }
}

fn summary(end: i64) -> LogSummary {
    LogSummary {
        start: Offset(1),
        end: Offset(end),
        first_epoch: Some(LeaderEpoch(2)),
        last_epoch: Some(LeaderEpoch(3)),
        size_bytes: 400,
        first_segment_bytes: 50,
        first_segment_time: Timestamp(6),
        dirty_millionths: 7,
    }
}

/// Starts the run with this broker epoch on a directory with three logs, as far as a release without the table does.
fn start(fs: &FaultyFs, broker_epoch: i64) -> DataDir {
    let dir = DataDir::open(Arc::new(fs.clone()), Path::new(DATA)).unwrap();
    for partition in 0..3 {
        crate::fs::create_dir_durably(fs, &dir.log_dir(&id(partition))).unwrap();
    }
    dir.save_registration(broker_epoch, true).unwrap();
    dir
}

fn open(fs: &FaultyFs, broker_epoch: i64) -> ReplicaTable {
    ReplicaTable::open(&start(fs, broker_epoch), broker_epoch, &BTreeSet::new()).unwrap()
}

/// A first run that has summarized the logs 0 and 1.
fn with_summaries(fs: &FaultyFs) -> ReplicaTable {
    let table = open(fs, 1);
    table.summarize(id(0), summary(10)).unwrap();
    table.summarize(id(1), summary(11)).unwrap();
    table
}

#[test]
fn summaries_survive_crashes_until_they_are_revoked() {
    let fs = FaultyFs::new(1);
    assert_eq!(
        with_summaries(&fs).revoke(id(1)).unwrap(),
        Some(summary(11))
    );
    let fs = fs.crash();
    drop(open(&fs, 2));
    let table = open(&fs.crash(), 3);
    let expected = [
        StoredLog::Summarized(summary(10)),
        StoredLog::Unknown,
        StoredLog::Unknown,
        StoredLog::Nothing,
    ];
    assert_eq!([0, 1, 2, 3].map(|n| table.get(id(n))), expected);
}

#[test]
fn no_summary_is_used_after_a_run_of_an_earlier_release() {
    let fs = FaultyFs::new(1);
    drop(with_summaries(&fs));
    drop(start(&fs, 2));
    assert_eq!(open(&fs, 3).get(id(0)), StoredLog::Unknown);
}

#[test]
fn a_lost_log_has_no_summary() {
    let fs = FaultyFs::new(1);
    drop(with_summaries(&fs));
    let table = ReplicaTable::open(&start(&fs, 2), 2, &[id(0)].into()).unwrap();
    assert_eq!(
        [0, 1].map(|n| table.get(id(n))),
        [StoredLog::Unknown, StoredLog::Summarized(summary(11))]
    );
}

#[test]
fn a_flipped_bit_never_brings_a_revoked_summary_back() {
    let path = Path::new(DATA).join(TABLE_FILE);
    for position in 0..format::header(1).len() + 3 * format::RECORD_BYTES {
        let fs = FaultyFs::new(1);
        with_summaries(&fs).revoke(id(1)).unwrap();
        fs.flip_bit(&path, position as u64, 0);
        assert_eq!(open(&fs, 2).get(id(1)), StoredLog::Unknown, "at {position}");
    }
}

#[test]
fn a_summary_can_be_revoked_on_a_full_disk_and_the_others_return_when_there_is_room() {
    for has_room_again in [false, true] {
        let fs = FaultyFs::new(1);
        let table = with_summaries(&fs);
        fs.limit_capacity(Some(0));
        table.revoke(id(1)).unwrap();
        fs.limit_capacity(None);
        if has_room_again {
            table.summarize(id(2), summary(12)).unwrap();
        }
        let table = open(&fs.crash(), 2);
        assert_eq!(table.get(id(1)), StoredLog::Unknown);
        assert_eq!(table.get(id(0)) != StoredLog::Unknown, has_room_again);
    }
}

#[test]
fn a_revocation_that_succeeds_holds_after_an_error_at_any_step() {
    for (seed, step) in (0..8).flat_map(|seed| (0..4).map(move |step| (seed, step))) {
        let fs = FaultyFs::new(seed);
        let table = with_summaries(&fs);
        fs.fail_at(fs.operations() + step);
        // After a failed sync the process ends instead.
        if table.revoke(id(1)).is_ok() {
            assert_eq!(
                open(&fs.crash(), 2).get(id(1)),
                StoredLog::Unknown,
                "{seed}, {step}"
            );
        }
    }
}

#[test]
fn the_file_stays_small_however_often_logs_are_opened() {
    let fs = FaultyFs::new(1);
    let table = with_summaries(&fs);
    for end in 0..2_000 {
        table.revoke(id(2)).unwrap();
        table.summarize(id(2), summary(end)).unwrap();
    }
    let file = fs.open(&Path::new(DATA).join(TABLE_FILE)).unwrap();
    assert!(file.len().unwrap() < 2 * SLACK_BYTES);
    assert_eq!(
        open(&fs.crash(), 2).get(id(2)),
        StoredLog::Summarized(summary(1_999))
    );
}

#[test]
fn the_table_of_a_release_without_seals_is_used() {
    let fs = FaultyFs::new(1);
    drop(start(&fs, 1));
    let mut content = format::unsealed_header(1);
    format::encode(&mut content, id(0), Some(&summary(10)));
    replace_file(&fs, &Path::new(DATA).join(TABLE_FILE), &content).unwrap();
    assert_eq!(open(&fs, 2).get(id(0)), StoredLog::Summarized(summary(10)));
}
