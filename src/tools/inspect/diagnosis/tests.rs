//! Each cause, on a group with two members and four partitions.

use std::time::Duration;

use super::*;
use klamm_client::{ClientError, GroupMember};
use klamm_model::{ErrorCode, Timestamp};

struct Case {
    group: GroupMembers,
    partitions: Vec<PartitionLag>,
    starts: BTreeMap<TopicPartition, Offset>,
    samples: Vec<LagSample>,
    sampled: Vec<LaggingPartition>,
    unstable: BTreeMap<TopicPartition, (i64, Option<String>)>,
    throttled_clients: BTreeSet<String>,
}

impl Case {
    /// Each partition is 100 records and a minute behind, and the group reads as fast as they are written.
    fn lagging() -> Case {
        let member = |name: &str| GroupMember {
            member_id: format!("{name}-id"),
            instance_id: None,
            client_id: name.into(),
            host: "/10.0.0.7".into(),
            epoch: None,
            owns: BTreeSet::new(),
        };
        let partition = |partition| PartitionLag {
            topic: "orders".into(),
            partition,
            member_id: Some(if partition < 2 { "a-id" } else { "b-id" }.into()),
            committed: Some(Offset(900)),
            end: Ok(Offset(1000)),
            behind: Some(Duration::from_secs(60)),
        };
        let sampled = |partition| LaggingPartition {
            topic: "orders".into(),
            partition,
            stalled_ms: 0,
            produced: 10.0,
        };
        let sample = LagSample {
            produced: 40.0,
            consumed: 40.0,
            ..LagSample::default()
        };
        Case {
            group: GroupMembers {
                group_id: "billing".into(),
                state: "Stable".into(),
                protocol: "range".into(),
                members: vec![member("a"), member("b")],
            },
            partitions: (0..4).map(partition).collect(),
            starts: BTreeMap::new(),
            samples: vec![sample; 6],
            sampled: (0..4).map(sampled).collect(),
            unstable: BTreeMap::new(),
            throttled_clients: BTreeSet::new(),
        }
    }

    /// The group is at the end of all partitions but the first, which gets these offsets.
    fn only_first(&mut self, committed: Option<i64>, start: i64) {
        self.partitions
            .iter_mut()
            .for_each(|it| it.committed = Some(Offset(1000)));
        self.partitions[0].committed = committed.map(Offset);
        self.starts.insert(("orders".into(), 0), Offset(start));
    }

    fn consuming(&mut self, rate: f64) {
        self.samples.iter_mut().for_each(|it| it.consumed = rate);
    }
}

/// The cause after this change, and the summary with the evidence.
fn diagnosed(change: impl FnOnce(&mut Case)) -> (Cause, String) {
    let mut case = Case::lagging();
    change(&mut case);
    let evidence = Evidence {
        group: &case.group,
        partitions: &case.partitions,
        starts: case.starts,
        samples: case.samples,
        sampled: case.sampled,
        unstable: case.unstable,
        throttled_clients: case.throttled_clients,
    };
    let diagnosis = evidence.diagnosis();
    let text = format!("{} {}", diagnosis.summary, diagnosis.evidence.join(" "));
    (diagnosis.cause, text)
}

#[track_caller]
fn assert_cause(expected: Cause, mentions: &str, change: impl FnOnce(&mut Case)) {
    let (cause, text) = diagnosed(change);
    assert_eq!(cause, expected, "{text}");
    assert!(text.contains(mentions), "{text}");
}

#[test]
fn without_evidence_the_cause_is_unknown() {
    assert_cause(Cause::Unknown, "400 records behind", |_| {});
    assert_cause(Cause::Unknown, "too little history", |it| {
        it.samples.clear()
    });
}

#[test]
fn the_delay_of_commits_is_no_lag() {
    assert_cause(Cause::KeepingUp, "keeping up", |case| {
        (case.partitions.iter_mut()).for_each(|it| it.behind = Some(Duration::from_secs(4)));
    });
    assert_cause(Cause::NoCommits, "unknown", |case| {
        case.partitions
            .iter_mut()
            .for_each(|it| it.committed = None);
    });
}

#[test]
fn a_group_without_members_may_still_be_read() {
    let leave =
        |case: &mut Case| (case.group.members, case.group.state) = (Vec::new(), "Empty".into());
    assert_cause(Cause::Unknown, "about as fast", leave);
    assert_cause(Cause::NoMembers, "written 60 s ago", |case| {
        leave(case);
        case.consuming(0.0);
    });
    let reset_once = |case: &mut Case| {
        leave(case);
        case.consuming(0.0);
        case.samples.last_mut().unwrap().consumed = 2.0;
    };
    assert_cause(Cause::NoMembers, "written 60 s ago", reset_once);
}

#[test]
fn causes_in_the_cluster_are_named() {
    assert_cause(Cause::OfflinePartition, "no leader", |case| {
        case.partitions[1].end = Err(ClientError::Invalid("no leader".into()));
    });
    let open_at = |offset| {
        move |case: &mut Case| {
            case.unstable
                .insert(("orders".into(), 2), (offset, Some("cashier".into())));
        }
    };
    assert_cause(
        Cause::OpenTransaction,
        "orders-2 waits at offset 900 for the transaction of cashier",
        open_at(900),
    );
    assert_cause(Cause::Unknown, "", open_at(990));
    assert_cause(Cause::Quota, "client ID b", |it| {
        it.throttled_clients = ["b".into()].into()
    });
    assert_cause(Cause::Unknown, "", |it| {
        it.throttled_clients = ["c".into()].into()
    });
}

#[test]
fn causes_in_the_members_are_named() {
    let rebalances = |count| {
        move |case: &mut Case| {
            case.samples[..count]
                .iter_mut()
                .for_each(|it| it.has_rebalanced = true);
        }
    };
    assert_cause(Cause::Rebalancing, "3 of the last 6 samples", rebalances(3));
    assert_cause(Cause::Unknown, "", rebalances(2));
    assert_cause(Cause::UnassignedPartition, "orders-3", |it| {
        it.partitions[3].member_id = None
    });
    assert_cause(Cause::StalledMember, "member b on 10.0.0.7", |it| {
        it.sampled[2].stalled_ms = 50_000
    });
}

#[test]
fn rates_tell_a_hot_partition_from_slow_and_fast_consumers() {
    assert_cause(Cause::HotPartition, "orders-1 gets far more", |case| {
        case.partitions[1].end = Ok(Offset(9000));
        case.sampled[1].produced = 34.0;
    });
    assert_cause(
        Cause::SlowConsumers,
        "write 40 records/s, and the group reads 20",
        |it| it.consuming(20.0),
    );
    assert_cause(Cause::CatchingUp, "about 10 s more", |it| {
        it.consuming(80.0)
    });
}

#[test]
fn offsets_that_are_missing_or_outside_the_log_are_named() {
    for (committed, start, cause, mentions) in [
        (None, 0, Cause::NoCommits, "orders-0 has records"),
        (None, 1000, Cause::KeepingUp, "keeping up"),
        (Some(5000), 0, Cause::OffsetOutOfRange, "ends at 1000"),
        (Some(10), 1000, Cause::OffsetOutOfRange, "before 1000"),
        (Some(10), 990, Cause::StalledMember, "before 990"),
    ] {
        assert_cause(cause, mentions, |case| {
            case.only_first(committed, start);
            case.sampled[0].stalled_ms = 50_000;
        });
    }
    assert_cause(Cause::DeletedTopic, "orders has been deleted", |case| {
        case.partitions[0].end = Err(ClientError::Topic {
            topic: "orders".into(),
            code: ErrorCode::UnknownTopicOrPartition,
            message: String::new(),
        });
    });
}

#[test]
fn a_timestamp_in_the_future_hides_no_stall() {
    assert_cause(Cause::StalledMember, "hasn't moved for 50 s", |case| {
        case.only_first(Some(0), 0);
        case.partitions[0].behind = Some(Duration::from_nanos(1));
        case.sampled[0].stalled_ms = 50_000;
        case.samples.last_mut().unwrap().behind_ms = 50_000;
    });
}

/// The group has committed everything five times at this interval, and nothing in the seconds since.
fn committing(case: &mut Case, interval: u64, since: u64) {
    let sample = |second: u64| {
        let waited = second - (second / interval).min(5) * interval;
        LagSample {
            time: Timestamp(1000 * second as i64),
            behind_ms: 1000 * waited,
            produced: 40.0,
            consumed: if waited == 0 {
                8.0 * interval as f64
            } else {
                0.0
            },
            ..LagSample::default()
        }
    };
    case.samples = (5..=5 * interval + since).step_by(5).map(sample).collect();
    for (partition, sampled) in case.partitions.iter_mut().zip(&mut case.sampled) {
        (partition.behind, sampled.stalled_ms) =
            (Some(Duration::from_secs(since + 8)), 1000 * since);
    }
}

#[test]
fn a_group_that_commits_rarely_has_stopped_only_when_a_commit_is_overdue() {
    for interval in [30, 60, 180] {
        for since in (0..=interval).step_by(5) {
            assert_cause(Cause::KeepingUp, "", |it| committing(it, interval, since));
            assert_cause(Cause::KeepingUp, "", |it| {
                committing(it, interval, since);
                (it.group.members, it.group.state) = (Vec::new(), "Empty".into());
            });
            assert_cause(Cause::Unknown, "about as fast", |it| {
                committing(it, interval, since);
                it.partitions[0].behind = Some(Duration::from_secs(3600));
            });
        }
        assert_cause(Cause::StalledMember, "", |it| {
            committing(it, interval, interval * 3 / 2)
        });
    }
}
