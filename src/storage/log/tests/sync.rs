//! Which records a sync covers, and the jobs that write to disk.

use std::assert_matches;

use super::*;

#[test]
fn a_sync_covers_only_what_was_appended_before_it() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &[batch(5, 10)]);
    assert_eq!(log.synced_offset(), Offset(0));
    let job = log.begin_sync().unwrap();
    append(&mut log, &[batch(5, 10)]);
    job.run().unwrap();
    log.complete_sync(job.covers());
    assert_eq!(log.synced_offset(), Offset(5));
    sync(&mut log);
    assert_eq!(log.synced_offset(), Offset(10));
    assert!(log.begin_sync().is_none());
}

#[test]
fn a_sync_that_began_before_a_truncation_covers_nothing_that_came_after_it() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    append(&mut log, &[batch(5, 10), batch(5, 10)]);
    let job = log.begin_sync().unwrap();
    job.run().unwrap();
    log.truncate_to(Offset(5)).unwrap();
    append(&mut log, &[batch(5, 10)]);
    log.complete_sync(job.covers());
    assert!(log.synced_offset() <= Offset(5));
}

#[test]
fn the_directory_entry_of_a_segment_is_synced_after_a_restart_too() {
    for seed in 0..20 {
        let fs = FaultyFs::new(seed);
        let mut log = open(&fs, config()).unwrap();
        let mut all = fill(&mut log, 3);
        sync(&mut log);
        log.checkpoint().run().unwrap();
        log.roll(NOW).unwrap();
        // Killed, with the power on.
        drop(log);
        let mut log = open(&fs, config()).unwrap();
        all.extend(fill(&mut log, 3));
        sync(&mut log);
        let log = open(&fs.crash(), config()).unwrap();
        assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all, "seed {seed}");
    }
}

#[test]
fn a_sync_that_fails_while_a_log_is_opened_or_closed_is_fatal() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 10);
    let unsynced = fs.restart();
    fs.fail_syncs();
    assert!(log.close().unwrap_err().is_fatal());
    unsynced.fail_syncs();
    assert!(open(&unsynced, config()).unwrap_err().is_fatal());
}

#[test]
fn the_lease_on_the_directory_ends_with_the_last_job_and_not_with_the_log() {
    let fs = FaultyFs::new(1);
    let guard = Arc::new(());
    make_parent(&fs);
    let lent = Arc::downgrade(&guard);
    let lease = Lease::new(guard);
    let fs = Arc::new(fs);
    let mut log = Log::open(fs, &location(), config(), Shutdown::Clean, NOW, lease).unwrap();
    fill(&mut log, 30);
    let sync = log.begin_sync().unwrap();
    let checkpoint = log.checkpoint();
    log.set_high_watermark(log.end_offset());
    let removed = log.delete_records_before(log.end_offset()).unwrap();
    drop(log);
    let is_lent = || lent.upgrade().is_some();
    sync.run().unwrap();
    drop(sync);
    assert!(is_lent(), "a checkpoint is still to be written");
    checkpoint.run().unwrap();
    drop(checkpoint);
    assert!(is_lent(), "files are still to be removed");
    removed.run().unwrap();
    assert!(!is_lent());
}

#[test]
fn a_segment_that_was_replaced_before_it_was_sealed_fails_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_real(dir.path());
    append(&mut log, &[batch(1, 10)]);
    log.check_in_place().unwrap();
    let copy = dir.path().join("copy");
    std::fs::copy(&log.active.path, &copy).unwrap();
    std::fs::rename(&copy, &log.active.path).unwrap();
    log.roll(NOW).unwrap();
    assert_matches!(log.check_in_place(), Err(LogError::Failed(_)));
}
