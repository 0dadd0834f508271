//! Deleted records, retention and rolling.

use std::assert_matches;

use super::*;
use crate::fs::{Damage, Random};

#[test]
fn deleted_records_are_gone_for_good_and_their_segments_too() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 100);
    sync(&mut log);
    let count = segments(&fs).len();
    let middle = Offset(log.end_offset().0 / 2);
    assert!(
        log.delete_records_before(middle).is_err(),
        "above the high watermark"
    );
    log.set_high_watermark(log.end_offset());
    let removed = log.delete_records_before(middle).unwrap();
    assert_eq!(log.start_offset(), middle);
    let below = log.plan_read(Offset(0), middle, 10, FirstBatch::Always);
    assert_matches!(below, Err(LogError::OffsetOutOfRange { .. }));
    removed.run().unwrap();
    assert!(segments(&fs).len() < count);
    let mut log = open(&fs.crash(), config()).unwrap();
    assert_eq!(log.start_offset(), middle);
    read_all_from(&log, middle).unwrap();
    // All of it.
    let end = log.end_offset();
    log.set_high_watermark(end);
    log.delete_records_before(end).unwrap().run().unwrap();
    assert_eq!((log.start_offset(), log.end_offset()), (end, end));
    assert_eq!(append(&mut log, &[batch(1, 1)]), [end]);
}

#[test]
fn retention_removes_the_oldest_segments_below_the_high_watermark() {
    let fs = FaultyFs::new(1);
    let keep_bytes = LogConfig {
        retention_bytes: Some(40 << 10),
        retention_ms: None,
        ..config()
    };
    let mut log = open(&fs, keep_bytes.clone()).unwrap();
    fill(&mut log, 100);
    assert!(
        log.apply_retention(NOW).unwrap().is_empty(),
        "nothing is committed"
    );
    log.set_high_watermark(log.end_offset());
    log.apply_retention(NOW).unwrap().run().unwrap();
    let size = log.size_bytes();
    assert!((40 << 10..56 << 10).contains(&size), "{size}");

    log.set_config(LogConfig {
        retention_bytes: None,
        retention_ms: Some(60_000),
        ..keep_bytes
    });
    let soon = Timestamp(NOW.0 + 30_000);
    assert!(log.apply_retention(soon).unwrap().is_empty());
    let later = Timestamp(NOW.0 + 120_000);
    log.apply_retention(later).unwrap().run().unwrap();
    assert_eq!(log.start_offset(), log.end_offset());
    assert_eq!(log.size_bytes(), 0);
    assert_eq!(segments(&fs).len(), 1);
}

#[test]
fn segments_roll_by_time() {
    let fs = FaultyFs::new(1);
    let config = LogConfig {
        segment_ms: 1_000,
        ..config()
    };
    let mut log = open(&fs, config).unwrap();
    for ms in [0, 900, 1_001, 1_500, 2_002] {
        let at = Timestamp(NOW.0 + ms);
        append(
            &mut log,
            &[batch_at(at, 1, 10, ProducerStamp::NONE, Codec::None)],
        );
    }
    assert_eq!(segments(&fs).len(), 3);
}

#[test]
fn a_log_whose_unsynced_records_were_deleted_and_then_lost_begins_at_its_start() {
    for seed in 0..40 {
        let fs = FaultyFs::new(seed);
        let mut log = open(&fs, config()).unwrap();
        fill(&mut log, 30);
        sync(&mut log);
        fill(&mut log, 30);
        let end = log.end_offset();
        // As with acknowledgements from memory.
        log.set_high_watermark(end);
        let mut start = end;
        if seed % 2 == 0 {
            start = Offset(end.0 - 3);
        }
        log.delete_records_before(start).unwrap().run().unwrap();
        let mut log = open(&fs.crash(), config()).unwrap();
        assert_eq!(log.start_offset(), start, "seed {seed}");
        assert!(log.end_offset() >= start, "seed {seed}");
        append(&mut log, &[batch(1, 10)]);
        read_all_from(&log, start).unwrap();
    }
}

#[test]
fn deleted_records_stay_deleted_whatever_happens_to_the_checkpoint() {
    // Within the first segment, within a later one, and at the end.
    for start in [7, 70, 120].map(Offset) {
        for damage in Damage::ALL {
            let fs = FaultyFs::new(1);
            let mut log = open(&fs, config()).unwrap();
            fill(&mut log, 40);
            sync(&mut log);
            log.set_high_watermark(log.end_offset());
            log.delete_records_before(Offset(3)).unwrap().run().unwrap();
            let earlier = fs.restart();
            log.delete_records_before(start).unwrap().run().unwrap();
            let rest = read_all_from(&log, start).unwrap();
            let fs = fs.crash();
            damage.apply(&fs, &log.checkpoint().path(), &earlier, &mut Random::new(1));
            let mut log = open(&fs, config()).unwrap();
            assert_eq!(log.start_offset(), start, "{damage:?}");
            assert_eq!(read_all_from(&log, start).unwrap(), rest);
            assert!(repair::repair(&fs, &[]).unwrap());

            // Only a reset moves the start back.
            reset::begin_reset(&mut log, Offset(0)).unwrap();
            assert_eq!(
                open(&fs.crash(), config()).unwrap().start_offset(),
                Offset(0)
            );
        }
    }
}

#[test]
fn a_deleted_segment_is_closed_although_it_was_the_last_one_read() {
    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    fill(&mut log, 20);
    let file = Arc::downgrade(&log.segment_file(Offset(0)).unwrap());
    log.set_high_watermark(log.end_offset());
    log.delete_records_before(log.end_offset())
        .unwrap()
        .run()
        .unwrap();
    assert!(file.upgrade().is_none());
}

#[test]
fn the_size_of_a_backlog_is_exact_between_index_entries() {
    let mut log = open(&FaultyFs::new(1), config()).unwrap();
    let batches = vec![batch(2, 100); 200];
    append(&mut log, &batches);
    for offset in 0..=400 {
        let expected = (200 - offset / 2) * batches[0].bytes().len() as u64;
        assert_eq!(log.bytes_from(Offset(offset as i64)), expected, "{offset}");
    }
}
