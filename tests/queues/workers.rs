//! `klamm queue`.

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
    for (program, cause) in [
        ("./missing", "no such executable"),
        ("false", "can't take dead letters"),
    ] {
        let error = queue
            .try_run(&format!("queue work jobs -g workers -n 1 -- {program}"))
            .unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(queue.join("a").fetch(1), [(0..=0, 1)]);
}
