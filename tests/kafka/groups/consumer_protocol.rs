//! The consumer protocol (KIP-848), and groups that change from one protocol to the other.

use std::sync::mpsc::channel;

use super::{
    CONSUMER, Member, PARTITIONS, STRATEGY, TOPIC, broker, expect, restart_and_give_up, share,
    wait_until_shared, write,
};
use crate::exchange::create_topic;
use crate::report::{Client, Row};

#[tokio::test(flavor = "multi_thread")]
async fn members_of_the_consumer_protocol_share_a_topic() {
    let row = Row::new(
        Client::Rdkafka,
        "a group in the consumer protocol (KIP-848) shares a topic, and takes over the partitions of a member that leaves",
    );
    share(&[CONSUMER]).await;
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_broker_assigns_as_the_members_ask_for() {
    let row = Row::new(
        Client::Rdkafka,
        "a group in the consumer protocol shares a topic by range, if its members request it",
    );
    share(&[CONSUMER, ("group.remote.assignor", "range")]).await;
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_of_the_consumer_protocol_keeps_its_place_too() {
    let row = Row::new(
        Client::Rdkafka,
        "a static member in the consumer protocol keeps its partitions during a restart, and loses them when its session ends",
    );
    restart_and_give_up(CONSUMER).await;
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_broker_finds_the_topics_that_an_expression_means() {
    let row = Row::new(
        Client::Rdkafka,
        "the broker resolves regular expressions of the consumer protocol, also for topics that are created later",
    );
    let broker = broker();
    create_topic(&broker, "other", 1).await;
    let (to, got) = channel();
    let member = Member::subscribe(&broker, "^wor[jk]$", &[CONSUMER], &to);
    create_topic(&broker, TOPIC, PARTITIONS).await;
    wait_until_shared(&[&member]);
    write(&broker, "later").await;
    expect(&got, &["later"]);
    member.stop();
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_changes_its_protocol_while_it_works() {
    let row = Row::new(
        Client::Rdkafka,
        "a group changes to the consumer protocol and back, member by member",
    );
    let broker = broker();
    create_topic(&broker, TOPIC, PARTITIONS).await;
    let (to, got) = channel();
    let classic = [(STRATEGY, "cooperative-sticky")];
    let first = Member::start(&broker, &classic, &to);
    wait_until_shared(&[&first]);
    let second = Member::start(&broker, &[CONSUMER], &to);
    wait_until_shared(&[&first, &second]);
    write(&broker, "both").await;
    expect(&got, &["both"]);

    first.stop();
    let first = Member::start(&broker, &[CONSUMER], &to);
    wait_until_shared(&[&first, &second]);
    write(&broker, "consumers").await;
    expect(&got, &["consumers"]);

    second.stop();
    let second = Member::start(&broker, &classic, &to);
    wait_until_shared(&[&first, &second]);
    first.stop();
    wait_until_shared(&[&second]);
    write(&broker, "classic").await;
    expect(&got, &["classic"]);
    second.stop();
    row.works();
}
