//! Share groups with jobs that are finished, dead, released, backing off, delayed and new.

use std::time::{Duration, Instant};

use klamm::client::AcknowledgeType::{Accept, Reject, Release as Retry};
use klamm::client::{AcknowledgeType, Client};
use klamm::model::{Offset, Timestamp};
use klamm::record::{BatchBuilder, Codec, Header, ProducerStamp};
use klamm_harness::{WAIT_MAX, eventually};

use crate::Subject;
use crate::fixture::Release;
use crate::records::append;
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 4, 0),
    write,
    check,
    resume,
};

const TOPIC: &str = "jobs";
const DEAD_LETTERS: &str = "dlq.jobs";
const PROMPT: &str = "prompt";
/// This group waits for minutes before a retry.
const PATIENT: &str = "patient";
/// The first jobs, and what both groups do with them.
const HANDLED: [(&str, AcknowledgeType); 4] = [
    ("done", Accept),
    ("dead", Reject),
    ("failed", Retry),
    ("done early", Accept),
];

/// Works as a member of the group up to the job `last`. Returns each job that it has got, with its delivery count.
async fn work(client: &Client, group: &str, last: &str) -> Vec<(String, i16)> {
    let mut consumer = client.queue_consumer(group, &[TOPIC]).await.unwrap();
    let (mut records, mut jobs, begun) = (Vec::new(), Vec::new(), Instant::now());
    while !jobs.iter().any(|(job, _)| job == last) {
        assert!(begun.elapsed() < WAIT_MAX, "{group} has got only {jobs:?}");
        for record in consumer.receive(100, Duration::from_secs(1)).await.unwrap() {
            let job = String::from_utf8(record.value.clone().unwrap()).unwrap();
            jobs.push((job, record.delivery_count));
            records.push(record);
        }
    }
    for (record, (job, _)) in records.into_iter().zip(&jobs) {
        let handled = HANDLED.iter().find(|(name, _)| name == job);
        let handled = handled.filter(|_| record.delivery_count == 1);
        let kind = handled.map_or(Accept, |(_, kind)| *kind);
        consumer.acknowledge(&[record], kind).await.unwrap();
    }
    consumer.close().await;
    jobs
}

/// The group's first unfinished job.
fn start_of(server: &Server, group: &str) -> Option<Offset> {
    let partitions = server.with_client(async |client| {
        let admin = client.admin();
        admin.queue_partitions(group).await.unwrap()
    });
    partitions[0].start
}

fn write(server: &Server) {
    server.create_topic(TOPIC, 1, &[("klamm.delay.max.ms", "86400000")]);
    server.wire().append(TOPIC, &HANDLED.map(|(job, _)| job));
    for (group, backoff_ms) in [(PROMPT, 0), (PATIENT, 300_000)] {
        server.run(&format!(
            "config set --group {group} share.auto.offset.reset=earliest \
             klamm.share.retry.backoff.ms={backoff_ms} \
             errors.deadletterqueue.topic.name={DEAD_LETTERS}"
        ));
        server.with_client(async |client| work(client, group, "done early").await);
        eventually("the dead letter is written", || {
            start_of(server, group) == Some(Offset(2))
        });
    }

    let delay = [Header {
        key: "klamm.delay.ms",
        value: Some(b"3600000"),
    }];
    let mut delayed = BatchBuilder::default();
    delayed.append(Timestamp::now(), None, Some(b"delayed"), &delay);
    let delayed = delayed.build(Codec::None, ProducerStamp::NONE).unwrap();
    append(server, TOPIC, delayed);
    server.wire().append(TOPIC, &["untouched"]);
}

fn check(server: &Server) {
    for group in [PROMPT, PATIENT] {
        assert_eq!(start_of(server, group), Some(Offset(2)), "{group}");
    }
    assert_eq!(server.connect().await_texts(DEAD_LETTERS, 2), ["dead"; 2]);
}

fn resume(server: &Server) {
    server.connect().produce(TOPIC, ["new"]);
    let unfinished = [("failed", 2), ("untouched", 1), ("new", 1)];
    let unfinished = unfinished.map(|(job, deliveries)| (job.to_owned(), deliveries));
    for (group, expected) in [(PROMPT, &unfinished[..]), (PATIENT, &unfinished[1..])] {
        let jobs = server.with_client(async |client| work(client, group, "new").await);
        assert_eq!(jobs, expected, "{group}");
    }
    // Only the delayed job is left.
    assert_eq!(start_of(server, PROMPT), Some(Offset(4)));
    assert_eq!(server.connect().await_texts(DEAD_LETTERS, 2), ["dead"; 2]);
}
