//! Opening a log after a crash: the torn tail, the checkpoint and the indexes.

use std::io::IoSlice;

use super::*;
use crate::fs::{read_all, replace_unsynced};
use crate::log::index::{Entry, OffsetEntry, TimeEntry};
use crate::log::segment::segment_path;

#[test]
fn the_recovery_point_stays_below_a_segment_whose_indexes_are_not_on_disk() {
    for seed in 0..40 {
        let fs = FaultyFs::new(seed);
        let mut log = open(&fs, config()).unwrap();
        fill(&mut log, 8);
        sync(&mut log);
        let job = log.begin_sync();
        log.roll(NOW).unwrap();
        if let Some(job) = job {
            job.run().unwrap();
            log.complete_sync(job.covers());
        }
        let checkpoint = log.checkpoint();
        checkpoint.run().unwrap();
        let latest = log.max_timestamp(log.end_offset()).unwrap();
        let log = open(&fs.crash(), config()).unwrap();
        assert_eq!(
            log.max_timestamp(log.end_offset()).unwrap(),
            latest,
            "seed {seed}"
        );
    }
}

#[test]
fn a_torn_tail_past_the_synced_point_is_cut() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let all = fill(&mut log, 20);
    sync(&mut log);
    log.checkpoint().run().unwrap();
    let size = log.active.size;
    let end = log.end_offset();
    append(&mut log, &[batch(3, 100), batch(3, 100)]);
    let file = fs.open(&log.active.path).unwrap();
    let rubbish = [0x55; 600];
    file.write_vectored_at(&[IoSlice::new(&rubbish)], size + 80)
        .unwrap();
    let log = open(&fs, config()).unwrap();
    assert_eq!(log.end_offset(), end);
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    assert_eq!(file.len().unwrap(), size);
}

#[test]
fn a_damaged_checkpoint_deletes_nothing_and_cuts_nothing() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let all = fill(&mut log, 40);
    sync(&mut log);
    let checkpoint = log.checkpoint();
    checkpoint.run().unwrap();
    fs.flip_bit(&checkpoint.path(), 30, 1);
    // All segments are whole: nothing is lost.
    let log = open(&fs, config()).unwrap();
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    // A bad byte could be a torn tail or a rotten one: nobody knows, so it is refused.
    fs.flip_bit(&checkpoint.path(), 30, 1);
    fs.flip_bit(&log.active.path, log.active.size - 3, 1);
    let error = open(&fs, config()).unwrap_err();
    assert!(
        error.to_string().contains("checkpoint is damaged"),
        "{error}"
    );
    assert_eq!(
        fs.open(&log.active.path).unwrap().len().unwrap(),
        log.active.size
    );
}

#[test]
fn missing_and_wrong_indexes_are_rebuilt() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let all = fill(&mut log, 100);
    log.close().unwrap();
    let dir = Path::new(DIR);
    for suffix in [OffsetEntry::SUFFIX, TimeEntry::SUFFIX] {
        for damage in 0..4 {
            for base in log.sealed.iter().map(|s| s.base).chain([log.active.base]) {
                let path = segment_path(dir, base, suffix);
                let good = read_all(&fs, &path).unwrap_or_default();
                match damage {
                    0 => drop(fs.remove(&path)),
                    1 => (0..good.len() as u64).for_each(|at| fs.flip_bit(&path, at, 3)),
                    2 => replace_unsynced(&fs, &path, &good[..good.len() / 2]).unwrap(),
                    _ => replace_unsynced(&fs, &path, &[0xff; 240]).unwrap(),
                }
            }
            let log = open(&fs, config()).unwrap();
            assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
            for offset in (0..log.end_offset().0).rev().step_by(7) {
                let plan = log.plan_read(Offset(offset), log.end_offset(), 1, FirstBatch::Always);
                let bytes = plan.unwrap().read().unwrap();
                let header = BatchHeader::decode(&bytes).unwrap();
                let held = header.base_offset.0..header.next_offset().0;
                assert!(held.contains(&offset), "{offset} isn't in {held:?}");
            }
            let latest = log.max_timestamp(log.end_offset()).unwrap().unwrap();
            assert_eq!(latest.timestamp, Timestamp(NOW.0 + 4));
        }
    }
}

#[test]
fn a_torn_index_entry_does_not_make_zeros_within_a_batch_pass_for_a_header() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    // From its 50th byte on, the first one looks like a header with offset 0.
    let first = batch_at(NOW, 4, 1, stamp(0, 0), Codec::None);
    append(&mut log, &[first, batch(1, 1_500)]);
    log.close().unwrap();
    let all = read_all_from(&open(&fs, config()).unwrap(), Offset(0)).unwrap();
    let index = segment_path(Path::new(DIR), Offset(0), OffsetEntry::SUFFIX);
    for position in 0..=u8::MAX {
        replace_unsynced(&fs, &index, &[0, 0, 0, 0, 0, 0, 0, position]).unwrap();
        let log = open(&fs, config()).unwrap();
        assert_eq!(log.end_offset(), Offset(5), "position {position}");
        assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    }
}

#[test]
fn an_index_entry_that_has_lost_its_position_does_not_make_the_log_corrupt() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let all = fill(&mut log, 100);
    log.close().unwrap();
    let index = segment_path(Path::new(DIR), Offset(0), OffsetEntry::SUFFIX);
    let mut entries = read_all(&fs, &index).unwrap();
    entries[4..8].fill(0);
    replace_unsynced(&fs, &index, &entries).unwrap();
    let indexed = Offset(OffsetEntry::decode(&entries[..8]).relative_offset.into());
    let log = open(&fs, config()).unwrap();
    assert!(all.ends_with(&read_all_from(&log, indexed).unwrap()));
}

#[test]
fn records_scanned_by_one_recovery_count_as_synced_in_the_next() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 40);
    drop(log);
    let log = open(&fs, config()).unwrap();
    let place = (log.active.path.to_path_buf(), log.active.size - 3);
    let end = log.end_offset();
    drop(log);
    fs.flip_bit(&place.0, place.1, 0);
    let log = open(&fs, config()).unwrap();
    assert_eq!(log.end_offset(), end, "synced records were cut");
    assert_eq!(corrupt_at(read_all_from(&log, Offset(0))).0, place.0);
}
