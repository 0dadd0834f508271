//! What operators see of share groups, and how they reset one.

use klamm::model::queue::AcknowledgeType::Accept;
use klamm_harness::{eventually, http};

use crate::*;

#[test]
fn groups_that_share_a_topic_count_only_their_own_dead_letters() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.run(&format!("config set --group others {DEAD_LETTERS}"));
    queue.append(3);
    queue.run("queue work jobs -g others -n 3 -- sh -c exit 65");
    queue.run("queue work jobs -g workers -n 1 -- sh -c exit 65");
    let has = |group, text| queue.run(&format!("queue describe {group}")).contains(text);
    eventually("each has its own", || {
        has("others", ", 3 dead letters") && has("workers", ", 1 dead letter")
    });
    assert_eq!(
        queue.run("queue redrive others"),
        "redrove 3 dead letters\n"
    );
    eventually("only one is left", || {
        has("others", ", 0 dead letters") && has("workers", ", 1 dead letter")
    });
}

#[test]
fn a_reset_is_previewed_and_needs_an_empty_share_group() {
    let queue = Queue::start(&[]);
    let refuses = |line, cause| {
        let error = queue.try_run(line).unwrap_err();
        assert!(error.contains(cause), "{error}");
    };
    queue.append(5);
    refuses("queue reset workers --to-earliest", "--topic");
    queue.run("queue reset workers --topic jobs --to-offset 1 --execute");
    let mut member = queue.join("a");
    assert_eq!(member.fetch(9), [(1..=4, 1)]);
    member.acknowledge(1..=4, Accept);
    refuses(
        "queue reset workers --shift-by -2 --execute",
        "stop its members",
    );
    member.heartbeat(-1);
    queue.run("queue reset workers --to-earliest");
    queue.run("queue reset workers --shift-by -2 --execute");
    assert_eq!(queue.join("b").fetch(9), [(3..=4, 1)]);

    queue.run("group reset readers --topic jobs --to-earliest --execute");
    refuses("queue reset readers --to-latest", "isn't a share group");
}

#[test]
fn the_lag_leaves_out_finished_records_behind_a_locked_one() {
    let queue = Queue::start(&[]);
    queue.append(5);
    let mut member = queue.join("a");
    member.fetch(3);
    member.acknowledge(1..=2, Accept);
    let expected = [
        r#"klamm_share_group_lag{group="workers",partition="0",topic="jobs"} 3"#,
        r#"klamm_share_group_lag_sum{group="workers",topic="jobs"} 3"#,
    ];
    eventually("the metrics have it", || {
        let (_, metrics) = http::get(http::http_address(&queue.broker), "/metrics");
        metrics
            .lines()
            .filter(|it| it.starts_with("klamm_share_group"))
            .eq(expected)
    });
    eventually("the list of groups has it", || {
        queue.run("group list --details").ends_with(" 3\n")
    });
}
