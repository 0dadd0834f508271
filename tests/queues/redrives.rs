//! Dead letters, and `klamm queue redrive`.

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use klamm::model::queue::AcknowledgeType::{Accept, Reject};
use klamm_harness::rng::noise;
use klamm_harness::{batches, eventually};
use rustix::process::Signal;

use crate::*;

const REDRIVE: &str = "queue redrive workers";

impl Queue {
    /// Makes dead letters of the topic's first records.
    fn reject(&self, count: usize) {
        let (mut member, mut left) = (self.join("rejecter"), count as i64);
        while left > 0 {
            for (offsets, _) in member.fetch(1000) {
                left -= offsets.end() - offsets.start() + 1;
                member.acknowledge(offsets, Reject);
            }
        }
        eventually("all are dead letters", || {
            self.described()["unfinished"] == 0
        });
    }

    /// Accepts all that the group gets, and returns its number.
    fn accept_all(&self) -> i64 {
        let (mut member, mut count) = (self.join("accepter"), 0);
        eventually("the queue is empty", || {
            while let Some((offsets, _)) = member.poll(1, 0).pop() {
                count += 1;
                member.acknowledge(offsets, Accept);
            }
            self.described()["unfinished"] == 0
        });
        count
    }

    fn append_with(&self, codec: Codec, value: &[u8]) {
        let batch = batches::compressed(&[value], codec, ProducerStamp::NONE);
        assert_eq!(
            self.broker
                .connect()
                .produce(TOPIC, 0, -1, batch)
                .error_code,
            ErrorCode::None
        );
    }

    /// The values that a worker of this group gets, or their sizes.
    fn drain(&self, group: &str, program: &str) -> String {
        self.run(&format!(
            "queue work jobs -g {group} --until-empty -- {program}"
        ))
    }
}

#[test]
fn a_dead_letter_keeps_any_payload_that_its_topic_has_accepted() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.run("topic alter jobs -c max.message.bytes=262144");
    let values = [noise(262_000), noise(100_000).repeat(24)];
    queue.append_with(Codec::None, &values[0]);
    queue.append_with(Codec::Zstd, &values[1]);
    queue.reject(2);
    let letters = queue.broker.connect().read_all("dlq.workers", 0);
    assert!(letters.iter().map(|(_, value)| value).eq(&values));
    assert_eq!(queue.run(REDRIVE), "redrove 2 dead letters\n");
    assert_eq!(queue.drain(GROUP, "wc -c"), "262000\n2400000\n");
}

#[test]
fn a_refused_letter_stays_dead_and_the_others_return_once() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    for value in [&b"a"[..], b"b", &noise(50_000), b"c", b"d"] {
        queue.append_with(Codec::None, value);
    }
    queue.reject(5);
    queue.run("topic alter jobs -c max.message.bytes=10000");
    for _ in 0..2 {
        let error = queue.try_run(REDRIVE).unwrap_err();
        assert!(error.contains("offset 2 of jobs-0 stays dead"), "{error}");
        assert_eq!(queue.described()["dead_letters"], 1);
    }
    assert_eq!(queue.drain(GROUP, "cat"), "abcd");
    queue.run("topic alter jobs -c max.message.bytes=100000");
    assert_eq!(queue.run(REDRIVE), "redrove 1 dead letter\n");
    assert_eq!(queue.drain(GROUP, "wc -c"), "50000\n");
    assert_eq!(queue.described()["dead_letters"], 0);
}

#[test]
fn filters_choose_the_letters_and_only_the_rejecting_group_gets_them() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    let values = Vec::from_iter((0..100).map(|number| format!(r#"{{"n":{number}}}"#)));
    queue.broker.connect().append(TOPIC, &values);
    queue.reject(100);
    assert_eq!(queue.drain("others", "cat"), values.concat());
    for (filter, count, left) in [
        ("value.n>97", 2, 98),
        ("value.n>96", 1, 97),
        ("value.n<2", 2, 95),
    ] {
        assert!(
            queue
                .run(&format!("{REDRIVE} --filter {filter}"))
                .starts_with(&format!("redrove {count} "))
        );
        assert_eq!(queue.described()["dead_letters"], left);
    }
    assert_eq!(
        queue.drain(GROUP, "cat"),
        [98, 99, 97, 0, 1].map(|number| &*values[number]).concat()
    );
    assert_eq!(queue.run(REDRIVE), "redrove 95 dead letters\n");
    assert_eq!(queue.accept_all(), 95);
    assert_eq!(queue.drain("others", "cat"), "");
}

#[tokio::test]
async fn a_group_that_reads_uncommitted_records_gets_redriven_ones_only_after_their_commit() {
    let queue = Queue::start(&[]);
    let client = Client::connect(&*queue.broker.address.to_string())
        .await
        .unwrap();
    let (producer, mut member) = (client.producer(ProducerConfig::default()), queue.join("a"));
    let headers = [Header {
        key: "klamm.share.group",
        value: Some(b"jobs:workers"),
    }];
    let plain = ProducerRecord::to(TOPIC).value(b"job");
    let redriven = ProducerRecord {
        headers: &headers,
        ..plain
    };
    let aborted = producer.begin().await.unwrap();
    for record in [redriven, plain] {
        aborted.send(record).await.unwrap().await.unwrap();
    }
    assert!(member.gets_nothing());
    aborted.abort().await.unwrap();
    assert_eq!(member.fetch(9), [(1..=1, 1)]);
    let committed = producer.begin().await.unwrap();
    committed.send(redriven).await.unwrap().await.unwrap();
    assert!(member.gets_nothing());
    committed.commit().await.unwrap();
    assert_eq!(member.fetch(9), [(3..=3, 1)]);
    let forwarded = [Header {
        value: Some(b"upstream:others"),
        ..headers[0]
    }];
    let committed = producer.begin().await.unwrap();
    committed
        .send(ProducerRecord {
            headers: &forwarded,
            ..plain
        })
        .await
        .unwrap();
    committed.commit().await.unwrap();
    assert_eq!(member.fetch(9), [(5..=5, 1)]);
}

#[test]
fn redrives_that_overlap_or_are_killed_return_each_letter_once() {
    const LETTERS: i64 = 6_000;
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.append(LETTERS as usize);
    queue.reject(LETTERS as usize);
    let (mut wire, mut member, mut delivered) = (queue.broker.connect(), queue.join("a"), 0);
    let mut accept = || {
        for (offsets, _) in member.poll(2000, 0) {
            delivered += offsets.end() - offsets.start() + 1;
            member.acknowledge(offsets, Accept);
        }
    };
    for (count, signal) in [(3, Signal::INT), (1, Signal::KILL), (2, Signal::KILL)] {
        let end = wire.fetch(TOPIC, 0, 0).high_watermark;
        let mut redrives = Vec::from_iter((0..count).map(|_| queue.spawn(REDRIVE)));
        eventually("a redrive has written", || {
            wire.offset_at(TOPIC, Timestamp(-1)).offset > end + 1
                || !redrives.iter_mut().any(Process::is_running)
        });
        for redrive in &mut redrives {
            if redrive.is_running() {
                redrive.signal(signal);
            }
            redrive.wait();
        }
        accept();
    }
    queue.run(REDRIVE);
    eventually("the queue is empty", || {
        accept();
        queue.described()["unfinished"] == 0
    });
    assert_eq!(
        (delivered, &queue.described()["dead_letters"]),
        (LETTERS, &0.into())
    );
}

#[test]
fn a_dead_letter_of_a_deleted_topic_stays_until_the_topic_is_back_or_it_is_given_up() {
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
    let leaves = |partition, left| {
        let error = queue.try_run("queue redrive workers").unwrap_err();
        assert!(error.contains(partition), "{error}");
        assert_eq!(queue.described()["dead_letters"], left);
    };
    queue.run("topic delete recreated");
    queue.run("topic delete gone");
    leaves("recreated-0", 2);
    queue.run("topic create recreated");
    queue.run("queue reset workers -t recreated --to-earliest --execute");
    leaves("gone-0", 1);
    queue.run("queue redrive workers --skip-unknown");
    assert_eq!(queue.described()["dead_letters"], 0);
    for topic in ["kept", "recreated"] {
        assert_eq!(
            queue.run(&format!("queue work {topic} -g workers -n 1 -- cat")),
            "job"
        );
    }
}

#[test]
fn a_redrive_replaces_a_newer_value_only_on_request() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.run("topic alter jobs -c cleanup.policy=compact");
    queue.write("a", &[]);
    queue.reject(1);
    assert!(queue.try_run(REDRIVE).unwrap_err().contains("compacted"));
    assert_eq!(
        queue.run(&format!("{REDRIVE} --overwrite")),
        "redrove 1 dead letter\n"
    );
}

#[test]
fn a_filter_that_is_empty_or_mistyped_redrives_nothing() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue
        .broker
        .connect()
        .append(TOPIC, &[r#"{"customer":42}"#]);
    queue.reject(1);
    for (filter, cause) in [("", "empty"), ("value.custmer!=42", "missing")] {
        let error = queue
            .try_run(&format!("{REDRIVE} --filter={filter}"))
            .unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(queue.described()["dead_letters"], 1);
}

#[test]
fn jobs_and_receipts_are_never_mistaken_for_each_other() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.append(1);
    let headers = [
        ("__dlq.redriven.group", GROUP),
        ("__dlq.errors.record.omitted", "true"),
    ];
    queue.write("odd", &headers);
    queue.reject(2);
    assert_eq!(
        queue.run(&format!("{REDRIVE} --filter key=odd")),
        "redrove 1 dead letter\n"
    );
    assert_eq!(queue.described()["dead_letters"], 1);
    assert_eq!(
        queue.run("queue work dlq.workers -g alerts --until-empty -- cat"),
        "jobjob"
    );
}
