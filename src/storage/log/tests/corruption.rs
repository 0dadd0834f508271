//! Damage to synced records is reported with its place, and nothing is cut.

use std::assert_matches;
use std::ops::ControlFlow;

use super::*;
use crate::fs::{read_all, replace_unsynced};
use crate::log::index::{Entry, OffsetEntry};
use crate::log::segment::segment_path;

#[test]
fn a_flipped_bit_below_the_synced_point_is_never_served_and_is_named() {
    for at in (0..4_000).step_by(37) {
        let fs = FaultyFs::new(at);
        let mut log = open(&fs, config()).unwrap();
        let all = fill(&mut log, 40);
        sync(&mut log);
        log.checkpoint().run().unwrap();
        let file = segment_path(Path::new(DIR), Offset(0), LOG_SUFFIX);
        fs.flip_bit(&file, at, at as u8);
        let check = |result: Result<Vec<u8>, LogError>| match result {
            Ok(served) => panic!("flip at {at}: served {} bytes", served.len()),
            Err(LogError::Corrupt {
                file: named,
                position,
                ..
            }) => {
                assert_eq!(named, file);
                assert!(
                    position <= at && at < position + 16_000,
                    "{position} of {at}"
                );
            }
            Err(other) => panic!("flip at {at}: {other}"),
        };
        check(read_all_from(&log, Offset(0)));
        // The same after a restart; nothing is cut.
        let reopened = open(&fs.restart(), config()).unwrap();
        assert_eq!(reopened.end_offset(), log.end_offset());
        check(read_all_from(&reopened, Offset(0)));
        assert_eq!(reopened.size_bytes(), all.len() as u64);
    }
}

#[test]
fn a_hole_below_the_synced_point_keeps_the_log_from_opening_and_nothing_is_cut() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 40);
    sync(&mut log);
    log.checkpoint().run().unwrap();
    let before = fs.used_bytes();
    let last = log.active.path.to_path_buf();
    fs.open(&last)
        .unwrap()
        .set_len(log.active.size - 1)
        .unwrap();
    let error = open(&fs, config()).unwrap_err();
    assert_matches!(
        &error, LogError::Corrupt { file, .. } if *file == last,
        "{error}"
    );
    fs.remove(&segment_path(Path::new(DIR), Offset(0), LOG_SUFFIX))
        .unwrap();
    assert_matches!(open(&fs, config()), Err(LogError::Corrupt { .. }));
    assert!(before - fs.used_bytes() <= 17 << 10);
}

#[test]
fn a_wrong_leader_epoch_on_disk_is_corruption() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &[batch(1, 10)]);
    fs.flip_bit(&log.active.path.clone(), 15, 0);
    let error = read_all_from(&log, Offset(0)).unwrap_err();
    assert!(error.to_string().contains("leader epoch is 1"), "{error}");
}

/// Where the last batch of the first segment begins, and the whole segment.
fn last_batch_of_first_segment(fs: &FaultyFs) -> (PathBuf, u64, Vec<u8>) {
    let file = segment_path(Path::new(DIR), Offset(0), LOG_SUFFIX);
    let bytes = read_all(fs, &file).unwrap();
    let mut last = 0;
    while let Ok(header) = BatchHeader::decode(&bytes[last..]) {
        match last + header.size() {
            next if next < bytes.len() => last = next,
            _ => break,
        }
    }
    (file, last as u64, bytes)
}

#[test]
fn a_log_with_a_truncated_sealed_segment_does_not_open_and_the_error_has_its_place() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 40);
    log.close().unwrap();
    let (file, last, bytes) = last_batch_of_first_segment(&fs);
    let index = segment_path(Path::new(DIR), Offset(0), OffsetEntry::SUFFIX);
    // With the index, and without it; between two batches, and within a header and a batch.
    for _ in 0..2 {
        for beyond in [0, 30, 70] {
            let left = &bytes[..last as usize + beyond];
            replace_unsynced(&fs, &file, left).unwrap();
            let opened = open(&fs, config());
            assert_eq!(corrupt_at(opened), (file.clone(), last), "{beyond}");
            assert_eq!(read_all(&fs, &file).unwrap(), left, "something was cut");
        }
        let _ = fs.remove(&index);
    }
    replace_unsynced(&fs, &file, &bytes).unwrap();
    open(&fs, config()).unwrap();
}

#[test]
fn readers_of_a_segment_without_its_last_batches_get_an_error_and_do_not_wait() {
    for beyond in [0, 30] {
        let fs = FaultyFs::new(1);
        let mut log = open(&fs, config()).unwrap();
        fill(&mut log, 40);
        log.close().unwrap();
        let mut log = open(&fs, config()).unwrap();
        let (file, last, bytes) = last_batch_of_first_segment(&fs);
        let left = last + beyond;
        replace_unsynced(&fs, &file, &bytes[..left as usize]).unwrap();
        Arc::get_mut(&mut log.sealed[0]).unwrap().size = left;
        let place = (file, last);
        assert_eq!(corrupt_at(read_all_from(&log, Offset(0))), place);
        let lost = log.sealed[0].next + -1;
        assert_eq!(corrupt_at(log.max_timestamp(lost)), place);
        assert_eq!(corrupt_at(log.truncate_to(lost)), place);
    }
}

#[test]
fn inspection_names_the_first_bad_byte_and_changes_nothing() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let all = fill(&mut log, 50);
    let mut seen = Vec::new();
    let mut each = |batch: InspectedBatch| {
        seen.extend(batch.bytes);
        ControlFlow::Continue(())
    };
    assert_eq!(inspect(&fs, Path::new(DIR), &mut each).unwrap(), None);
    assert_eq!(seen, all);
    let file: PathBuf = segment_path(Path::new(DIR), Offset(0), LOG_SUFFIX);
    fs.flip_bit(&file, 5_000, 2);
    let operations = fs.operations();
    let bad = inspect(&fs, Path::new(DIR), |_| ControlFlow::Continue(())).unwrap();
    let bad = bad.unwrap();
    assert_eq!(bad.file, file);
    assert!(bad.position <= 5_000);
    assert!(bad.reason.contains("CRC"), "{}", bad.reason);
    assert_eq!(fs.operations(), operations);
}
