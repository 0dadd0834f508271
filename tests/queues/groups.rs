//! Start offsets, resets, and the names of groups.

use klamm::model::Offset;
use klamm::model::queue::AcknowledgeType::*;
use klamm::protocol::alter_share_group_offsets as alter;
use klamm_harness::batches::batch;
use klamm_harness::eventually;

use crate::*;

pub fn reset(member: &mut Member, offset: i64) -> ErrorCode {
    let partitions = vec![alter::RequestPartition {
        partition_index: 0,
        start_offset: Offset(offset),
    }];
    member
        .wire
        .call::<alter::Api>(&alter::Request {
            group_id: GROUP.into(),
            topics: vec![alter::RequestTopic {
                topic_name: TOPIC.into(),
                partitions,
            }],
        })
        .error_code
}

#[test]
fn only_an_empty_group_is_reset_or_deleted() {
    let queue = Queue::start(&[]);
    let mut member = queue.join("a");
    queue.append(5);
    member.fetch(9);
    member.acknowledge(0..=4, Accept);
    assert_eq!(reset(&mut member, 2), ErrorCode::NonEmptyGroup);
    assert!(
        queue
            .try_run("group delete workers")
            .unwrap_err()
            .contains("NON_EMPTY_GROUP")
    );
    member.heartbeat(-1);
    assert_eq!(reset(&mut member, 2), ErrorCode::None);
    let mut member = queue.join("b");
    assert_eq!(member.fetch(9), [(2..=4, 1)]);
    member.heartbeat(-1);
    queue.run("group delete workers");
    assert_eq!(queue.join("c").fetch(9), [(0..=4, 1)]);
}

#[test]
fn a_name_belongs_to_one_kind_of_group_at_a_time() {
    let queue = Queue::start(&[]);
    let commit = "group reset workers --topic jobs --to-earliest --execute";
    queue.join("a");
    let queue = queue.crash();
    eventually("the group is loaded", || {
        queue.try_run("queue describe workers").is_ok()
    });
    assert_eq!(queue.described()["members"][0]["member_id"], "a");
    let mut member = queue.join("a");
    member.heartbeat(-1);
    assert!(
        queue
            .try_run(commit)
            .unwrap_err()
            .contains("is a share group")
    );
    assert!(
        queue
            .try_run("consume jobs -g workers")
            .unwrap_err()
            .contains("INCONSISTENT_GROUP_PROTOCOL")
    );
    queue.run("group delete workers");
    queue.run(commit);
    assert_eq!(member.heartbeat(0).error_code, ErrorCode::GroupIdNotFound);
}

#[test]
fn latest_skips_nothing_after_a_crash_or_in_a_new_partition() {
    let queue = Queue::start(&["share.auto.offset.reset=latest"]);
    queue.append(2);
    let mut member = queue.join("a");
    eventually("the start is chosen", || {
        member.gets_nothing() && queue.described()["partitions"][0]["start"] == 2
    });
    queue.append(1);
    let queue = queue.crash();
    queue.run("topic alter jobs --partitions 2");
    queue
        .broker
        .connect()
        .produce(TOPIC, 1, -1, batch(&["job"]));
    let (mut a, mut b) = (queue.join("a"), queue.join("b"));
    b.partition = 1;
    assert_eq!(
        (a.fetch(9), b.fetch(9)),
        (vec![(2..=2, 1)], vec![(0..=0, 1)])
    );
}

#[test]
fn invalid_configs_are_refused_with_their_cause() {
    let queue = Queue::start(&["share.auto.offset.reset=by_duration:P1DT2H"]);
    queue.run("topic create dlq.workers");
    for (config, cause) in [
        (DEAD_LETTERS, "errors.deadletterqueue.group.enable=true"),
        ("errors.deadletterqueue.topic.name=jobs", "must begin with"),
        (
            "share.auto.offset.reset=by_duration:-PT1H",
            "by_duration:PT1H",
        ),
        ("share.delivery.count.limit=0", "at least 1"),
    ] {
        let error = queue
            .try_run(&format!("config set --group workers {config}"))
            .unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    queue.append(1);
    assert_eq!(queue.join("a").fetch(9), [(0..=0, 1)]);
}
