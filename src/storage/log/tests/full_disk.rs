//! Appends to a full or failing disk: all of an append or nothing.

use std::assert_matches;

use super::*;

#[test]
fn a_full_disk_refuses_the_append_and_works_again_when_there_is_space() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let mut all = fill(&mut log, 10);
    let producer = batch_at(NOW, 3, 900, stamp(7, 0), Codec::None);
    // Enough for a part of it, and for less and less of it.
    for room in [2_000, 100, 1, 0] {
        fs.limit_capacity(Some(fs.used_bytes() + room));
        let end = log.end_offset();
        let error = log
            .append(std::slice::from_ref(&producer), EPOCH, NOW)
            .unwrap_err();
        assert_matches!(error, LogError::Storage { .. }, "{error}");
        assert!(error.to_string().contains(".log"), "{error}");
        assert_eq!(log.end_offset(), end);
        assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
        // Nothing of the failed write is left behind the end.
        let file = fs.open(&log.active.path).unwrap();
        assert_eq!(file.len().unwrap(), log.active.size, "with room for {room}");
    }
    fs.limit_capacity(None);
    let base = append(&mut log, std::slice::from_ref(&producer))[0];
    all.extend(stamped(&producer, base, EPOCH));
    all.extend(fill(&mut log, 10));
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
}

#[test]
fn an_append_that_fills_the_disk_in_its_next_segment_is_taken_back_as_a_whole() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let mut all = fill(&mut log, 10);
    let end = log.end_offset();
    // Three segments, of which the first fits.
    let batches: Vec<Batch> = (0..12).map(|_| batch(2, 2_000)).collect();
    fs.limit_capacity(Some(fs.used_bytes() + 20_000));
    let error = log.append(&batches, EPOCH, NOW).unwrap_err();
    assert_matches!(error, LogError::Storage { .. }, "{error}");
    assert_eq!(log.end_offset(), end);
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
    fs.limit_capacity(None);
    all.extend(fill(&mut log, 10));
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
}

#[test]
fn an_error_at_any_operation_leaves_all_or_nothing_of_an_append() {
    for seed in 0..60 {
        let fs = FaultyFs::new(seed);
        let mut log = open(&fs, config()).unwrap();
        let mut all = fill(&mut log, 10);
        let end = log.end_offset();
        // Enough for three segments, so that a later write of the call can fail.
        let batches: Vec<Batch> = (0..12).map(|_| batch(2, 2_000)).collect();
        fs.fail_at(fs.operations() + 1 + seed);
        match log.append(&batches, EPOCH, NOW) {
            Ok(_) => {
                for (n, batch) in batches.iter().enumerate() {
                    all.extend(stamped(batch, end + 2 * n as i64, EPOCH));
                }
            }
            Err(error) => assert!(matches!(error, LogError::Storage { .. }), "{error}"),
        }
        assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all, "seed {seed}");
        fs.fail_at(0);
        all.extend(fill(&mut log, 10));
        sync(&mut log);
        assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all, "seed {seed}");
        let log = open(&fs.crash(), config()).unwrap();
        assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all, "seed {seed}");
    }
}

#[test]
fn a_log_opens_on_a_full_disk_too() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let mut all = fill(&mut log, 3);
    sync(&mut log);
    all.extend(fill(&mut log, 3));
    drop(log);
    fs.limit_capacity(Some(0));
    let log = open(&fs, config()).unwrap();
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), all);
}
