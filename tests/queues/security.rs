//! Quotas, the audit, and a worker's rights. The rights for each API are tested with those of all other APIs.

use klamm::model::queue::AcknowledgeType::*;
use klamm::protocol::delete_share_group_offsets as delete;
use klamm_harness::eventually;

use crate::groups::reset;
use crate::*;

#[test]
fn a_member_over_its_quota_locks_nothing_but_can_acknowledge() {
    let queue = Queue::start(&[]);
    let mut member = queue.join("a");
    queue.broker.connect().append(TOPIC, &[vec![b'x'; 900_000]]);
    queue.append(1);
    queue.run("quota set --client-id tests --consume 1KiB");
    assert_eq!(member.fetch(9), [(0..=0, 1)]);
    assert!(member.gets_nothing());
    member.acknowledge(0..=0, Accept);
    queue.run("quota set --client-id tests --consume unlimited");
    assert_eq!(member.fetch(9), [(1..=1, 1)]);
}

#[test]
fn reads_resets_and_deletions_are_audited() {
    let queue = Queue::start_with(setup().with("audit.enabled", true), &[]);
    let mut member = queue.join("a");
    queue.append(1);
    member.fetch(1);
    reset(&mut member, 0);
    member.heartbeat(-1);
    reset(&mut member, 1);
    member.wire.call::<delete::Api>(&delete::Request {
        group_id: GROUP.into(),
        topics: vec![delete::RequestTopic {
            topic_name: TOPIC.into(),
        }],
    });
    queue.run("group delete workers");
    eventually("the last event is written", || {
        queue
            .try_run("audit")
            .is_ok_and(|it| it.contains("delete_group"))
    });
    let events = queue.run("audit");
    for parts in [
        [" read ", "topic=jobs", "User:ANONYMOUS"],
        [
            "reset_share_offsets group=workers",
            "jobs-0",
            "NON_EMPTY_GROUP",
        ],
        ["reset_share_offsets group=workers", "jobs-0", "-> ok"],
        ["delete_share_offsets group=workers", "jobs", "-> ok"],
    ] {
        let matches = |line: &str| parts.iter().all(|it| line.contains(it));
        assert!(events.lines().any(matches), "{parts:?} in\n{events}");
    }
}

#[test]
fn a_worker_with_only_a_readers_rights_is_safe_or_refuses_to_start() {
    let setup = setup()
        .with("listeners.native.authentication", r#""none,scram""#)
        .with("security.authorization", r#""acls""#)
        .with("security.super_users", r#""User:ANONYMOUS""#);
    let (queue, dir) = (Queue::start_with(setup, &[]), tempfile::tempdir().unwrap());
    let profile = dir.path().join("ann").display().to_string();
    queue.run(&format!(
        "user create ann --consume jobs --group jobs --group taken --out {profile}"
    ));
    let work = |group| {
        queue.try_run(&format!(
            "queue work jobs -g {group} --profile {profile} --until-empty -- sh -c cat; exit 65"
        ))
    };
    queue.append(2);
    assert_eq!(work("jobs").unwrap(), "jobjob");
    assert!(
        queue
            .run("queue describe jobs")
            .contains("2 dead letters in dlq.jobs")
    );

    queue.run("topic create dlq.taken -c errors.deadletterqueue.group.enable=true");
    let error = work("taken").unwrap_err();
    assert!(
        error.contains("skipping or dropping jobs") && error.contains("dlq.taken"),
        "{error}"
    );
}
