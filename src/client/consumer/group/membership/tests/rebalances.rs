//! Joining, rebalances and leaving.

use std::assert_matches;
use std::collections::BTreeMap;

use super::*;
use klamm_protocol::join_group::JoinGroupResponseMember;

#[test]
fn a_member_joins_with_its_assigned_id_and_starts_at_the_committed_offsets() {
    let mut harness = Harness::new();
    harness.expect_join(&[]);
    let required = Joined {
        member_id: "me".into(),
        ..refused_with(ErrorCode::MemberIdRequired)
    };
    harness
        .member
        .on_join_response(harness.now, harness.request_id(), Ok(required));
    match harness.only_effect() {
        Effect::Join { member_id, .. } => assert_eq!(member_id, "me"),
        other => panic!("{other:?}"),
    }
    harness.answer_join(4);
    assert_eq!(harness.member.identity().unwrap().generation, 4);
    harness.answer_sync(&[0, 1]);
    let fetch = Effect::FetchOffsets {
        request_id: harness.request_id(),
        partitions: parts(&[0, 1]),
    };
    assert_eq!(
        harness.advance(),
        [Effect::Notify(harness.joined_event()), fetch]
    );
    // Partition 0 has no committed offset.
    let offsets = [(("t".into(), 1), Offset(9))].into();
    harness
        .member
        .on_offsets_response(harness.now, harness.request_id(), Ok(offsets));
    let assigned = [(("t".into(), 0), None), (("t".into(), 1), Some(Offset(9)))];
    let assigned = Event::Assigned(assigned.into());
    assert_eq!(harness.only_effect(), Effect::Notify(assigned));
    // Only heartbeats follow.
    assert_eq!(harness.advance(), []);
    harness.advance_time(Duration::from_secs(1));
    let identity = harness.member.identity().unwrap();
    assert_eq!(harness.only_effect(), Effect::Heartbeat(identity.clone()));
    harness.advance_time(Duration::from_secs(1));
    assert_eq!(harness.advance(), [], "one after the other");
    harness
        .member
        .on_heartbeat_response(harness.now, &identity, Ok(ErrorCode::None));
    assert_eq!(
        harness.member.wake_at(),
        Some(harness.now + Duration::from_secs(1))
    );
}

#[test]
fn the_leader_gets_the_list_of_members() {
    let mut harness = Harness::new();
    harness.expect_join(&[]);
    let members = vec![JoinGroupResponseMember {
        member_id: "me".into(),
        ..Default::default()
    }];
    let leader = Joined {
        leader: "me".into(),
        members: members.clone(),
        ..joined(1)
    };
    harness
        .member
        .on_join_response(harness.now, harness.request_id(), Ok(leader));
    match harness.only_effect() {
        Effect::Sync { leader, .. } => assert_eq!(leader.unwrap().members, members),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_cooperative_member_rejoins_after_it_has_revoked_partitions() {
    let mut harness = Harness::stable(&[0, 1, 2]);
    harness.rebalance();
    harness.expect_join(&[0, 1, 2]);
    harness.answer_join(2);
    harness.answer_sync(&[0, 3]);
    let request_id = harness.request_id();
    let effects = harness.advance();
    let revoked = Event::Revoked(request_id, parts(&[1, 2]));
    assert_eq!(events(effects), [harness.joined_event(), revoked]);
    harness.answer_offsets();
    assert_matches!(
        harness.only_effect(), Effect::Notify(Event::Assigned(new)) if new.len() == 1
    );
    // Heartbeats continue while the application gives up its partitions.
    harness.advance_time(Duration::from_secs(1));
    assert_matches!(harness.only_effect(), Effect::Heartbeat(_));
    harness.rebalance();
    assert_eq!(harness.advance(), [], "not before it is given up");
    harness.member.revocation_done(request_id - 1);
    assert_eq!(harness.advance(), [], "that was another time");
    harness.member.revocation_done(request_id);
    harness.expect_join(&[0, 3]);
}

#[test]
fn an_eager_member_revokes_everything_before_it_joins() {
    let eager = MemberConfig {
        is_cooperative: false,
        ..config()
    };
    let mut harness = Harness::stable_with(eager, &[0, 1]);
    harness.rebalance();
    let revoked = Event::Revoked(harness.request_id() + 1, parts(&[0, 1]));
    assert_eq!(harness.only_effect(), Effect::Notify(revoked));
    harness.advance_time(Duration::from_secs(1));
    assert_matches!(harness.only_effect(), Effect::Heartbeat(_));
    harness.rebalance();
    harness.member.revocation_done(harness.request_id());
    harness.expect_join(&[]);
    harness.answer_join(2);
    harness.answer_sync(&[1]);
    harness.advance();
    harness.answer_offsets();
    assert_matches!(
        harness.only_effect(), Effect::Notify(Event::Assigned(new)) if new.len() == 1
    );
}

#[test]
fn partitions_lost_before_their_offsets_are_known_are_never_assigned() {
    let mut harness = Harness::new();
    harness.expect_join(&[]);
    harness.answer_join(1);
    harness.answer_sync(&[0, 1]);
    harness.advance();
    let request_id = harness.request_id();
    harness.heartbeat(ErrorCode::UnknownMemberId);
    assert_eq!(events(harness.advance()), [Event::Lost(parts(&[0, 1]))]);
    harness
        .member
        .on_offsets_response(harness.now, request_id, Ok(BTreeMap::new()));
    assert_eq!(harness.advance(), []);
}

#[test]
fn a_member_that_is_not_polled_leaves_and_rejoins_at_the_next_poll() {
    let mut harness = Harness::stable(&[0]);
    harness.member.poll_started(harness.now);
    harness.advance_time(Duration::from_secs(1000));
    assert!(!events(harness.advance()).contains(&Event::Lost(parts(&[0]))));
    harness.member.poll_ended(harness.now);
    harness.advance_time(Duration::from_secs(300));
    let effects = harness.advance();
    let leave = Effect::Leave {
        member_id: "me".into(),
    };
    let lost = Effect::Notify(Event::Lost(parts(&[0])));
    assert_eq!(effects, [leave, lost]);
    harness.advance_time(Duration::from_secs(1000));
    harness.member.poll_ended(harness.now);
    assert_eq!(harness.advance(), []);
    assert_eq!(harness.member.wake_at(), None);
    harness.member.poll_started(harness.now);
    harness.expect_join(&[]);
}

#[test]
fn repeated_rebalances_are_no_error() {
    let mut harness = Harness::new();
    harness.member.poll_started(harness.now);
    let start = harness.now;
    while harness.now < start + 2 * ConsumerConfig::default().retry_timeout {
        let effect = harness.only_effect();
        assert_matches!(effect, Effect::Join { .. });
        harness.answer_join(1);
        // The coordinator has removed the member meanwhile.
        let gone = Ok(Err(ErrorCode::UnknownMemberId));
        harness
            .member
            .on_sync_response(harness.now, harness.request_id(), gone);
        harness.now = harness.member.wake_at().expect("it goes on");
    }
}

#[test]
fn the_leader_rejoins_when_the_topics_have_changed() {
    let mut harness = Harness::stable(&[0]);
    harness.member.topics_changed();
    harness.expect_join(&[0]);
}

#[test]
fn a_closed_member_leaves_its_group() {
    let mut harness = Harness::stable(&[0]);
    let leave = Effect::Leave {
        member_id: "me".into(),
    };
    assert_eq!(harness.member.end(), [leave]);
    assert_eq!(harness.advance(), []);
}

#[test]
fn a_member_that_waits_for_pending_offsets_rejoins_without_their_partitions() {
    let mut harness = Harness::stable(&[0]);
    harness.rebalance();
    harness.expect_join(&[0]);
    harness.answer_join(2);
    harness.answer_sync(&[0, 1]);
    harness.advance();
    let pending = crate::coordinator::refused("g", "OffsetFetch", ErrorCode::UnstableOffsetCommit);
    harness
        .member
        .on_offsets_response(harness.now, harness.request_id(), Err(pending));
    assert_eq!(harness.advance(), []);

    harness.rebalance();
    harness.expect_join(&[0]);
    harness.answer_join(3);
    harness.answer_sync(&[0, 1]);
    harness.advance();
    harness.answer_offsets();
    let assigned = Event::Assigned([(("t".into(), 1), Some(Offset(7)))].into());
    assert_eq!(harness.only_effect(), Effect::Notify(assigned));
}
