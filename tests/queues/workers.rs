//! `klamm queue`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use klamm_harness::eventually;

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
        ("false", "can't take dead letters"),
    ] {
        let error = queue
            .try_run(&format!("queue work jobs -g workers -n 1 -- {program}"))
            .unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(queue.join("a").fetch(1), [(0..=0, 1)]);
}

#[test]
fn a_redrive_stops_at_a_dead_letter_of_a_deleted_topic_and_continues_there() {
    let queue = Queue::start(&[]);
    for (count, topic) in (1..).zip(["kept", "recreated", "gone"]) {
        queue.run(&format!("topic create {topic}"));
        queue.broker.connect().append(topic, &["job"]);
        queue.run(&format!(
            "queue work {topic} -g workers -n 1 -- sh -c exit 65"
        ));
        eventually("it is a dead letter", || {
            queue.described()["dead_letters"] == count
        });
    }
    let stops_at = |partition, left| {
        let error = queue.try_run("queue redrive workers").unwrap_err();
        assert!(error.contains(partition), "{error}");
        assert_eq!(queue.described()["dead_letters"], left);
    };
    queue.run("topic delete recreated");
    queue.run("topic delete gone");
    stops_at("recreated-0", 2);
    queue.run("topic create recreated");
    queue.run("queue reset workers -t recreated --to-earliest --execute");
    stops_at("gone-0", 1);
    queue.run("queue redrive workers --skip-unknown");
    assert_eq!(queue.described()["dead_letters"], 0);
    for topic in ["kept", "recreated"] {
        assert_eq!(
            queue.run(&format!("queue work {topic} -g workers -n 1 -- cat")),
            "job"
        );
    }
}
