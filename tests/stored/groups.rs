//! Consumer groups of both protocols, and their offsets.

use std::time::Duration;

use klamm::model::Offset;
use klamm_harness::eventually;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::{ClientConfig, Message};

use crate::Subject;
use crate::fixture::Release;
use crate::records::{EVENTS, KEPT};
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 1, 0),
    write,
    check,
    resume,
};

/// Each group is named after its protocol, and has read up to this offset.
const GROUPS: [(&str, i64); 2] = [("classic", KEPT.start + 3), ("consumer", KEPT.start + 40)];

/// Joins the group, reads up to `end`, commits and leaves. Returns the offsets that it has got.
fn consume(server: &Server, group: &str, end: i64) -> Vec<i64> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", &server.addresses().kafka)
        .set("group.id", group)
        .set("group.protocol", group)
        .set("auto.offset.reset", "earliest")
        .set("enable.auto.commit", "false")
        .set("fetch.wait.max.ms", "50")
        .create()
        .unwrap();
    consumer.subscribe(&[EVENTS]).unwrap();
    let mut offsets = Vec::new();
    eventually("the member has its records", || {
        let polled = consumer.poll(Duration::from_millis(100));
        offsets.extend(polled.map(|record| record.unwrap().offset()));
        offsets.last() >= Some(&(end - 1))
    });
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    offsets
}

fn write(server: &Server) {
    for (group, end) in GROUPS {
        assert_eq!(consume(server, group, end), Vec::from_iter(KEPT.start..end));
    }
}

fn check(server: &Server) {
    server.with_client(async |client| {
        for (group, end) in GROUPS {
            let offsets = client.admin().group_offsets(group).await.unwrap();
            assert_eq!(offsets, [((EVENTS.into(), 0), Offset(end))].into());
        }
    });
}

fn resume(server: &Server) {
    for (group, end) in GROUPS {
        assert_eq!(consume(server, group, end + 1), [end], "{group}");
    }
}
