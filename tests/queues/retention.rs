//! Groups that keep their unfinished records from retention and compaction.

use klamm::model::queue::AcknowledgeType::Accept;
use klamm_harness::{batches, eventually};

use crate::*;

const HOLD: &str = "klamm.share.hold.ms=1h";
/// A topic that no group reads. When its records are gone, the others would be too.
const WITNESS: &str = "witness";
const EXPIRES: &str = "-c retention.ms=1 -c segment.ms=1";

fn eager() -> Setup {
    setup()
        .with("log.retention_check_interval_ms", 50)
        .with("log.cleaner_backoff_ms", 10)
}

impl Queue {
    /// Each record begins a segment.
    fn append_segments(&self, topic: &str, count: usize) {
        for _ in 0..count {
            let before = Timestamp::now().0;
            let batch = batches::timed(&[(before, "job")]);
            assert!(
                self.broker
                    .connect()
                    .produce(topic, 0, -1, batch)
                    .error_code
                    .is_ok()
            );
            eventually("the clock goes on", || Timestamp::now().0 > before + 2);
        }
    }

    fn offset(&self, topic: &str, special: i64) -> i64 {
        self.broker
            .connect()
            .offset_at(topic, Timestamp(special))
            .offset
            .0
    }

    fn log_start(&self) -> i64 {
        self.offset(TOPIC, -2)
    }

    fn let_retention_pass(&self) {
        for _ in 0..3 {
            self.append_segments(WITNESS, 1);
            eventually("the witness is empty", || {
                self.offset(WITNESS, -2) == self.offset(WITNESS, -1)
            });
        }
    }

    /// The group finishes the first two of five records, and then they all expire.
    fn expire_a_backlog(&self, configs: &str) {
        self.run(&format!("topic create {WITNESS} {EXPIRES} {configs}"));
        self.run(&format!("topic alter jobs -c segment.ms=1 {configs}"));
        self.append_segments(TOPIC, 5);
        self.run("queue work jobs -g workers -n 2 -- true");
        self.let_retention_pass();
        self.run(&format!("topic alter jobs {EXPIRES}"));
        eventually("the finished records are deleted", || self.log_start() >= 2);
        self.let_retention_pass();
        assert_eq!(self.log_start(), 2);
    }
}

#[test]
fn a_workers_group_keeps_its_waiting_jobs_through_a_crash_until_they_are_done() {
    let queue = Queue::start_with(eager(), &[]);
    queue.expire_a_backlog("");
    let queue = queue.crash();
    queue.let_retention_pass();
    assert_eq!(
        queue.run("queue work jobs -g workers --until-empty -- cat"),
        "job".repeat(3)
    );
    eventually("all are deleted", || queue.log_start() == 5);
}

#[test]
fn a_hold_ends_at_its_limits_and_with_its_group() {
    for release in [
        "config set --group workers klamm.share.hold.ms=1",
        "config set --group workers klamm.share.hold.bytes=0",
        "config set --group workers klamm.share.hold.ms=0",
        "group delete workers",
    ] {
        let queue = Queue::start_with(eager(), &[]);
        queue.expire_a_backlog("");
        queue.run(release);
        eventually(release, || queue.log_start() == 5);
    }
}

#[test]
fn a_hold_applies_to_the_bucket() {
    let bucket = tempfile::tempdir().unwrap();
    let setup = eager()
        .with("remote.url", format!("{:?}", bucket.path()))
        .with("remote.upload_interval_ms", 50)
        .with("remote.backlog_disk_percent_max", 100);
    let queue = Queue::start_with(setup, &[]);
    eventually("the bucket is reached", || {
        queue
            .try_run("topic alter jobs -c remote.storage.enable=true")
            .is_ok()
    });
    queue.expire_a_backlog("-c remote.storage.enable=true -c local.retention.ms=1");
    eventually("only the bucket has them", || queue.offset(TOPIC, -4) == 5);
    assert_eq!(
        queue.run("queue work jobs -g workers --until-empty -- cat"),
        "job".repeat(3)
    );
    eventually("all are deleted", || queue.log_start() == 5);
}

#[test]
fn compaction_spares_unfinished_records() {
    let queue = Queue::start_with(eager(), &[HOLD]);
    assert!(queue.join("a").gets_nothing());
    // From its start on, a node holds all that it should.
    let queue = queue.crash();
    let (mut member, mut wire) = (queue.join("a"), queue.broker.connect());
    queue.run(
        "topic alter jobs -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0",
    );
    for _ in 0..6 {
        let before = Timestamp::now().0;
        queue.write("a", &[]);
        eventually("the clock goes on", || Timestamp::now().0 > before + 50);
    }
    for offset in 0..6 {
        assert_eq!(member.fetch(1), [(offset..=offset, 1)]);
        member.acknowledge(offset..=offset, Accept);
        eventually("the finished records are compacted", || {
            wire.read_all(TOPIC, 0)[0].0 >= offset.min(4)
        });
        assert_eq!(wire.read_all(TOPIC, 0)[0].0, offset.min(4));
    }
}

#[test]
fn every_job_is_accounted_for_even_if_it_expires_while_no_worker_runs() {
    let queue = Queue::start_with(eager(), &["klamm.share.hold.ms=0"]);
    queue.broker.connect().append(TOPIC, &["0", "65", "0"]);
    queue.run("queue work jobs -g workers --until-empty -- sh -c exit $(cat)");
    queue.append(20);
    let queue = queue.crash();
    let totals = |queue: &Queue| {
        let described = queue.described();
        ["unfinished", "done", "failed", "lost"].map(|name| described[name].as_i64().unwrap_or(-1))
    };
    eventually("the totals are known", || totals(&queue) == [20, 2, 1, 0]);
    queue.run(&format!("topic alter jobs {EXPIRES}"));
    eventually("the loss is shown", || totals(&queue) == [0, 2, 1, 20]);
    eventually("the metric has it", || {
        queue.counter("klamm_share_lost_offsets") == 20
    });
    queue.run("topic alter jobs -c retention.ms=-1");
    queue.append(1);
    queue.run("queue work jobs -g workers --until-empty -- true");
    let queue = queue.crash();
    eventually("the loss is stored once", || {
        totals(&queue) == [0, 3, 1, 20]
    });
    assert!(
        queue
            .run("queue describe workers")
            .contains("20 records lost")
    );
}
