//! Direct writes and the tail cache. The power-loss simulation covers them too.

use super::*;
use crate::fs::{is_failed_sync, read_all};

/// A log that writes directly from its second batch on, and its content.
fn direct_log(fs: &FaultyFs, cache_bytes: usize) -> (Log, Vec<u8>) {
    let config = LogConfig {
        direct_io: DirectIo::Always,
        tail_cache: TailCache::new(cache_bytes),
        ..LogConfig::default()
    };
    let mut log = open(fs, config).unwrap();
    let content = fill(&mut log, 1);
    sync(&mut log);
    (log, content)
}

/// What the next process finds if this one is killed.
fn after_kill(fs: &FaultyFs) -> Vec<u8> {
    read_all_from(&open(fs, config()).unwrap(), Offset(0)).unwrap()
}

#[test]
fn one_write_takes_all_appends_since_the_last_sync() {
    let fs = FaultyFs::new(1);
    let (mut log, mut content) = direct_log(&fs, 1 << 20);
    let before = fs.operations();
    content.extend(fill(&mut log, 30));
    assert_eq!((fs.operations(), log.end_of_files()), (before, Offset(1)));
    assert!(read_all_from(&log, Offset(0)).unwrap() == content);
    sync(&mut log);
    assert_eq!(
        (fs.operations(), log.end_of_files()),
        (before + 2, log.end_offset())
    );
    assert!(after_kill(&fs.crash()) == content);
}

#[test]
fn the_tail_is_read_without_the_file_and_one_append_without_a_copy() {
    let fs = FaultyFs::new(1);
    let (mut log, _) = direct_log(&fs, 16 << 20);
    read_all_from(&log, Offset(0)).unwrap();
    let tail = fill(&mut log, 30);
    sync(&mut log);
    fs.before_each_io(|io| panic!("{io:?}"));
    assert!(read_all_from(&log, Offset(1)).unwrap() == tail);

    let last = append(&mut log, &[batch(1, 70_000)])[0];
    let [first, second] = [1_000, 2_000].map(|bytes_max| {
        let plan = log.plan_read(last, log.end_offset(), bytes_max, FirstBatch::Always);
        plan.unwrap().read_cached().unwrap().unwrap()
    });
    assert_eq!(first.as_ptr_range(), second.as_ptr_range());
}

#[test]
fn records_that_have_left_the_cache_are_read_from_the_file_and_verified() {
    let fs = FaultyFs::new(1);
    let (mut log, mut content) = direct_log(&fs, 128 << 10);
    for _ in 0..30 {
        content.extend(fill(&mut log, 4));
        assert!(log.end_of_files() < log.end_offset());
        sync(&mut log);
    }
    assert!(read_all_from(&log, Offset(0)).unwrap() == content);
    let file = fs.open(&log.active.path).unwrap();
    file.write_vectored_at(&[std::io::IoSlice::new(b"!")], 10_000)
        .unwrap();
    assert_eq!(
        corrupt_at(read_all_from(&log, Offset(0))).0,
        *log.active.path
    );
}

#[test]
fn appends_that_overflow_the_cache_go_to_the_page_cache() {
    let fs = FaultyFs::new(1);
    let (mut log, mut content) = direct_log(&fs, 32 << 10);
    content.extend(fill(&mut log, 30));
    assert!(after_kill(&fs) == content);
}

#[test]
fn during_a_pause_unsynced_appends_survive_the_process() {
    let fs = FaultyFs::new(1);
    let (mut log, mut content) = direct_log(&fs, 1 << 20);
    content.extend(fill(&mut log, 3));
    log.pause_direct_writes().unwrap();
    content.extend(fill(&mut log, 3));
    assert!(after_kill(&fs) == content);
}

#[test]
fn a_sync_that_began_before_a_truncation_writes_nothing_of_what_was_cut() {
    let fs = FaultyFs::new(1);
    let (mut log, mut content) = direct_log(&fs, 1 << 20);
    append(&mut log, &[batch(3, 5_000)]);
    let late = log.begin_sync().unwrap();
    log.truncate_to(Offset(1)).unwrap();
    content.extend(fill(&mut log, 2));
    late.run().unwrap();
    assert!(read_all(&fs, &log.active.path).unwrap() == content);
}

#[test]
fn the_journal_never_gets_a_file_that_is_written_directly() {
    let mut log = open(
        &FaultyFs::new(1),
        LogConfig {
            direct_io: DirectIo::Always,
            ..config()
        },
    )
    .unwrap();
    fill(&mut log, 1);
    let first = log.begin_sync().unwrap();
    // This still goes to the page cache.
    fill(&mut log, 1);
    first.run().unwrap();
    log.complete_sync(first.covers());
    assert!(log.begin_sync().unwrap().take_small_append().is_none());
}

#[test]
fn the_quarantine_gets_the_waiting_appends() {
    let fs = FaultyFs::new(1);
    let (mut log, _) = direct_log(&fs, 1 << 20);
    let waiting = fill(&mut log, 3);
    let dir = log.plan_quarantine(Offset(1)).unwrap()().unwrap().unwrap();
    let copy = segment::segment_path(&dir, Offset(1), LOG_SUFFIX);
    assert!(read_all(&fs, &copy).unwrap() == waiting);
}

#[test]
fn a_closed_log_has_no_padding() {
    let fs = FaultyFs::new(1);
    let (mut log, mut content) = direct_log(&fs, 1 << 20);
    content.extend(fill(&mut log, 3));
    log.close().unwrap();
    log.pause_direct_writes().unwrap();
    assert!(read_all(&fs, &log.active.path).unwrap() == content);
}

#[test]
fn a_failed_write_is_a_failed_sync() {
    let fs = FaultyFs::new(1);
    let (mut log, _) = direct_log(&fs, 1 << 20);
    fill(&mut log, 3);
    fs.lose_power_at(fs.operations() + 1);
    assert!(is_failed_sync(
        &log.begin_sync().unwrap().run().unwrap_err()
    ));
}
