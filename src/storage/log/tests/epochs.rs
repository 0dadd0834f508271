//! Leader epochs.

use std::assert_matches;

use super::*;

#[test]
fn leader_epochs_survive_and_truncation_cuts_them() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    for epoch in [0, 0, 3, 5, 5] {
        log.append(&[batch(10, 1_500)], LeaderEpoch(epoch), NOW)
            .unwrap();
    }
    drop(log);
    let mut log = open(&fs, config()).unwrap();
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(5)));
    assert_eq!(log.epoch_of(Offset(25)), Some(LeaderEpoch(3)));
    let end_of_0 = log.end_offset_of_epoch(LeaderEpoch(2));
    assert_eq!(end_of_0, Some((LeaderEpoch(0), Offset(20))));
    log.truncate_to(Offset(24)).unwrap();
    assert_eq!(log.end_offset(), Offset(20));
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(0)));
    log.append(&[batch(1, 10)], LeaderEpoch(9), NOW).unwrap();
    let log = open(&fs, config()).unwrap();
    assert_eq!(log.epoch_of(Offset(20)), Some(LeaderEpoch(9)));
    read_all_from(&log, Offset(0)).unwrap();
}

#[test]
fn a_leader_of_an_epoch_that_has_ended_is_refused() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    log.append(&[batch(1, 10)], LeaderEpoch(4), NOW).unwrap();
    let refused = log.append(&[batch(1, 10)], LeaderEpoch(3), NOW).unwrap();
    assert_matches!(refused[0], Err(AppendError::FencedLeaderEpoch { .. }));
    assert_eq!(log.end_offset(), Offset(1));
}
