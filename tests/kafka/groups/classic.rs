//! The classic protocol, also together with Klamm's client and command line.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::channel;

use klamm::client::Assignor;
use klamm_harness::binary::klamm;
use klamm_harness::{Node, eventually};

use super::{
    Member, PARTITIONS, STRATEGY, TOPIC, broker, expect, restart_and_give_up, share,
    wait_until_shared, write,
};
use crate::exchange::create_topic;
use crate::report::{Client, Row};

#[tokio::test(flavor = "multi_thread")]
async fn members_share_a_topic_by_range() {
    let row = Row::new(
        Client::Rdkafka,
        "a group shares a topic by range, and takes over the partitions of a member that leaves",
    );
    share(&[(STRATEGY, "range")]).await;
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_a_topic_by_round_robin() {
    let row = Row::new(
        Client::Rdkafka,
        "a group shares a topic by roundrobin, and takes over the partitions of a member that leaves",
    );
    share(&[(STRATEGY, "roundrobin")]).await;
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_a_topic_cooperatively() {
    let row = Row::new(
        Client::Rdkafka,
        "a group shares a topic by cooperative-sticky, and takes over the partitions of a member that leaves",
    );
    share(&[(STRATEGY, "cooperative-sticky")]).await;
    row.works();
}

/// Each of them comes first once, and so leads the group and assigns the other.
#[tokio::test(flavor = "multi_thread")]
async fn klamms_client_shares_a_topic_with_it_by_each_assignor() {
    let row = Row::new(
        Client::Rdkafka,
        "a group shares a topic with members of Klamm's client, by cooperative-sticky, range and roundrobin",
    );
    for assignor in Assignor::ALL {
        for klamm_comes_first in [true, false] {
            let broker = broker();
            create_topic(&broker, TOPIC, PARTITIONS).await;
            let settings = [("partition.assignment.strategy", assignor.name())];
            let (to, got) = channel();
            let start = |is_klamm| match is_klamm {
                true => Member::start_klamm(&broker, assignor, &to),
                false => Member::start(&broker, &settings, &to),
            };
            let first = start(klamm_comes_first);
            wait_until_shared(&[&first]);
            write(&broker, "alone").await;
            expect(&got, &["alone"]);
            let second = start(!klamm_comes_first);
            wait_until_shared(&[&first, &second]);
            write(&broker, "together").await;
            expect(&got, &["together"]);
            first.stop();
            wait_until_shared(&[&second]);
            write(&broker, "left").await;
            expect(&got, &["left"]);
            second.stop();
        }
    }
    row.works();
}

/// `klamm consume --group`, which ends with the test.
struct CommandLine(Child);

impl CommandLine {
    fn start(broker: &Node) -> CommandLine {
        let mut consume = klamm();
        consume.args(["consume", TOPIC, "--group", "workers"]);
        consume.env("KLAMM_BOOTSTRAP", &broker.address);
        CommandLine(consume.stdout(Stdio::piped()).spawn().unwrap())
    }
}

impl Drop for CommandLine {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// As kcat does, which offers `range` and `roundrobin`.
#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_shares_a_topic_with_librdkafkas_defaults() {
    let row = Row::new(
        Client::Rdkafka,
        "a group shares a topic with `klamm consume --group`, both with default settings",
    );
    let broker = broker();
    create_topic(&broker, TOPIC, PARTITIONS).await;
    let (to, got) = channel();
    let member = Member::start(&broker, &[], &to);
    wait_until_shared(&[&member]);
    // Else librdkafka may still ask where its partitions begin when they are taken away; it reads them on then, and
    // hands that out when it gets them back.
    write(&broker, "alone").await;
    expect(&got, &["alone"]);
    let mut other = CommandLine::start(&broker);
    let half = PARTITIONS as usize / 2;
    eventually("they share", || member.owns().len() == half);
    write(&broker, "together").await;
    let lines = BufReader::new(other.0.stdout.take().unwrap()).lines();
    for line in lines.take(half) {
        to.send((0, 0, line.unwrap())).unwrap();
    }
    expect(&got, &["together"]);

    let terminated = Command::new("kill").arg(other.0.id().to_string()).status();
    assert!(terminated.unwrap().success());
    wait_until_shared(&[&member]);
    write(&broker, "left").await;
    expect(&got, &["left"]);
    member.stop();
    row.works();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_keeps_its_place_through_a_restart_and_loses_it_with_its_session() {
    let row = Row::new(
        Client::Rdkafka,
        "a static member keeps its partitions during a restart, and loses them when its session ends",
    );
    restart_and_give_up(("session.timeout.ms", "5000")).await;
    row.works();
}
