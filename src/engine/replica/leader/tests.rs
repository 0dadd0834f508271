//! When waiting producers are released.

use super::*;

type Replica = LeaderReplica<&'static str>;

const NODE: BrokerId = BrokerId(1);

fn alone() -> Membership {
    Membership {
        replicas: vec![NODE],
        in_sync: vec![NODE],
        partition_epoch: 0,
        min_in_sync: 1,
        has_eligible_leaders: false,
    }
}

fn start(rule: CommitRule) -> LeaderStart {
    LeaderStart {
        node: NODE,
        epoch: LeaderEpoch(3),
        rule,
        selector: ReplicaSelector::RackAware,
        log_end: Offset(10),
        synced: Offset(10),
        high_watermark: Offset(0),
    }
}

fn replica(rule: CommitRule) -> Replica {
    LeaderReplica::new(start(rule), alone(), Uptime(0))
}

const LATER: Uptime = Uptime(1_000);

#[test]
fn a_sync_answers_all_waiting_writes_that_it_covers_and_no_others() {
    let mut replica = replica(CommitRule::Synced);
    for (end, ticket) in [(11, "a"), (15, "b"), (16, "c")] {
        assert!(replica.appended(Offset(end), Uptime(0)).is_empty());
        assert_eq!(
            replica.wait_for_commit(Offset(end), LATER, ticket),
            Commit::Waits
        );
    }
    assert_eq!(replica.high_watermark(), Offset(10));
    assert_eq!(replica.synced(Offset(15)), ["a", "b"]);
    assert_eq!(replica.high_watermark(), Offset(15));
    assert_eq!(replica.synced(Offset(16)), ["c"]);
}

#[test]
fn without_syncs_an_append_commits() {
    let mut replica = replica(CommitRule::Written);
    replica.appended(Offset(12), Uptime(0));
    assert_eq!(replica.high_watermark(), Offset(12));
    assert_eq!(
        replica.wait_for_commit(Offset(12), LATER, "a"),
        Commit::Done("a")
    );
}

#[test]
fn the_high_watermark_never_goes_back() {
    let mut replica = replica(CommitRule::Synced);
    replica.appended(Offset(20), Uptime(0));
    replica.synced(Offset(20));
    replica.synced(Offset(12));
    assert_eq!(replica.high_watermark(), Offset(20));
}

#[test]
fn a_duplicate_of_a_record_that_is_not_yet_on_disk_waits_in_its_place() {
    let mut replica = replica(CommitRule::Synced);
    replica.appended(Offset(12), Uptime(0));
    replica.wait_for_commit(Offset(11), LATER, "first");
    replica.wait_for_commit(Offset(12), LATER, "second");
    replica.wait_for_commit(Offset(11), LATER, "first again");
    let released = replica.synced(Offset(11));
    assert_eq!(released, ["first", "first again"]);
}

#[test]
fn a_producer_waits_no_longer_than_its_deadline() {
    let mut replica = replica(CommitRule::Synced);
    replica.appended(Offset(12), Uptime(0));
    replica.wait_for_commit(Offset(11), Uptime(50), "hasty");
    replica.wait_for_commit(Offset(12), Uptime(90), "patient");
    assert!(replica.expire(Uptime(49)).is_empty());
    assert_eq!(replica.expire(Uptime(50)), ["hasty"]);
    assert_eq!(replica.synced(Offset(12)), ["patient"]);
}

#[test]
fn too_few_in_sync_replicas_refuse_acks_all_only() {
    let mut replica = replica(CommitRule::Synced);
    let mut membership = Membership {
        replicas: vec![NODE, BrokerId(2)],
        partition_epoch: 1,
        min_in_sync: 2,
        ..alone()
    };
    replica.assign(membership.clone(), Uptime(0));
    assert_eq!(replica.admit(Acks::All), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(replica.admit(Acks::Leader), Ok(()));
    membership.partition_epoch = 2;
    membership.in_sync.push(BrokerId(2));
    replica.assign(membership, Uptime(0));
    assert_eq!(replica.admit(Acks::All), Ok(()));
}

#[test]
fn a_leader_is_not_at_rest_while_a_complete_follower_is_out_of_sync() {
    let mut replica = replica(CommitRule::Synced);
    let other = BrokerId(2);
    let mut membership = Membership {
        replicas: vec![NODE, other],
        partition_epoch: 1,
        ..alone()
    };
    replica.assign(membership.clone(), Uptime(0));
    let end = Offset(10);
    let ack = Ack {
        leader_epoch: LeaderEpoch(3),
        written: end,
        synced: end,
        log_start: Offset(0),
        high_watermark: None,
    };
    replica.acked(other, ack, Uptime(1));
    replica.sent(other, end, 0, Uptime(1));
    replica.acked(other, ack, Uptime(1));
    // The follower is still fenced, and will send nothing more.
    assert_eq!(replica.propose_isr(1_000, Uptime(1), |_, _| false), None);
    assert!(!replica.is_at_rest());
    let proposal = replica.propose_isr(1_000, Uptime(2), |_, _| true).unwrap();
    membership.partition_epoch = 2;
    membership.in_sync = proposal.isr;
    replica.assign(membership, Uptime(3));
    assert!(replica.is_at_rest());
}

#[test]
fn a_consumer_can_read_from_followers_that_are_in_sync_and_have_what_it_wants() {
    let mut replica = replica(CommitRule::Synced);
    let others = [BrokerId(2), BrokerId(3)];
    let membership = Membership {
        replicas: vec![NODE, others[0], others[1]],
        in_sync: vec![NODE, others[0]],
        partition_epoch: 1,
        ..alone()
    };
    replica.assign(membership, Uptime(0));
    let ack = Ack {
        leader_epoch: LeaderEpoch(3),
        written: Offset(8),
        synced: Offset(8),
        log_start: Offset(5),
        high_watermark: None,
    };
    for other in others {
        replica.acked(other, ack, Uptime(7));
    }
    let readable = |offset| {
        let all = replica.readable_at(Offset(offset));
        all.map(|follower| follower.id).collect::<Vec<_>>()
    };
    assert_eq!(readable(4), [], "it has deleted more than its leader");
    assert_eq!(readable(5), [BrokerId(2)]);
    assert_eq!(readable(8), [BrokerId(2)]);
    assert_eq!(readable(9), []);
}

#[test]
fn another_leader_epoch_gets_the_error_for_an_older_or_a_newer_one() {
    let replica = replica(CommitRule::Synced);
    let check = |epoch| replica.check_epoch(LeaderEpoch(epoch));
    assert_eq!(check(-1), Ok(()));
    assert_eq!(check(3), Ok(()));
    assert_eq!(check(2), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(check(4), Err(ErrorCode::UnknownLeaderEpoch));
}

/// A log of one epoch.
struct Log {
    start: Offset,
    end: Offset,
}

impl Epochs for Log {
    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        (self.start <= offset && offset < self.end).then_some(LeaderEpoch(3))
    }

    fn end_of(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        (epoch == LeaderEpoch(3)).then_some((epoch, self.end))
    }

    fn latest(&self) -> Option<LeaderEpoch> {
        Some(LeaderEpoch(3))
    }

    fn start_offset(&self) -> Offset {
        self.start
    }

    fn end_offset(&self) -> Offset {
        self.end
    }
}

#[test]
fn complete_followers_get_a_push_when_records_are_deleted() {
    let mut replica = replica(CommitRule::Synced);
    let other = BrokerId(2);
    let membership = Membership {
        replicas: vec![NODE, other],
        in_sync: vec![NODE, other],
        partition_epoch: 1,
        ..alone()
    };
    replica.assign(membership, Uptime(0));
    let mut log = Log {
        start: Offset(0),
        end: Offset(10),
    };
    let ack = |log_start| Ack {
        leader_epoch: LeaderEpoch(3),
        written: Offset(10),
        synced: Offset(10),
        log_start: Offset(log_start),
        high_watermark: None,
    };
    let push = |replica: &mut Replica, log: &Log, ms| {
        let plan = replica.next_push(other, log, Uptime(ms))?;
        replica.sent(other, plan.push.offset, 0, Uptime(ms));
        Some((plan.push.log_start, plan.with_records))
    };
    push(&mut replica, &log, 0).unwrap();
    replica.acked(other, ack(0), Uptime(1));
    while push(&mut replica, &log, 1).is_some() {}
    assert!(replica.is_at_rest());

    log.start = Offset(7);
    assert_eq!(push(&mut replica, &log, 2), Some((Offset(7), false)));
    assert_eq!(push(&mut replica, &log, 2), None);
    assert!(!replica.is_at_rest() && !replica.is_deleted_everywhere(Offset(7)));
    // The follower has ignored the push.
    replica.tick(Uptime(3_000));
    assert_eq!(push(&mut replica, &log, 3_000), Some((Offset(7), false)));
    replica.acked(other, ack(7), Uptime(3_001));
    assert!(replica.is_at_rest() && replica.is_deleted_everywhere(Offset(7)));
    assert_eq!(push(&mut replica, &log, 3_001), None);
}

#[test]
fn a_high_watermark_waits_for_the_next_records_unless_followers_need_it() {
    const FOLLOWER: BrokerId = BrokerId(2);
    for (selector, min_in_sync, is_sent_at_once) in [
        (ReplicaSelector::Leader, 1, false),
        (ReplicaSelector::Leader, 2, true),
        (ReplicaSelector::RackAware, 1, true),
    ] {
        let membership = Membership {
            replicas: vec![NODE, FOLLOWER],
            in_sync: vec![NODE, FOLLOWER],
            min_in_sync,
            ..alone()
        };
        let start = LeaderStart {
            selector,
            ..start(CommitRule::Synced)
        };
        let (now, end) = (Uptime(0), start.log_end);
        let log = Log {
            start: Offset::ZERO,
            end,
        };
        let ack = Ack {
            leader_epoch: start.epoch,
            written: end,
            synced: end,
            log_start: Offset::ZERO,
            high_watermark: None,
        };
        let mut replica = Replica::new(start, membership, now);
        replica.next_push(FOLLOWER, &log, now).unwrap();
        replica.sent(FOLLOWER, end, 0, now);
        replica.acked(FOLLOWER, ack, now);

        let mut pushed_at =
            |time| Some(replica.next_push(FOLLOWER, &log, time)?.push.high_watermark);
        assert_eq!(pushed_at(now), is_sent_at_once.then_some(end));
        assert_eq!(pushed_at(LATER), Some(end));
        assert!(!replica.is_at_rest());
    }
}
