//! Fenced members, coordinators that move, and other errors.

use std::assert_matches;

use super::*;

#[test]
fn a_fenced_member_loses_its_partitions_and_rejoins() {
    for (code, id) in [
        (ErrorCode::UnknownMemberId, ""),
        (ErrorCode::IllegalGeneration, "me"),
    ] {
        let mut harness = Harness::stable(&[0]);
        harness.heartbeat(code);
        assert_eq!(events(harness.advance()), [Event::Lost(parts(&[0]))]);
        assert_eq!(harness.member.identity(), None);
        harness.advance_time(PAUSE_MAX);
        match harness.only_effect() {
            Effect::Join {
                member_id,
                generation,
                owned,
                ..
            } => {
                assert_eq!((&*member_id, generation), (id, -1));
                assert_eq!(owned, parts(&[]));
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_member_keeps_its_partitions_while_its_coordinator_moves() {
    let mut harness = Harness::stable(&[0]);
    for answer in [
        Ok(ErrorCode::NotCoordinator),
        Ok(ErrorCode::CoordinatorLoadInProgress),
        Err(lost_connection()),
    ] {
        harness.advance_time(Duration::from_secs(1));
        let Effect::Heartbeat(identity) = harness.only_effect() else {
            panic!("it is heard from");
        };
        harness
            .member
            .on_heartbeat_response(harness.now, &identity, answer);
        assert!(harness.member.wake_at().unwrap() <= harness.now + PAUSE_MAX);
    }
    // The same holds while it joins and syncs.
    harness.advance_time(PAUSE_MAX);
    harness.advance();
    harness.rebalance();
    harness.expect_join(&[0]);
    harness
        .member
        .on_join_response(harness.now, harness.request_id(), Err(lost_connection()));
    harness.advance_time(PAUSE_MAX);
    harness.expect_join(&[0]);
    harness.answer_join(2);
    let moved = Ok(Err(ErrorCode::NotCoordinator));
    harness
        .member
        .on_sync_response(harness.now, harness.request_id(), moved);
    assert_eq!(harness.advance(), []);
    harness.advance_time(PAUSE_MAX);
    harness.expect_join(&[0]);
}

#[test]
fn outdated_responses_are_ignored() {
    let mut harness = Harness::new();
    harness.expect_join(&[]);
    let first = harness.request_id();
    harness
        .member
        .on_join_response(harness.now, first, Err(lost_connection()));
    harness.advance_time(PAUSE_MAX);
    harness.expect_join(&[]);
    harness
        .member
        .on_join_response(harness.now, first, Ok(joined(1)));
    assert_eq!(harness.advance(), []);
    harness.answer_join(2);
    // The response to a heartbeat of an earlier generation.
    harness.answer_sync(&[]);
    assert_eq!(events(harness.advance()), [harness.joined_event()]);
    let former = Identity {
        member_id: "me".into(),
        generation: 1,
    };
    let answer = Ok(ErrorCode::UnknownMemberId);
    harness
        .member
        .on_heartbeat_response(harness.now, &former, answer);
    assert_eq!(harness.advance(), []);
}

#[test]
fn a_static_member_does_not_leave_and_fails_when_it_is_fenced() {
    let static_member = MemberConfig {
        is_static: true,
        ..config()
    };
    let mut harness = Harness::stable_with(static_member.clone(), &[0]);
    assert_eq!(harness.member.end(), []);
    assert!(harness.member.is_ended());

    let mut harness = Harness::stable_with(static_member, &[0]);
    harness.heartbeat(ErrorCode::FencedInstanceId);
    let events = events(harness.advance());
    assert_eq!(events[0], Event::Lost(parts(&[0])));
    assert_matches!(&events[1], Event::Failed(error)
        if error.code() == Some(ErrorCode::FencedInstanceId));
    assert!(harness.member.is_ended());
    harness.advance_time(Duration::from_secs(1000));
    assert_eq!(harness.advance(), []);
}

#[test]
fn a_static_member_rejoins_a_new_coordinator_only_with_an_id_that_was_stored() {
    let static_member = MemberConfig {
        is_static: true,
        ..config()
    };
    let mut established = Harness::stable_with(static_member.clone(), &[0]);
    established.rebalance();
    for (mut harness, id) in [(Harness::with(static_member), ""), (established, "me")] {
        harness.only_effect();
        harness.answer_join(2);
        let moved = Ok(Err(ErrorCode::NotCoordinator));
        harness
            .member
            .on_sync_response(harness.now, harness.request_id(), moved);
        harness.advance_time(PAUSE_MAX);
        match harness.only_effect() {
            Effect::Join { member_id, .. } => assert_eq!(member_id, id),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn permanent_errors_are_reported_at_once_and_retriable_ones_after_a_timeout() {
    let mut harness = Harness::new();
    harness.expect_join(&[]);
    let full = refused_with(ErrorCode::GroupMaxSizeReached);
    harness
        .member
        .on_join_response(harness.now, harness.request_id(), Ok(full));
    assert_matches!(harness.only_effect(), Effect::Notify(Event::Failed(_)));
    assert!(harness.member.is_ended());

    let mut harness = Harness::new();
    harness.member.poll_started(harness.now);
    let start = harness.now;
    loop {
        let effects = harness.advance();
        let is_notified = effects.iter().any(|it| matches!(it, Effect::Notify(_)));
        if is_notified {
            break;
        }
        if effects.iter().any(|it| matches!(it, Effect::Join { .. })) {
            harness.member.on_join_response(
                harness.now,
                harness.request_id(),
                Err(lost_connection()),
            );
        }
        harness.now = harness.member.wake_at().expect("it goes on");
    }
    assert!(harness.now >= start + ConsumerConfig::default().retry_timeout);
    assert!(!harness.member.is_ended());
}
