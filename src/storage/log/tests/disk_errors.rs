//! Writes and syncs that fail: because of the disk, or without space or file descriptors.

use std::assert_matches;

use super::*;
use crate::fs::is_failed_sync;
use crate::log::index::{Entry, OffsetEntry};
use crate::log::segment::segment_path;

const SEEDS: u64 = 200;

#[test]
fn records_lost_by_a_failed_sync_are_cut_at_the_next_start() {
    for seed in 0..SEEDS {
        let fs = FaultyFs::new(seed);
        let mut log = open(&fs, config()).unwrap();
        let batches = |count| vec![batch(2, 700); count as usize];
        append(&mut log, &batches(1 + seed % 7));
        sync(&mut log);
        let kept = log.end_offset();
        // Up to two segments more.
        append(&mut log, &batches(1 + seed % 20));
        fs.fail_syncs();
        let error = log.begin_sync().unwrap().run().unwrap_err();
        assert!(is_failed_sync(&error), "seed {seed}: {error}");
        drop(log);

        // The process has ended, and the machine runs on.
        let fs = fs.restart();
        let mut log = open(&fs, config()).unwrap();
        assert_eq!(log.end_offset(), kept, "seed {seed}");
        append(&mut log, &batches(1 + seed % 11));
        sync(&mut log);
        let (end, all) = (log.end_offset(), read_all_from(&log, Offset(0)).unwrap());
        let log = open(&fs.crash(), config()).unwrap();
        assert_eq!(log.end_offset(), end, "seed {seed}");
        let read = read_all_from(&log, Offset(0)).unwrap();
        assert!(read == all, "seed {seed}: other records");
    }
}

#[test]
fn a_sync_that_cannot_begin_does_not_count_as_failed_and_can_be_repeated() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &[batch(1, 10)]);
    let refused = |log: &Log| {
        let error = log.begin_sync().unwrap().run().unwrap_err();
        assert!(!is_failed_sync(&error), "{error}");
    };
    fs.fail_opens(true);
    refused(&log);
    fs.fail_opens(false);
    fs.limit_capacity(Some(fs.used_bytes()));
    refused(&log);
    assert_eq!(log.synced_offset(), Offset(0));
    fs.limit_capacity(None);
    sync(&mut log);
    assert_eq!(log.synced_offset(), Offset(1));
    let log = open(&fs.crash(), config()).unwrap();
    assert_eq!(log.end_offset(), Offset(1));
}

#[test]
fn a_log_that_can_not_be_opened_for_want_of_a_descriptor_is_opened_later() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &[batch(1, 10)]);
    drop(log);
    let fs = fs.restart();
    fs.fail_opens(true);
    assert!(!open(&fs, config()).unwrap_err().is_fatal());
    fs.fail_opens(false);
    assert_eq!(open(&fs, config()).unwrap().end_offset(), Offset(1));
}

/// A client has several batches on their way: the disk may take the second one when it has refused the first.
#[test]
fn the_second_batch_of_a_producer_is_refused_until_its_first_is_appended() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let [first, second] =
        [0, 1].map(|sequence| batch_at(NOW, 1, 10, stamp(7, sequence), Codec::None));
    fs.limit_capacity(Some(fs.used_bytes()));
    let refused = log.append(std::slice::from_ref(&first), EPOCH, NOW);
    assert_matches!(refused, Err(LogError::Storage { .. }));
    fs.limit_capacity(None);
    let too_soon = log
        .append(std::slice::from_ref(&second), EPOCH, NOW)
        .unwrap();
    let expected = AppendError::OutOfOrderSequence {
        producer_id: 7,
        expected: 0,
        got: 1,
    };
    assert_eq!(too_soon, [Err(expected)]);
    assert_eq!(append(&mut log, &[first, second]), [Offset(0), Offset(1)]);
}

/// Retention and look-ups by time go by the last entry of the index.
#[test]
fn the_latest_record_of_a_segment_is_known_however_long_its_index_could_not_be_written() {
    let fs = FaultyFs::new(1);
    let config = LogConfig {
        segment_bytes: 1 << 20,
        index_interval_bytes: 0,
        ..config()
    };
    let mut log = open(&fs, config.clone()).unwrap();
    fs.fail_opens(true);
    let at = |n| Timestamp(NOW.0 + n);
    let small = |n| batch_at(at(n), 1, 10, ProducerStamp::NONE, Codec::None);
    (0..6_000).for_each(|n| drop(append(&mut log, &[small(n)])));
    fs.fail_opens(false);
    append(&mut log, &[batch(1, 900_000)]);
    assert_eq!(log.sealed.len(), 1);
    log.close().unwrap();
    drop(log);
    let log = open(&fs.restart(), config).unwrap();
    let latest = log.find_timestamp(at(5_999), log.end_offset()).unwrap();
    assert_eq!(latest.unwrap().offset, Offset(5_999));
}

#[test]
fn indexes_that_a_full_disk_had_no_room_for_are_made_when_it_has() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &vec![batch(1, 700); 50]);
    log.close().unwrap();
    drop(log);
    let fs = fs.restart();
    let index = segment_path(&location().dir, Offset(0), OffsetEntry::SUFFIX);
    fs.remove(&index).unwrap();
    let log = open(&fs, config()).unwrap();
    fs.limit_capacity(Some(fs.used_bytes()));
    let start = || log.sealed[0].start_for(&log.fs, &log.dir, Offset(9));
    assert_eq!(start().position, 0, "it walks from the segment's start");
    fs.limit_capacity(None);
    assert!((0..200).any(|_| start().position > 0));
}
