//! The log's directory and the marker file that shows whether it existed before.

use std::assert_matches;

use super::*;

#[test]
fn the_directory_of_a_log_is_on_disk_before_its_checkpoint_is() {
    for seed in 0..20 {
        let fs = FaultyFs::new(seed);
        let mut log = open(&fs, config()).unwrap();
        append(&mut log, &[batch(5, 10)]);
        // As with acknowledgements from memory.
        log.set_high_watermark(log.end_offset());
        let removed = log.delete_records_before(Offset(5)).unwrap();
        removed.run().unwrap();
        let log = open(&fs.crash(), config()).unwrap();
        assert_eq!(log.start_offset(), Offset(5), "seed {seed}");
    }
}

#[test]
fn a_log_whose_directory_is_missing_is_not_created_again() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 3);
    sync(&mut log);
    drop(log);
    fs.remove_dir_all(Path::new(DIR)).unwrap();
    let error = open(&fs, config()).unwrap_err();
    assert_matches!(error, LogError::DirMissing { .. }, "{error}");
    assert!(error.to_string().contains(DIR), "{error}");
    assert!(!fs.is_dir(Path::new(DIR)).unwrap(), "it was made");
    // Empty, it is no better.
    fs.create_dir_all(Path::new(DIR)).unwrap();
    let error = open(&fs, config()).unwrap_err();
    assert!(error.to_string().contains(DIR), "{error}");
    // Removing the marker acknowledges the loss.
    fs.remove(Path::new(MARKER)).unwrap();
    assert_eq!(open(&fs, config()).unwrap().end_offset(), Offset(0));
}

#[test]
fn a_log_without_a_marker_gets_one_when_it_is_opened() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 3);
    log.close().unwrap();
    fs.remove(Path::new(MARKER)).unwrap();
    open(&fs, config()).unwrap();
    let fs = fs.crash();
    assert!(location().marker.find(&fs).unwrap().is_some());
}

#[test]
fn a_log_whose_creation_was_interrupted_is_created_again_at_every_step() {
    for seed in 0..4 {
        for operation in 1..40 {
            let fs = FaultyFs::new(seed);
            make_parent(&fs);
            fs.lose_power_at(fs.operations() + operation);
            let mut released = Offset(0);
            if let Ok(mut log) = open(&fs, config()) {
                let _ = log.append(&[batch(5, 10)], EPOCH, NOW);
                if let Some(job) = log.begin_sync().filter(|job| job.run().is_ok()) {
                    log.complete_sync(job.covers());
                    released = log.synced_offset();
                }
            }
            let after = fs.crash();
            let log = open(&after, config()).unwrap();
            assert!(log.end_offset() >= released, "{seed}, {operation}");
            drop(log);
            if released > Offset(0) {
                after.remove_dir_all(Path::new(DIR)).unwrap();
                assert!(open(&after, config()).is_err(), "{seed}, {operation}");
            }
        }
    }
}
