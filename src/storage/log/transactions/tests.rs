//! The rules of transactions, without a log.

use super::*;
use crate::fs::Random;
use TransactionVersion::{V1, V2};
use klamm_model::ErrorCode;

fn producer(id: i64, epoch: i16) -> ProducerIdentity {
    ProducerIdentity { id, epoch }
}

fn marker(producer: ProducerIdentity, outcome: Outcome, coordinator_epoch: i32) -> Marker {
    Marker {
        producer,
        outcome,
        coordinator_epoch,
    }
}

#[test]
fn markers_are_checked_by_both_epochs() {
    let check = |state: &PartitionTransactions, epoch, coordinator_epoch, version| {
        let marker = marker(producer(7, epoch), Outcome::Commit, coordinator_epoch);
        state.check_marker(&marker, version).map_err(|e| e.code())
    };
    let stale = Err(ErrorCode::InvalidProducerEpoch);
    let mut state = PartitionTransactions::default();
    assert_eq!(check(&state, 0, 0, V2), Ok(MarkerIs::New));
    state.record_marker(&marker(producer(7, 3), Outcome::Abort, 5), Offset(0));
    assert_eq!(check(&state, 3, 5, V2), Ok(MarkerIs::Repeated));
    assert_eq!(check(&state, 3, 6, V2), Ok(MarkerIs::Repeated));
    assert_eq!(check(&state, 3, 5, V1), Ok(MarkerIs::New));
    state.record_batch(producer(7, 3), Offset(1));
    assert_eq!(check(&state, 3, 5, V2), stale);
    assert_eq!(check(&state, 3, 5, V1), Ok(MarkerIs::New));
    for version in [V1, V2] {
        assert_eq!(check(&state, 4, 5, version), Ok(MarkerIs::New));
        assert_eq!(check(&state, 2, 5, version), stale);
        let fenced = Err(ErrorCode::TransactionCoordinatorFenced);
        assert_eq!(check(&state, 4, 4, version), fenced);
    }
    state.record_batch(producer(7, i16::MAX), Offset(2));
    assert_eq!(check(&state, i16::MAX, 5, V2), Ok(MarkerIs::New));
}

#[test]
fn a_transaction_is_stable_once_its_marker_is_committed() {
    let mut state = PartitionTransactions::default();
    let stable = |state: &mut PartitionTransactions, start, high_watermark| {
        state.commit_to(Offset(high_watermark));
        (state.last_stable_offset(Offset(start), Offset(high_watermark))).0
    };
    assert_eq!(stable(&mut state, 0, 0), 0);
    state.record_batch(producer(1, 0), Offset(2));
    state.record_batch(producer(2, 0), Offset(4));
    state.record_marker(&marker(producer(1, 0), Outcome::Commit, 0), Offset(6));
    assert_eq!(stable(&mut state, 0, 1), 1);
    assert_eq!(stable(&mut state, 0, 6), 2);
    assert_eq!(stable(&mut state, 0, 7), 4);
    assert_eq!(stable(&mut state, 5, 7), 5);
}

#[test]
fn open_transactions_are_limited() {
    let mut state = PartitionTransactions::default();
    let limit = OPEN_TRANSACTIONS_MAX as i64;
    for id in 0..limit {
        assert_eq!(state.check_batch(producer(id, 0)), Ok(()));
        state.record_batch(producer(id, 0), Offset(id));
    }
    let refused = Err(AppendError::TooManyTransactions);
    assert_eq!(state.check_batch(producer(limit, 0)), refused);
    assert_eq!(state.check_batch(producer(0, 0)), Ok(()));
}

/// Records a batch or an abort marker at `offset`. Producer 0 has long transactions.
fn step(state: &mut PartitionTransactions, random: &mut Random, offset: i64) -> TransactionUndo {
    let producer = producer(random.below(5) as i64, 0);
    match random.below(if producer.id == 0 { 400 } else { 2 }) {
        0 => state.record_marker(&marker(producer, Outcome::Abort, 0), Offset(offset)),
        _ => state.record_batch(producer, Offset(offset)),
    }
}

#[test]
fn a_search_finds_exactly_the_aborted_transactions_that_overlap() {
    const END: u64 = 8_000;
    let mut random = Random::new(1);
    let mut state = PartitionTransactions::default();
    for offset in 0..END as i64 {
        step(&mut state, &mut random, offset);
    }
    let mut all: Vec<_> = state.aborted.since(Offset::ZERO).copied().collect();
    assert!(all.len() > 1_000);
    all.sort_by_key(|aborted| aborted.first_offset);
    for start in (0..END).step_by(700) {
        state.forget_aborted_below(Offset(start as i64));
        all.retain(|aborted| aborted.marker_offset.0 >= start as i64);
        assert_eq!(state.aborted.since(Offset::ZERO).count(), all.len());
        for _ in 0..40 {
            let from = Offset(random.below(END) as i64);
            let to = from + 1 + random.below(500) as i64;
            let mut expected = all.clone();
            expected.retain(|aborted| aborted.marker_offset >= from && aborted.first_offset < to);
            assert_eq!(state.aborted.overlapping(from, to), expected);
        }
    }
}

#[test]
fn undo_restores_the_state() {
    let mut random = Random::new(2);
    let mut state = PartitionTransactions::default();
    let (mut undo, mut earlier) = (Vec::new(), Vec::new());
    for offset in 0..2_000 {
        earlier.push((offset % 37 == 0).then(|| state.clone()));
        undo.push(step(&mut state, &mut random, offset));
    }
    for (undo, earlier) in undo.into_iter().zip(earlier).rev() {
        state.undo(undo);
        assert!(earlier.is_none_or(|earlier| earlier == state));
    }
}
