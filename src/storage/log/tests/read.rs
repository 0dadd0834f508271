//! Reading: the bytes that were appended, in whole batches and within limits.

use std::assert_matches;

use bytes::Bytes;

use super::*;

#[test]
fn appended_batches_are_read_byte_for_byte_also_after_reopening() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let all = fill(&mut log, 100);
    assert!(segments(&fs).len() > 3, "{:?}", segments(&fs));
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    log.close().unwrap();
    let log = open(&fs, config()).unwrap();
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    assert_eq!(log.synced_offset(), log.end_offset());
    assert_eq!(log.size_bytes(), all.len() as u64);
}

#[test]
fn appended_batches_are_read_byte_for_byte_on_a_real_file_system() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().join("t-0");
    let open = || open_real(&dir);
    let mut log = open();
    let mut all = fill(&mut log, 60);
    sync(&mut log);
    assert_eq!(log.synced_offset(), log.end_offset());
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    log.close().unwrap();
    let mut log = open();
    all.extend(fill(&mut log, 60));
    // Not closed: as after a kill.
    drop(log);
    let log = open();
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
}

#[test]
fn a_read_holds_whole_batches_within_its_limits() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, LogConfig::default()).unwrap();
    let batches: Vec<Batch> = (0..10).map(|_| batch(10, 100)).collect();
    append(&mut log, &batches);
    let size = batches[0].bytes().len();
    let read = |from, upper, max_bytes, first| {
        let plan = log.plan_read(Offset(from), Offset(upper), max_bytes, first);
        let bytes = plan.unwrap().read().unwrap();
        assert_eq!(bytes.len() % size, 0);
        (
            bytes.len() / size,
            Batch::parse(bytes.slice(..size.min(bytes.len()))).ok(),
        )
    };
    // From the batch that holds the offset, up to the limit of bytes.
    let (batches, first) = read(25, 100, 3 * size, FirstBatch::Always);
    assert_eq!(batches, 3);
    assert_eq!(first.unwrap().header().base_offset, Offset(20));
    // Below the upper offset only, also where that lies within a batch.
    assert_eq!(read(0, 40, usize::MAX >> 1, FirstBatch::Always).0, 4);
    assert_eq!(read(0, 39, usize::MAX >> 1, FirstBatch::Always).0, 3);
    // A batch that is larger than the limit comes only if the first must.
    assert_eq!(read(0, 100, 10, FirstBatch::Always).0, 1);
    assert_eq!(read(0, 100, 10, FirstBatch::IfFits).0, 0);
    assert_eq!(read(100, 100, 10, FirstBatch::Always).0, 0);
    let beyond = log.plan_read(Offset(101), Offset(200), 10, FirstBatch::Always);
    assert_matches!(beyond, Err(LogError::OffsetOutOfRange { .. }));
}

#[test]
fn log_append_time_is_stamped_and_the_checksum_updated() {
    let fs = FaultyFs::new(1);
    let config = LogConfig {
        timestamp_type: TimestampType::LogAppendTime,
        ..config()
    };
    let mut log = open(&fs, config).unwrap();
    let late = Timestamp(NOW.0 + 5_000);
    let appended = log.append(&[batch(3, 10)], LeaderEpoch(7), late).unwrap();
    assert_eq!(appended[0].as_ref().unwrap().log_append_time, late);
    let bytes = read_all_from(&log, Offset(0)).unwrap();
    let stored = Batch::parse(bytes.into()).unwrap();
    assert_eq!(stored.header().max_timestamp, late);
    assert_eq!(stored.header().leader_epoch, LeaderEpoch(7));
    let records = stored.records(1 << 20).unwrap();
    assert!(records.iter().all(|r| r.unwrap().timestamp == late));
}

#[test]
fn reads_that_were_planned_go_on_while_their_segment_is_removed() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().join("t-0");
    let mut log = open_real(&dir);
    let all = fill(&mut log, 50);
    log.set_high_watermark(log.end_offset());
    let plan = log.plan_read(Offset(0), log.end_offset(), 1_000, FirstBatch::Always);
    let plan = plan.unwrap();
    log.delete_records_before(log.end_offset())
        .unwrap()
        .run()
        .unwrap();
    let bytes: Bytes = plan.read().unwrap();
    assert_eq!(bytes[..], all[..bytes.len()]);
    assert!(!bytes.is_empty());
}

#[test]
fn equal_reads_share_their_batches_until_the_log_is_truncated() {
    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    let plan = |log: &Log, upper| {
        log.plan_read(Offset(0), Offset(upper), 10_000, FirstBatch::Always)
            .unwrap()
    };
    append(&mut log, &[batch(1, 10), batch(1, 10)]);
    let first = plan(&log, 2).read().unwrap();
    let is_shared = |log: &Log, upper, with: &Bytes| {
        let read = plan(log, upper).read_cached().unwrap();
        read.is_some_and(|it| it.as_ptr() == with.as_ptr())
    };
    assert!(is_shared(&log, 2, &first));
    assert!(!is_shared(&log, 1, &first));

    let before = plan(&log, 2).read().unwrap();
    log.truncate_to(Offset(1)).unwrap();
    append(&mut log, &[batch(1, 20)]);
    assert!(!is_shared(&log, 2, &before));
}
