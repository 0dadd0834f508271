//! The cut-over waits for the members of share groups, and copies their configs and start offsets.

use super::*;

const CHECK: [&str; 4] = ["cutover", "--check", "--quiet", "0s"];

fn run(node: &Node, line: &str) -> String {
    let output = klamm()
        .args(line.split(' '))
        .env("KLAMM_BOOTSTRAP", &node.address)
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// The group `jobs` has finished the first two of four records at the source.
fn half_done() -> Pair {
    let pair = Pair::start();
    let mut source = wire(&pair.source);
    source.create_topic("jobs", 1, &[]);
    source.append("jobs", &["a", "b", "c", "d"]);
    assert_eq!(run(&pair.source, "queue work jobs -n 2 -- cat"), "ab");
    pair
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_group_continues_at_the_target_with_its_configs() {
    let pair = half_done();
    run(
        &pair.source,
        "topic create dlq.jobs -c errors.deadletterqueue.group.enable=true",
    );
    run(&pair.source, "topic create other");
    run(
        &pair.target,
        "config set --group jobs klamm.share.retry.backoff.ms=777",
    );
    let (mirror, (source, _)) = (pair.mirror(".*jobs"), pair.clients().await);
    let _unrelated = source.queue_consumer("other", &["other"]).await.unwrap();
    let member = source.queue_consumer("jobs", &["jobs"]).await.unwrap();
    mirror.expect(&CHECK, 3, "group jobs: reads at the source");
    member.close().await;
    mirror.expect(&["status"], 0, "copied at the cut-over");
    source
        .queue_consumer("new", &["jobs"])
        .await
        .unwrap()
        .close()
        .await;
    mirror.expect(&["status"], 0, "group new: the source has no start offset");
    mirror.expect(&CHECK, 3, "group new: could skip records");
    run(
        &pair.source,
        "config set --group new share.auto.offset.reset=earliest",
    );

    mirror.cut_over();
    let configs = run(&pair.target, "config show --group jobs");
    for value in ["dlq.jobs", "read_committed", "777"] {
        assert!(configs.contains(value), "{configs}");
    }
    assert_eq!(run(&pair.target, "queue work jobs -n 1 -- cat"), "c");
    mirror.cut_over();
    assert_eq!(run(&pair.target, "queue work jobs -n 1 -- cat"), "d");
}

#[test]
fn a_group_of_the_same_name_at_the_target_is_never_overwritten() {
    let pair = half_done();
    let mirror = pair.mirror("jobs");
    mirror.copy();
    run(
        &pair.target,
        "group reset jobs -t jobs --to-latest --execute",
    );
    mirror.expect(&CHECK, 3, "another kind of group");
    run(&pair.target, "group delete jobs");
    assert_eq!(run(&pair.target, "queue work jobs -n 3 -- cat"), "abc");
    mirror.expect(&CHECK, 3, "has its own offsets at the target, and is ahead");
    mirror.with(&["--keep-offsets", "jobs"]).cut_over();
    assert_eq!(run(&pair.target, "queue work jobs -n 1 -- cat"), "d");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_has_had_no_record_yet_gets_the_first_one_after_the_cut_over() {
    let pair = Pair::start();
    wire(&pair.source).create_topic("jobs", 1, &[]);
    let (source, target) = pair.clients().await;
    source
        .queue_consumer("jobs", &["jobs"])
        .await
        .unwrap()
        .close()
        .await;
    pair.mirror("jobs").cut_over();
    wire(&pair.target).append("jobs", &["first"]);
    let mut member = target.queue_consumer("jobs", &["jobs"]).await.unwrap();
    assert_eq!(
        member
            .receive(1, klamm_harness::WAIT_MAX)
            .await
            .unwrap()
            .len(),
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_names_dead_letters_that_stay_behind_and_jobs_that_will_repeat() {
    let pair = half_done();
    run(&pair.source, "topic create dlq.jobs");
    let (source, _) = pair.clients().await;
    let mut member = source.queue_consumer("jobs", &["jobs"]).await.unwrap();
    let jobs = member.receive(2, klamm_harness::WAIT_MAX).await.unwrap();
    member
        .acknowledge(&jobs[1..], klamm::client::AcknowledgeType::Accept)
        .await
        .unwrap();
    let mirror = pair.mirror("jobs");
    mirror.copy();
    mirror.expect(&["status"], 0, "unless you mirror dlq.jobs too");
    mirror.expect(&["status"], 0, "up to 1 finished record again");
}

#[test]
fn a_partition_that_was_added_after_the_last_member_left_starts_at_its_first_record() {
    let pair = half_done();
    run(
        &pair.source,
        "config set --group jobs share.auto.offset.reset=latest",
    );
    run(&pair.source, "topic alter jobs --partitions 2");
    let batch = klamm_harness::batches::timed(&[(klamm::model::Timestamp::now().0, "e")]);
    assert!(
        wire(&pair.source)
            .produce("jobs", 1, -1, batch)
            .error_code
            .is_ok()
    );
    pair.mirror("jobs").cut_over();
    let described: serde_json::Value =
        serde_json::from_str(&run(&pair.target, "queue describe jobs -o json")).unwrap();
    assert_eq!(described["partitions"][1]["start"], 0);
}
