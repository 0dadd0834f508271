//! `klamm queue work`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use klamm::model::queue::AcknowledgeType::Accept;
use klamm_harness::eventually;
use klamm_harness::wait::retry;
use rustix::process::Signal;

use crate::*;

#[test]
fn failing_jobs_become_dead_letters_and_succeed_after_a_redrive() {
    let queue = Queue::start(&["share.delivery.count.limit=2"]);
    queue.broker.connect().append(TOPIC, &["0", "1", "65"]);
    let work = |count, script| {
        queue.run(&format!(
            "queue work jobs -g workers -n {count} -- sh -c {script}"
        ))
    };
    let output = work(
        4,
        "read -r code; echo $code/$KLAMM_DELIVERY_COUNT; exit $code",
    );
    let mut lines = Vec::from_iter(output.lines());
    lines.sort();
    assert_eq!(lines, ["0/1", "1/1", "1/2", "65/1"]);
    eventually("both are dead letters", || {
        queue.described()["dead_letters"] == 2
    });
    assert_eq!(
        queue.run("queue redrive workers"),
        "redrove 2 dead letters\n"
    );
    assert_eq!(
        queue.run("queue redrive workers"),
        "redrove 0 dead letters\n"
    );
    assert!(["651", "165"].contains(&&*work(2, "cat")));
    assert_eq!(
        Vec::from_iter(queue.run("queue list").split_whitespace())[4..],
        ["workers", "0", "0", "0"]
    );
}

#[test]
fn a_job_may_take_longer_than_its_lock() {
    let queue = Queue::start(&["share.record.lock.duration.ms=4000"]);
    queue.append(1);
    queue.run("queue work jobs -g workers -n 1 -- sleep 5");
    assert_eq!(queue.described()["unfinished"], 0);
}

#[test]
fn a_worker_that_is_set_up_wrongly_takes_no_record() {
    let queue = Queue::start(&[]);
    queue.append(1);
    queue.run("topic create dlq.workers");
    let dir = tempfile::tempdir().unwrap();
    let script = |name, text, mode| {
        let path = dir.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        path.display().to_string()
    };
    for (program, cause) in [
        ("./missing", "no such executable"),
        (&script("a", "#!/bin/sh\n", 0o644), "chmod +x"),
        (&script("b", "#!/usr/bin/env sh\r\n", 0o755), "CRLF"),
        (&script("c", "#! /bin/missing -e\n", 0o755), "interpreter"),
        (
            &script("d", "#!/usr/bin/env python9\n", 0o755),
            "interpreter",
        ),
        ("false", "can't take dead letters"),
    ] {
        let error = queue
            .try_run(&format!("queue work jobs -g workers -n 1 -- {program}"))
            .unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(queue.join("a").fetch(1), [(0..=0, 1)]);
}

/// Says that it runs, and then outlasts any test in a child process.
const ENDLESS: &str = "sh -c echo started $KLAMM_DELIVERY_COUNT >&2; sleep 900 | cat";
const ENDLESS_IN_OWN_GROUP: &str = "sh -c timeout 900 sh -ec 'echo started >&2; sleep 900'; true";

#[test]
fn a_connection_that_holds_a_lock_is_not_idle() {
    let setup = setup().with("listeners.kafka.idle_timeout_ms", 1000);
    let queue = Queue::start_with(setup, &["share.record.lock.duration.ms=3600000"]);
    queue.append(1);
    let mut member = queue.join("a");
    member.fetch(1);
    for _ in 0..2 {
        queue
            .broker
            .connect_kafka()
            .expect_close("the idle timeout");
    }
    member.acknowledge(0..=0, Accept);
}

#[test]
fn a_worker_follows_new_partitions_and_a_topic_that_is_created_again() {
    let queue = Queue::start(&["share.heartbeat.interval.ms=2000"]);
    let worker = queue.spawn("queue work jobs -g workers -- sh -c echo $(cat) is done >&2");
    let send = |partition, value: &str| {
        let batch = klamm_harness::batches::batch(&[value]);
        assert_eq!(
            queue
                .broker
                .connect()
                .produce(TOPIC, partition, -1, batch)
                .error_code,
            ErrorCode::None
        );
        worker.wait_for_log(&format!("{value} is done"));
    };
    send(0, "first");
    queue.run("topic alter jobs --partitions 2");
    send(1, "second");
    queue.run("topic delete jobs");
    queue.run("topic create jobs");
    send(0, "third");
}

#[test]
fn a_job_and_its_children_end_with_their_worker() {
    for job in [
        ENDLESS,
        &format!("timeout 900 {ENDLESS}"),
        ENDLESS_IN_OWN_GROUP,
    ] {
        let queue = Queue::start(&[]);
        queue.append(1);
        let mut worker = queue.spawn(&format!("queue work jobs -g workers -- {job}"));
        worker.wait_for_log("started");
        worker.signal(Signal::KILL);
        assert!(!worker.wait().success());
    }
}

#[test]
fn a_job_that_outlives_its_worker_still_gets_its_whole_input() {
    let queue = Queue::start(&[]);
    queue.broker.connect().append(TOPIC, &[vec![b'x'; 600_000]]);
    let escape = "exec 3<&0; setsid sh -c 'kill -9 $0; echo read $(wc -c <&3) >&2' $PPID & wait";
    let worker = queue.spawn(&format!("queue work jobs -g workers -- sh -c {escape}"));
    assert_eq!(worker.wait_for_log("read ").trim(), "read 600000");
}

#[test]
fn a_job_ends_with_its_lock() {
    let queue = Queue::start(&["share.record.lock.duration.ms=3600000"]);
    queue.append(1);
    let mut worker = queue.spawn(&format!("queue work jobs -g workers -n 1 -- {ENDLESS}"));
    worker.wait_for_log("started");
    queue.broker.kill();
    worker.wait_for_log("its lock is lost");
    worker.signal(Signal::KILL);
    worker.wait();

    let queue = Queue::start(&[
        "share.record.lock.duration.ms=1000",
        "share.renew.acknowledge.enable=false",
    ]);
    queue.append(1);
    let mut worker = queue.spawn(&format!("queue work jobs -g workers -n 1 -- {ENDLESS}"));
    worker.wait();
    assert!(worker.log().contains("it has expired"), "{}", worker.log());
}

#[test]
fn a_second_signal_kills_the_job_and_costs_it_no_attempt() {
    let queue = Queue::start(&[]);
    queue.append(1);
    let mut worker = queue.spawn(&format!("queue work jobs -g workers -- {ENDLESS}"));
    worker.wait_for_log("started 1");
    worker.signal(Signal::INT);
    worker.wait_for_log("a second signal");
    worker.signal(Signal::TERM);
    assert_eq!(worker.wait().code(), Some(130));
    assert_eq!(queue.crash().join("a").fetch(1), [(0..=0, 1)]);
}

#[test]
fn a_program_that_vanishes_costs_no_attempt() {
    let (queue, dir) = (Queue::start(&[]), tempfile::tempdir().unwrap());
    let program = dir.path().join("job");
    std::os::unix::fs::symlink("/bin/rm", &program).unwrap();
    queue.append(2);
    let error = queue
        .try_run(&format!(
            "queue work jobs -g workers -- {0} {0}",
            program.display()
        ))
        .unwrap_err();
    assert!(error.contains("can't run"), "{error}");
    assert_eq!(queue.join("a").fetch(9), [(1..=1, 1)]);
}

#[test]
fn a_job_that_times_out_fails_even_if_it_exits_with_0() {
    let queue = Queue::start(&["share.delivery.count.limit=1"]);
    queue.append(1);
    let child = "trap 'sleep 0.2; echo tidy >&2; exit' TERM; sleep 900 & wait";
    let job = format!("sh -c trap 'exit 0' TERM; ({child}) & wait");
    let mut worker = queue.spawn(&format!(
        "queue work jobs -g workers --timeout 2s --until-empty -- {job}"
    ));
    assert!(worker.wait().success());
    assert!(
        ["longer than --timeout", "tidy"]
            .iter()
            .all(|text| worker.log().contains(text)),
        "{}",
        worker.log()
    );
    assert_eq!(queue.described()["dead_letters"], 1);
}

#[test]
fn the_children_of_a_failed_job_are_killed_and_so_is_a_job_that_wants_the_terminal() {
    // Repeatedly, since the guard may still be starting.
    for job in [
        "sleep 900 & exit 1",
        "trap '' TTIN; while sleep 0.1; do kill -s CONT 0; kill -s TTIN 0; done",
    ] {
        let queue = Queue::start(&[]);
        queue.append(1);
        let mut worker = queue.spawn(&format!("queue work jobs -g workers -n 1 -- sh -c {job}"));
        assert!(worker.wait().success());
        assert!(
            worker.log().contains("failed in delivery 1"),
            "{}",
            worker.log()
        );
    }
}

#[test]
fn jobs_run_at_once_and_the_worker_exits_after_the_last_retry() {
    let (queue, dir) = (Queue::start(&[]), tempfile::tempdir().unwrap());
    queue.append(3);
    let meet = format!(
        "cd {}; touch $KLAMM_OFFSET; until [ $(ls | wc -l) = 3 ]; do sleep 0.02; done",
        dir.path().display()
    );
    let job = format!("sh -c {meet}; printf $KLAMM_DELIVERY_COUNT; [ $KLAMM_DELIVERY_COUNT = 2 ]");
    let output = queue.run(&format!(
        "queue work jobs -g workers -P 3 --until-empty -- {job}"
    ));
    assert_eq!(
        (output.matches('1').count(), output.matches('2').count()),
        (3, 3)
    );
    queue.append(5);
    assert_eq!(
        queue.run("queue work jobs -g workers -P 3 -n 4 -- cat"),
        "job".repeat(4)
    );
}

#[test]
fn headers_and_the_timestamp_are_in_the_environment() {
    let (queue, before) = (Queue::start(&[]), Timestamp::now().0);
    queue.write(
        "k",
        &[
            ("trace-id", "$(a) b"),
            ("x=y", "1"),
            ("nul", "\0"),
            ("huge", &"h".repeat(200_000)),
        ],
    );
    let mut worker = command(
        &queue.broker.address.to_string(),
        "queue work jobs -g workers -n 1 -- env",
    );
    let output = worker.env("KLAMM_HEADER_STALE", "1").output().unwrap();
    let environment = String::from_utf8(output.stdout).unwrap();
    let headers = Vec::from_iter(
        environment
            .lines()
            .filter(|line| line.starts_with("KLAMM_HEADER_")),
    );
    assert_eq!(
        headers,
        ["KLAMM_HEADER_TRACE_ID=$(a) b", "KLAMM_HEADER_X_Y=1"]
    );
    let timestamp = environment
        .lines()
        .find_map(|line| line.strip_prefix("KLAMM_TIMESTAMP="));
    assert!((before..=Timestamp::now().0).contains(&timestamp.unwrap().parse().unwrap()));
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("runs without KLAMM_HEADER_NUL and other headers")
    );
}

#[test]
fn values_are_decoded_by_their_schema_and_a_missing_registry_costs_no_attempt() {
    let (queue, dir) = (Queue::start(&[]), tempfile::tempdir().unwrap());
    let (schema, registry) = (
        dir.path().join("job.avsc"),
        format!("--registry http://{}", http_address(&queue.broker)),
    );
    fs::write(
        &schema,
        r#"{"type":"record","name":"Job","fields":[{"name":"n","type":"int"}]}"#,
    )
    .unwrap();
    queue.run(&format!(
        "schema register jobs-value {} {registry}",
        schema.display()
    ));
    queue.broker.connect().append(
        TOPIC,
        &[&b"\0\0\0\0\x01\x0e"[..], b"\0\0\0\0\x01", b"plain"],
    );
    let work = |registry| {
        let job = "sh -c echo $KLAMM_DELIVERY_COUNT $(cat)";
        queue.try_run(&format!(
            "queue work jobs -g workers --decode --until-empty {registry} -- {job}"
        ))
    };
    let nowhere = format!("--registry http://{}", klamm_harness::node::free_address());
    assert!(work(&nowhere).unwrap_err().contains("--registry"));
    assert_eq!(work(&registry).unwrap(), "1 {\"n\":7}\n1 plain\n");
    assert_eq!(queue.described()["dead_letters"], 1);
}

#[test]
fn a_timeout_ends_children_that_have_a_process_group_of_their_own() {
    let queue = Queue::start(&[]);
    queue.append(1);
    let mut worker = queue.spawn(&format!(
        "queue work jobs -g workers --timeout 2s -n 1 -- {ENDLESS_IN_OWN_GROUP}"
    ));
    assert!(worker.wait().success());
    assert!(worker.log().contains("started"), "{}", worker.log());
}

#[test]
fn last_retries_run_one_at_a_time() {
    let (queue, dir) = (
        Queue::start(&["share.delivery.count.limit=2"]),
        tempfile::tempdir().unwrap(),
    );
    queue.append(3);
    let alone = format!(
        "cd {}; mkdir busy && sleep 0.3 && rmdir busy",
        dir.path().display()
    );
    let job = format!("sh -c [ $KLAMM_DELIVERY_COUNT = 2 ] || exit; {alone}");
    queue.run(&format!(
        "queue work jobs -g workers -P 3 --until-empty -- {job}"
    ));
    assert_eq!(queue.described()["done"], 3);
}

#[test]
fn an_output_that_nobody_reads_costs_no_attempt() {
    let queue = Queue::start(&[]);
    queue.append(1);
    let (_, closed) = std::io::pipe().unwrap();
    let mut worker = command(
        &queue.broker.address.to_string(),
        "queue work jobs -g workers --until-empty -- cat",
    );
    let output = worker.stdout(closed).output().unwrap();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("nobody reads"));
    assert_eq!(queue.join("a").fetch(9), [(0..=0, 1)]);
}

#[test]
fn a_worker_that_is_stopped_before_the_queue_is_empty_says_so() {
    let queue = Queue::start(&[]);
    queue.append(2);
    let job = "sh -c for signal in STOP TERM INT CONT; do kill -s $signal $PPID; done; sleep 1";
    let mut worker = queue.spawn(&format!(
        "queue work jobs -g workers --until-empty -- {job}"
    ));
    assert_eq!(worker.wait().code(), Some(130));
    assert_eq!(queue.described()["done"], 1);
}

#[test]
fn a_group_that_was_only_reset_gets_safe_configs() {
    let queue = Queue::start(&[]);
    queue.append(1);
    queue.run("queue reset workers -t jobs --to-earliest --execute");
    queue.run("queue work jobs -g workers --until-empty -- sh -c exit 65");
    assert_eq!(queue.described()["dead_letters"], 1);
}

#[test]
fn a_worker_names_what_keeps_jobs_from_it_or_from_their_end() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.append(3);
    queue.run("topic delete-records jobs --before end --execute");
    queue.run("topic create dlq.workers");
    let worker = queue.spawn("queue work jobs -g workers -- true");
    worker.wait_for_log("dlq.workers can't take dead letters");
    worker.wait_for_log("has deleted up to 3 records");
    retry("the worker joins", || {
        queue.try_run("queue describe workers")
    });
    queue.append(1);
    eventually("the worker runs", || queue.described()["done"] == 1);
    queue.broker.kill();
    worker.wait_for_log("waiting for jobs");
}
