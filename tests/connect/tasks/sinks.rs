//! A sink is a member of its group, and follows its topics.

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm::model::{BrokerId, Offset};
use klamm_harness::eventually;
use serde_json::{Value, json};

use super::{Site, numbers, sink_offset};

fn members<Brokers>(site: &Site<Brokers>) -> Vec<usize> {
    let group = site.admin(async |admin| admin.group_members("connect-c").await);
    let members = group.into_iter().flat_map(|group| group.members);
    members.map(|member| member.owns.len()).collect()
}

#[test]
fn a_successor_takes_over_without_waiting_for_the_session_of_a_killed_task() {
    let mut site = Site::start_cluster();
    site.create_topic("t", &[]);
    site.connect.produce("t", ["a"]);
    site.connect
        .start("c", &site.sink(json!({ "topics": "t", "klamm.node": 3 })));
    site.await_offset("c", 1);
    site.brokers.node(BrokerId(3)).kill();
    site.connect
        .start("c", &site.sink(json!({ "topics": "t", "klamm.node": 1 })));
    site.connect.produce("t", ["b"]);
    assert_eq!(site.await_output(2), ["a", "b"]);
}

#[test]
fn tasks_share_the_partitions_and_repeat_no_record_when_their_number_changes() {
    let site = Site::start();
    site.connect.create_topic("t", 4);
    let mut produced = 0;
    for (tasks, shares) in [(1, vec![4]), (4, vec![1; 4]), (2, vec![2; 2])] {
        site.connect.start(
            "c",
            &site.sink(json!({ "topics": "t", "tasks.max": tasks })),
        );
        let values = numbers(produced..produced + 100);
        let records = values.iter().zip(0..).map(|(value, n)| {
            ProducerRecord::to("t")
                .partition(n % 4)
                .value(value.as_bytes())
        });
        site.connect.produce_records(records);
        produced += 100;
        eventually("the group has rebalanced", || members(&site) == shares);
        site.await_output(produced);
    }
    let mut lines = site.await_output(produced);
    lines.sort_by_key(|line| line.parse::<usize>().unwrap());
    assert_eq!(lines, numbers(0..produced));
}

#[test]
fn a_pattern_follows_topics_and_partitions_but_matches_no_internal_topic() {
    let site = Site::start();
    site.connect
        .start("c", &site.sink(json!({ "topics.regex": ".*" })));
    site.create_topic("first", &[]);
    site.connect.produce("first", ["a", "b"]);
    site.await_output(2);
    site.create_topic("second", &[]);
    site.connect.produce("second", ["c"]);
    site.await_output(3);
    site.admin(async |admin| admin.create_partitions("second", 2).await);
    site.connect
        .produce_records([ProducerRecord::to("second").partition(1).value(b"d")]);
    site.await_output(4);
    // The offsets of the deleted topic don't apply to the new one.
    site.admin(async |admin| admin.delete_topic("first").await);
    site.create_topic("first", &[]);
    site.connect.produce("first", ["e", "f", "g"]);
    assert_eq!(site.await_output(7), ["a", "b", "c", "d", "e", "f", "g"]);
    eventually("it reads three partitions", || members(&site) == [3]);
}

#[test]
fn the_offset_passes_aborted_records_and_can_be_altered_and_reset() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.connect.produce("t", ["a", "b"]);
    site.runtime.block_on(async {
        let transaction = site
            .client
            .producer(ProducerConfig::default())
            .begin()
            .await
            .unwrap();
        let sent = transaction
            .send(ProducerRecord::to("t").value(b"aborted"))
            .await;
        sent.unwrap().await.unwrap();
        transaction.abort().await.unwrap();
    });
    site.connect
        .start("c", &site.sink(json!({ "topics": "t" })));
    site.await_offset("c", 4);
    site.change_offsets("c", "PATCH", &sink_offset("t", 1));
    site.await_offset("c", 4);
    site.change_offsets("c", "DELETE", &Value::Null);
    assert_eq!(site.await_output(5), ["a", "b", "b", "a", "b"]);
    site.connect.act("c", "stop");
    for invalid in [sink_offset("t", -1), sink_offset("missing", 0)] {
        assert_eq!(
            site.connect
                .request("PATCH", "/connectors/c/offsets", &invalid)
                .0,
            400
        );
    }
}

#[test]
fn offsets_can_be_altered_during_the_delay_of_the_first_rebalance() {
    let site = Site::start_with(&[("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "3000")]);
    site.create_topic("t", &[]);
    site.connect
        .start("c", &site.sink(json!({ "topics": "t" })));
    eventually("the task is joining", || members(&site).len() == 1);
    site.connect.act("c", "stop");
    site.connect
        .ok("PATCH", "/connectors/c/offsets", &sink_offset("t", 1));
    site.await_offset("c", 1);
}

#[test]
fn the_log_names_a_topic_that_the_sink_waits_for() {
    let site = Site::start();
    site.connect
        .start("c", &site.sink(json!({ "topics": "lnes" })));
    site.brokers.wait_for_log("waits for topic lnes");
}

#[test]
fn records_that_were_deleted_before_they_were_read_fail_the_task_unless_it_is_tolerant() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.connect
        .start("c", &site.sink(json!({ "topics": "t" })));
    site.await_offset("c", 0);
    site.connect.act("c", "pause");
    site.connect.await_tasks("c", "PAUSED");
    site.connect.produce("t", ["a", "b", "c"]);
    site.admin(async |admin| admin.delete_records("t", 0, Offset(2)).await);
    site.connect.act("c", "resume");
    let trace = site.connect.await_failure("c");
    assert!(
        trace.contains("offsets 0 to 1 of partition t-0 were deleted"),
        "{trace}"
    );
    site.connect.start(
        "c",
        &site.sink(json!({ "topics": "t", "errors.tolerance": "all" })),
    );
    assert_eq!(site.await_output(1), ["c"]);
    site.brokers
        .wait_for_log("were deleted before the connector read them");
}
