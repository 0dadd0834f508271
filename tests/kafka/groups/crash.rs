//! Groups whose broker is killed.

use std::sync::mpsc::channel;

use klamm_harness::{Node, eventually};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{Offset, TopicPartitionList};

use super::{CONSUMER, Member, PARTITIONS, TOPIC, broker, expect, wait_until_shared, write};
use crate::exchange::create_topic;
use crate::library::{WAIT, rdkafka};
use crate::report::{Client, Row};

/// The group's committed offsets, by partition.
fn committed(broker: &Node) -> Vec<Offset> {
    let consumer: BaseConsumer = rdkafka(broker, &[("group.id", "workers")]);
    let mut asked = TopicPartitionList::new();
    asked.add_partition_range(TOPIC, 0, PARTITIONS - 1);
    let committed = consumer.committed_offsets(asked, WAIT).unwrap();
    committed.elements().iter().map(|e| e.offset()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_goes_on_where_it_was_when_its_broker_is_killed() {
    let row = Row::new(
        Client::Rdkafka,
        "a group continues with its offsets and members after kill -9 of the broker",
    );
    survive(("session.timeout.ms", "30000")).await;
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_of_the_consumer_protocol_goes_on_too_when_its_broker_is_killed() {
    let row = Row::new(
        Client::Rdkafka,
        "a group in the consumer protocol continues with its offsets and members after kill -9 of the broker",
    );
    survive(CONSUMER).await;
    row.works();
}

async fn survive(protocol: (&str, &str)) {
    let mut broker = broker();
    create_topic(&broker, TOPIC, PARTITIONS).await;
    let (to, got) = channel();
    let settings = [protocol];
    let member = Member::start(&broker, &settings, &to);
    wait_until_shared(&[&member]);
    write(&broker, "before").await;
    expect(&got, &["before"]);
    let offsets = vec![Offset::Offset(1); PARTITIONS as usize];
    assert_eq!(committed(&broker), offsets);

    broker.kill_and_restart();
    assert_eq!(committed(&broker), offsets);
    write(&broker, "after").await;
    expect(&got, &["after"]);
    eventually("the offsets are committed", || {
        committed(&broker) == vec![Offset::Offset(2); PARTITIONS as usize]
    });
    member.stop();
    // One that begins anew has nothing to do, and does the next.
    let member = Member::start(&broker, &settings, &to);
    wait_until_shared(&[&member]);
    write(&broker, "anew").await;
    expect(&got, &["anew"]);
    member.stop();
}
