//! Tests of `producer_state`.

use std::assert_matches;

use super::*;
use klamm_model::LeaderEpoch;
use klamm_record::Attributes;

fn batch(producer_id: i64, epoch: i16, sequence: i32, records: i32) -> BatchHeader {
    BatchHeader {
        base_offset: Offset(0),
        batch_length: 49,
        leader_epoch: LeaderEpoch(0),
        magic: 2,
        crc: 0,
        attributes: Attributes(0),
        last_offset_delta: records - 1,
        base_timestamp: Timestamp(1),
        max_timestamp: Timestamp(1),
        producer_id,
        producer_epoch: epoch,
        base_sequence: sequence,
        record_count: records,
    }
}

fn append(state: &mut ProducerState, header: &BatchHeader, offset: i64) {
    assert_eq!(state.check(header), Ok(None));
    state.record(header, Offset(offset), Timestamp(100));
}

#[test]
fn a_batch_that_was_sent_twice_is_answered_with_its_first_offset() {
    let mut state = ProducerState::default();
    for n in 0..6 {
        append(&mut state, &batch(7, 0, n * 10, 10), i64::from(n) * 10);
    }
    let again = state.check(&batch(7, 0, 20, 10)).unwrap().unwrap();
    assert_eq!(again.base_offset, Offset(20));
    assert_eq!(again.next_offset, Offset(30));
    // The first of six batches isn't remembered. It is refused, but never stored again.
    assert_matches!(
        state.check(&batch(7, 0, 0, 10)),
        Err(AppendError::OutOfOrderSequence {
            expected: 60,
            got: 0,
            ..
        })
    );
}

#[test]
fn a_gap_is_refused_and_a_stale_epoch_is_fenced() {
    let mut state = ProducerState::default();
    append(&mut state, &batch(7, 3, 0, 5), 0);
    assert!(state.check(&batch(7, 3, 6, 1)).is_err());
    assert_matches!(
        state.check(&batch(7, 2, 5, 1)),
        Err(AppendError::InvalidProducerEpoch {
            current: 3,
            got: 2,
            ..
        })
    );
    // A new epoch starts with sequence 0.
    assert!(state.check(&batch(7, 4, 5, 1)).is_err());
    append(&mut state, &batch(7, 4, 0, 1), 5);
}

#[test]
fn an_unknown_producer_begins_at_any_sequence_and_goes_on_from_there() {
    let mut state = ProducerState::default();
    append(&mut state, &batch(9, 1, 777, 3), 0);
    assert_matches!(
        state.check(&batch(9, 1, 0, 3)),
        Err(AppendError::OutOfOrderSequence { expected: 780, .. })
    );
    append(&mut state, &batch(9, 1, 780, 1), 3);
    let again = state.check(&batch(9, 1, 777, 3)).unwrap();
    assert_eq!(again.unwrap().base_offset, Offset(0));
}

#[test]
fn a_producer_that_is_known_without_batches_begins_at_0() {
    let mut state = ProducerState::default();
    let known = Producer {
        epoch: 3,
        last_seen: Timestamp(100),
        first_sequence: FirstSequence::Zero,
        batches: VecDeque::new(),
    };
    state.producers.insert(7, known);
    for epoch in [3, 4] {
        assert!(state.check(&batch(7, epoch, 5, 1)).is_err());
        assert_eq!(state.check(&batch(7, epoch, 0, 1)), Ok(None));
    }
}

/// A new leader may not know a producer and accept what the old one would refuse. A follower
/// must replay both.
#[test]
fn a_replay_accepts_all_batches_that_the_leader_accepted() {
    let mut state = ProducerState::default();
    for (offset, (epoch, sequence)) in [(1, 40), (2, 0), (2, 70)].into_iter().enumerate() {
        let header = batch(7, epoch, sequence, 1);
        state.record(&header, Offset(offset as i64), Timestamp(100));
    }
    assert_eq!(state.check(&batch(7, 2, 71, 1)), Ok(None));
    let again = state.check(&batch(7, 2, 0, 1)).unwrap();
    assert_eq!(again.unwrap().base_offset, Offset(1));
}

#[test]
fn sequences_wrap_after_the_largest() {
    let mut state = ProducerState::default();
    append(&mut state, &batch(7, 0, 0, i32::MAX - 1), 0);
    let base = i64::from(i32::MAX - 1);
    append(&mut state, &batch(7, 0, i32::MAX - 1, 3), base);
    append(&mut state, &batch(7, 0, 1, 1), base + 3);
    let again = state.check(&batch(7, 0, i32::MAX - 1, 3)).unwrap();
    assert_eq!(again.unwrap().base_offset, Offset(base));
}

#[test]
fn a_batch_that_was_taken_back_can_be_sent_again() {
    let mut state = ProducerState::default();
    append(&mut state, &batch(7, 0, 0, 1), 0);
    let before = state.clone();
    let undo = state.record(&batch(7, 0, 1, 1), Offset(1), Timestamp(5));
    state.undo(undo.unwrap());
    assert_eq!(state, before);
}

#[test]
fn producers_are_bounded_by_age_and_by_number() {
    let mut state = ProducerState::default();
    for id in 0..PRODUCERS_MAX as i64 + 10 {
        state.record(&batch(id, 0, 0, 1), Offset(id), Timestamp(id));
    }
    assert!(state.producers.len() <= PRODUCERS_MAX);
    assert!(state.producers.contains_key(&(PRODUCERS_MAX as i64 + 9)));
    state.expire(Timestamp(1_000_000), 1_000);
    assert!(state.is_empty());
}

#[test]
fn a_crowded_leader_refuses_new_producers_instead_of_forgetting_one_that_may_retry() {
    let mut state = ProducerState::default();
    let all = PRODUCERS_ADMITTED_MAX as i64;
    for id in 0..all {
        state.record(&batch(id, 0, 0, 1), Offset(id), Timestamp(id));
    }
    let (first, new) = (batch(0, 0, 0, 1), batch(all, 0, 0, 1));
    let day_ms = 86_400_000;
    state.expire(Timestamp(IDLE_MS_MIN - 1), day_ms);
    assert!(state.check(&first).unwrap().is_some(), "it is a duplicate");
    assert_eq!(state.check(&new), Err(AppendError::TooManyProducers));
    state.expire(Timestamp(IDLE_MS_MIN), day_ms);
    assert_eq!(state.check(&new), Ok(None));
}

#[test]
fn a_copy_of_a_log_with_many_old_producers_has_room_for_new_ones() {
    let mut state = ProducerState::default();
    let (all, now) = (PRODUCERS_ADMITTED_MAX as i64, Timestamp(2 * IDLE_MS_MIN));
    for id in 0..all {
        let header = BatchHeader {
            max_timestamp: Timestamp(1),
            ..batch(id, 0, 0, 1)
        };
        state.record(&header, Offset(id), copied_at(&header, now));
    }
    state.make_room(now);
    assert_eq!(state.check(&batch(all, 0, 0, 1)), Ok(None));
}

#[test]
fn the_tenth_that_wrote_longest_ago_is_forgotten_also_where_all_are_as_old() {
    let all = PRODUCERS_MAX as i64;
    let forgotten = all / 10;
    for ascending in [true, false] {
        let mut state = ProducerState::default();
        for offset in 0..all {
            let id = if ascending { offset } else { all - offset };
            state.record(&batch(id, 0, 0, 1), Offset(offset), Timestamp(5));
        }
        // A known producer needs no space.
        let newest = if ascending { all - 1 } else { 1 };
        state.record(&batch(newest, 0, 1, 1), Offset(all), Timestamp(5));
        assert_eq!(state.producers.len() as i64, all);
        let full = state.clone();
        let undo = state.record(&batch(all + 1, 0, 0, 1), Offset(all + 1), Timestamp(5));
        assert_eq!(state.producers.len() as i64, all - forgotten + 1);
        let is_kept = |p: &Producer| p.batches[0].base_offset >= Offset(forgotten);
        assert!(state.producers.values().all(is_kept));
        state.undo(undo.unwrap());
        assert!(state == full, "what was forgotten is back");
    }
}

#[test]
fn a_snapshot_reads_back_and_a_damaged_one_does_not() {
    let mut state = ProducerState::default();
    append(&mut state, &batch(7, 0, 0, 1), 0);
    append(&mut state, &batch(8, 2, 0, 10), 1);
    let bytes = state.encode(Offset::ZERO);
    assert_eq!(bytes[..2], [0, 1], "the version without transactions");
    assert_eq!(Snapshot::decode(&bytes).unwrap().state, state);
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 4;
        assert_eq!(Snapshot::decode(&bad), None);
        assert_eq!(Snapshot::decode(&bytes[..at]), None);
    }
}
