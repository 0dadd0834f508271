//! Blocks that the disk can't read (EIO).

use std::assert_matches;

use super::repair::{files, reopen, repair, survey};
use super::*;

/// A synced log of small batches, and its content. No checkpoint covers it.
fn replica(batches: usize) -> (FaultyFs, Log, Vec<u8>) {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &vec![batch(1, 300); batches]);
    sync(&mut log);
    let all = read_all_from(&log, Offset(0)).unwrap();
    (fs, log, all)
}

#[test]
fn any_unreadable_block_is_found_and_repaired() {
    let (source, mut log, all) = replica(100);
    log.close().unwrap();
    for path in segments(&source).iter().map(|it| Path::new(DIR).join(it)) {
        for position in (0..source.open(&path).unwrap().len().unwrap()).step_by(4096) {
            let fs = source.restart();
            fs.fail_reads_at(&path, position);
            let error = reopen(&fs).unwrap_err();
            assert!(error.is_damage(), "{error}");
            assert_eq!(survey(&files(&fs)).gaps.len(), 1);
            // The first source has the same bad block.
            assert!(repair(&fs, &[fs.restart(), source.clone()]).unwrap());
            assert!(reopen(&fs.crash()).unwrap() == all, "{path:?} {position}");
        }
    }
}

#[test]
fn an_unreadable_end_is_no_torn_write() {
    let (fs, log, _) = replica(20);
    fs.fail_reads_at(&log.active.path, log.active.size - 1);
    assert!(reopen(&fs).unwrap_err().is_damage());
    assert_matches!(&survey(&files(&fs)).gaps[..], [gap] if !gap.may_be_torn);
}

#[test]
fn an_unreadable_end_is_repaired_in_parts() {
    let (fs, mut log, all) = replica(20);
    log.close().unwrap();
    fs.fail_reads_at(&log.active.path, log.active.size - 1);
    assert!(!repair(&fs, &[replica(15).0]).unwrap());
    assert!(repair(&fs, &[replica(20).0]).unwrap());
    assert!(reopen(&fs).unwrap() == all);
}

#[test]
fn other_unreadable_files_are_rebuilt() {
    let (fs, mut log, all) = replica(100);
    log.close().unwrap();
    let names = fs.list(Path::new(DIR)).unwrap();
    for name in names.iter().filter(|it| !it.ends_with(LOG_SUFFIX)) {
        let fs = fs.restart();
        fs.fail_reads_at(&Path::new(DIR).join(name), 0);
        assert!(reopen(&fs).expect(name) == all);
    }
}
