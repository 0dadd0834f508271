//! Clusters that gain and lose nodes and voters while clients write.

use std::fs;
use std::time::{Duration, Instant};

use klamm::client::raw::Raw;
use klamm::client::{Client, Resource};
use klamm::model::BrokerId;
use klamm::model::Outcome::Commit;
use klamm::protocol::describe_topic_partitions;
use klamm_harness::connect::{FEW_PARTITIONS, STRING_CONVERTER, append};
use klamm_harness::history::{Copies, Outcome, check};
use klamm_harness::http::{get, register_schema};
use klamm_harness::mixed_writers::{MixedWriters, ONE_REQUEST, PARTITIONS, TOPIC};
use klamm_harness::network::{Cut, Network};
use klamm_harness::node::free_address;
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::raw_producer::{PROTOCOLS, RawProducer};
use klamm_harness::rng::Rng;
use klamm_harness::{Cluster, Connect, NODES, Node, WAIT_MAX, binary, env_number, eventually};
use serde_json::{Value, json};
use tokio::task::block_in_place;
use tokio::time::sleep;

use crate::command_line::{fails, succeeds};
use crate::upgrade::upgrade;

/// How many records of each writer are acknowledged from one event to the next.
const RECORDS_BETWEEN: usize = 30;

pub fn json_of(cluster: &Cluster, arguments: &[&str]) -> Value {
    let printed = succeeds(cluster, &[arguments, &["--output", "json"]].concat());
    serde_json::from_str(&printed).unwrap_or_else(|_| panic!("{printed}"))
}

/// Waits until the cluster is healthy, and has these voters.
pub fn await_voters(cluster: &Cluster, expected: &[i64]) {
    eventually(&format!("the voters are {expected:?}"), || {
        let status = json_of(cluster, &["cluster", "status"]);
        let voters = status["quorum"]["voters"].as_array().into_iter().flatten();
        voters
            .map(|it| it["id"].as_i64().unwrap())
            .eq(expected.iter().copied())
            && status["stale"].is_null()
            && status["under_replicated_partitions"] == 0
    });
}

/// One node that has become three voters, with the writers' topic on all of them.
async fn grown() -> (Cluster, MixedWriters) {
    let mut cluster = Cluster::start_single(&[FEW_PARTITIONS]);
    create_topic(&cluster);
    cluster.join();
    cluster.join();
    let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;
    await_voters(&cluster, &[1, 2, 3]);
    give_three_replicas(&cluster, TOPIC);
    (cluster, writers)
}

fn create_topic(cluster: &Cluster) {
    succeeds(
        cluster,
        &[
            "topic",
            "create",
            TOPIC,
            "--partitions",
            &PARTITIONS.to_string(),
        ],
    );
}

fn give_three_replicas(cluster: &Cluster, topic: &str) {
    let alter = ["topic", "alter", topic, "--replication-factor", "3"];
    succeeds(cluster, &alter);
}

async fn assert_nothing_failed_or_was_lost(cluster: &Cluster, writers: MixedWriters) {
    writers.await_all(RECORDS_BETWEEN).await;
    let client = cluster.client().await;
    for (partition, sent) in (0..PARTITIONS).zip(writers.stop().await) {
        assert!(
            sent.iter().all(|it| it.outcome != Outcome::Unknown),
            "writes have failed"
        );
        let read = cluster.read_partition(&client, TOPIC, partition).await;
        check(&sent, &read, Copies::One).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_grows_to_five_and_is_then_removed_with_all_its_state_kept() {
    let files = tempfile::tempdir().unwrap();
    let readable = (
        "KLAMM__CONNECT__READ_DIRECTORIES",
        files.path().to_str().unwrap(),
    );
    let mut cluster = Cluster::start_single(&[FEW_PARTITIONS, readable]);
    let first = BrokerId(1);
    create_topic(&cluster);
    let (admin, file) = (cluster.client().await.admin(), files.path().join("lines"));
    admin
        .set_password("ana", "a password of her own")
        .await
        .unwrap();
    register_schema(cluster.node(first).http, "orders-value", "\"long\"");
    succeeds(&cluster, &["topic", "create", "payments"]);
    let pay = |cluster: &Cluster, value| {
        let mut producer =
            RawProducer::init(&RawCluster::of(cluster), "cashier", PROTOCOLS[1], WAIT_MAX);
        producer.write(&["payments"], value);
        producer.end(Commit);
        producer.identity.id
    };
    let producer_id = pay(&cluster, "early");
    let consume = ["consume", "payments", "--group", "books", "--max", "1"];
    assert!(succeeds(&cluster, &consume).contains("early"));
    append(&file, "early\n");
    block_in_place(|| {
        let connect = Connect::of_cluster(&cluster);
        let source = json!({ "connector.class": "FileStreamSource", "file": file, "topic": "lines", "klamm.node": "any", "value.converter": STRING_CONVERTER });
        connect.start("lines", &source);
        connect.await_texts("lines", 1);
    });
    let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;

    cluster.join();
    writers.await_all(RECORDS_BETWEEN).await;
    await_voters(&cluster, &[1]);
    let began = Instant::now();
    cluster.join();
    await_voters(&cluster, &[1, 2, 3]);
    println!("three voters after {:?}", began.elapsed());
    eventually("the five internal topics have three replicas", || {
        let topics = json_of(&cluster, &["topic", "list"]);
        topics
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["replication_factor"] == 3)
            .count()
            == 5
    });
    let state = succeeds(&cluster, &["topic", "describe", "__transaction_state"]);
    assert!(
        state
            .lines()
            .any(|it| it.contains("min.insync.replicas") && it.contains('2')),
        "{state}"
    );
    give_three_replicas(&cluster, TOPIC);
    writers.await_all(RECORDS_BETWEEN).await;
    cluster.join();
    cluster.join();
    succeeds(&cluster, &["cluster", "voter", "add", "4", "5"]);
    await_voters(&cluster, &[1, 2, 3, 4, 5]);
    writers.await_all(RECORDS_BETWEEN).await;

    assert!(succeeds(&cluster, &["cluster", "remove", "1"]).contains("stop node 1 now"));
    cluster.node(first).stop();
    cluster.node(first).wipe();
    eventually("it is unregistered", || {
        succeeds(&cluster, &["cluster", "remove", "1"]).contains("removed node 1")
    });
    // The others' configs name no node that is left.
    cluster.node(BrokerId(4)).kill_and_restart();
    await_voters(&cluster, &[2, 3, 4, 5]);
    assert_nothing_failed_or_was_lost(&cluster, writers).await;

    let users = cluster.client().await.admin().list_users().await.unwrap();
    assert_eq!(users.len(), 1);
    let http = cluster.node(BrokerId(5)).http;
    assert_eq!(get(http, "/subjects"), (200, "[\"orders-value\"]".into()));
    assert_eq!(pay(&cluster, "late"), producer_id);
    let payments = succeeds(&cluster, &consume);
    assert!(
        payments.contains("late") && !payments.contains("early"),
        "{payments}"
    );
    append(&file, "late\n");
    let lines = block_in_place(|| Connect::of_cluster(&cluster).await_texts("lines", 2));
    assert_eq!(lines, ["early", "late"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_voter_is_replaced_and_the_cluster_tolerates_the_next_loss() {
    let mut cluster = Cluster::start();
    cluster
        .create_partitions(&cluster.client().await, TOPIC, PARTITIONS)
        .await;
    let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;
    cluster.node(BrokerId(2)).kill();
    assert!(fails(&cluster, &["cluster", "remove", "2"]).contains("too few brokers"));
    assert!(fails(&cluster, &["cluster", "replace", "2", "4"]).contains("node 4 isn't running"));
    replace_node_2_and_lose_node_1(cluster, writers).await;
}

/// Node 2 must be dead.
async fn replace_node_2_and_lose_node_1(mut cluster: Cluster, writers: MixedWriters) {
    cluster.join();
    let replaced = succeeds(&cluster, &["cluster", "replace", "2", "4"]);
    assert!(replaced.contains("removed node 2"), "{replaced}");
    await_voters(&cluster, &[1, 3, 4]);
    cluster.node(BrokerId(1)).kill();
    succeeds(&cluster, &["topic", "create", "later"]);
    assert_nothing_failed_or_was_lost(&cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_gets_its_vote_back_with_an_empty_disk_and_then_with_its_old_one() {
    let (mut cluster, writers) = grown().await;
    let copy = |cluster: &Cluster| {
        json_of(cluster, &["cluster", "status"])["quorum"]["voters"][2]["directory"].clone()
    };
    let lost = copy(&cluster);
    cluster.node(BrokerId(3)).kill();
    let disk = cluster.node(BrokerId(3)).data_dir().to_owned();
    let unmounted = tempfile::tempdir().unwrap();
    fs::rename(&disk, &unmounted).unwrap();
    cluster.node(BrokerId(3)).restart();
    eventually("its new copy votes", || {
        ![&lost, &Value::Null].contains(&&copy(&cluster))
    });
    await_voters(&cluster, &[1, 2, 3]);
    cluster.node(BrokerId(1)).kill();
    succeeds(&cluster, &["topic", "create", "meanwhile"]);
    cluster.node(BrokerId(1)).restart();
    await_voters(&cluster, &[1, 2, 3]);
    cluster.node(BrokerId(3)).kill();
    fs::remove_dir_all(&disk).unwrap();
    fs::rename(&unmounted, &disk).unwrap();
    cluster.node(BrokerId(3)).restart();
    eventually("its old copy votes", || copy(&cluster) == lost);
    await_voters(&cluster, &[1, 2, 3]);
    cluster.node(BrokerId(1)).kill();
    succeeds(&cluster, &["topic", "create", "later"]);
    assert_nothing_failed_or_was_lost(&cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grown_cluster_restarts_with_its_first_configs_and_a_removed_voter_stays_removed() {
    let (mut cluster, writers) = grown().await;
    let all = [1, 2, 3].map(BrokerId);
    succeeds(&cluster, &["cluster", "voter", "remove", "1"]);
    assert!(fails(&cluster, &["cluster", "voter", "remove", "1"]).contains("isn't a voter"));
    all.iter().for_each(|id| cluster.node(*id).kill());
    cluster.restart(&all);
    writers.await_all(RECORDS_BETWEEN).await;
    cluster.join();
    await_voters(&cluster, &[2, 3, 4]);
    assert_nothing_failed_or_was_lost(&cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_reaches_a_node_that_has_joined_after_it_connected() {
    let mut cluster = Cluster::start_single(&[]);
    let admin = cluster.client().await.admin();
    let newcomer = cluster.join();
    cluster
        .await_brokers(&cluster.client_of(BrokerId(1)).await, &[1, 2])
        .await;
    cluster
        .await_all_active(&cluster.client_of(BrokerId(1)).await)
        .await;
    let configs = admin.describe_configs(&Resource::Broker(newcomer)).await;
    assert!(!configs.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_the_id_of_a_running_one_is_refused() {
    let (mut cluster, writers) = grown().await;
    let secret = cluster.node(BrokerId(1)).data_dir().join("cluster.secret");
    let seed = format!("1@{}", cluster.peer_address(BrokerId(1)));
    let (own, taken) = (free_address(), cluster.peer_address(BrokerId(3)).to_owned());
    for advertised in [&own, &taken] {
        let duplicate = Node::launch_with(&[
            ("KLAMM__NODE__ID", "3"),
            ("KLAMM__CLUSTER__NODES", &seed),
            ("KLAMM__CLUSTER__SECRET_FILE", secret.to_str().unwrap()),
            ("KLAMM__LISTENERS__PEER__BIND", &own),
            ("KLAMM__LISTENERS__PEER__ADVERTISED", advertised),
        ]);
        duplicate.wait_for_log(&format!("node 3 is already running at {taken}"));
        await_voters(&cluster, &[1, 2, 3]);
    }
    assert_nothing_failed_or_was_lost(&cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_listener_names_no_leader_that_still_lacks_it() {
    let mut cluster = Cluster::start_single(&[]);
    let (second, address) = (cluster.join(), free_address());
    cluster.node(second).stop();
    cluster.node(second).configure(&[
        ("KLAMM__LISTENERS__NEW__PROTOCOL", "native"),
        ("KLAMM__LISTENERS__NEW__BIND", &address),
    ]);
    eventually("the second node is fenced", || {
        json_of(&cluster, &["cluster", "status"])["brokers"][1]["fenced"] == true
    });
    succeeds(&cluster, &["topic", "create", "on-first"]);
    cluster.node(second).restart();
    let client = Client::connect(&*address).await.unwrap();
    let partition = &client.topic("on-first").await.unwrap().partitions[0];
    assert_eq!(
        (partition.leader, &*partition.offline),
        (None, &[BrokerId(1)][..])
    );
    let all_topics = describe_topic_partitions::Request::default();
    let described = Raw(&client).call::<describe_topic_partitions::Api>(None, &all_topics);
    let partition = &described.await.unwrap().topics[0].partitions[0];
    assert_eq!(partition.leader_id, BrokerId::NONE);
}

#[test]
fn an_empty_node_founds_no_cluster_while_its_seeds_are_down() {
    let mut cluster = Cluster::start_single(&[]);
    let (first, second) = (BrokerId(1), cluster.join());
    let cluster_id = json_of(&cluster, &["cluster", "status"])["cluster_id"].clone();
    for id in [second, first] {
        cluster.node(id).kill();
    }
    cluster.node(second).wipe();
    cluster.node(second).launch();
    cluster
        .node(second)
        .wait_for_log("can't get the metadata from any voter");
    let identity = cluster.node(second).data_dir().join("meta.properties");
    assert!(!identity.exists());
    cluster.node(first).restart();
    cluster.node(second).await_listening();
    assert!(
        fs::read_to_string(identity)
            .unwrap()
            .contains(cluster_id.as_str().unwrap())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_come_back_at_other_addresses_even_if_configs_name_them_as_seeds() {
    let (mut cluster, writers) = grown().await;
    for id in [BrokerId(3), BrokerId(1)] {
        let (node, address) = (cluster.node(id), free_address());
        node.stop();
        node.configure(&[
            ("KLAMM__LISTENERS__PEER__BIND", &address),
            ("KLAMM__LISTENERS__PEER__ADVERTISED", &address),
        ]);
        node.restart();
        await_voters(&cluster, &[1, 2, 3]);
    }
    assert_nothing_failed_or_was_lost(&cluster, writers).await;
}

/// Kills, pauses or cuts off one node after the other, at random times during the few seconds that growing takes.
async fn disrupt(cluster: &mut Cluster, network: &Network, rng: &mut Rng) {
    const INTERVAL_MAX: Duration = Duration::from_millis(900);
    for _ in 0..10 {
        sleep(rng.duration_below(INTERVAL_MAX)).await;
        let id = rng.pick(&NODES).unwrap();
        let (node, outage) = (cluster.node(id), rng.duration_below(INTERVAL_MAX));
        assert!(node.is_running(), "node {id} has ended by itself");
        if let Some(cut) = rng.pick(&Cut::ALL).filter(|_| rng.one_in(3)) {
            println!("node {id} is cut off for {:?}: {cut:?}", 2 * outage);
            network.isolate(id, cut);
            sleep(2 * outage).await;
            network.heal();
        } else if rng.one_in(3) {
            println!("node {id} is paused for {outage:?}");
            node.pause();
            sleep(outage).await;
            node.resume();
        } else {
            println!("node {id} is killed for {outage:?}");
            node.kill();
            sleep(outage).await;
            node.launch();
        }
    }
    for id in NODES {
        cluster.node(id).await_listening();
    }
}

/// `KLAMM_ROUNDS` sets the number of clusters, and `KLAMM_SEED` the faults.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn growth_completes_although_nodes_are_killed_paused_and_cut_off_in_the_middle() {
    let mut rng = Rng::from_environment();
    for round in 1..=env_number("KLAMM_ROUNDS", 1) {
        println!("round {round}");
        let mut cluster = Cluster::start_single(&[]);
        create_topic(&cluster);
        let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;
        writers.await_all(RECORDS_BETWEEN).await;
        let mut network = Network::default();
        cluster.begin_join_through(&mut network);
        cluster.begin_join_through(&mut network);
        disrupt(&mut cluster, &network, &mut rng).await;
        await_voters(&cluster, &[1, 2, 3]);
        give_three_replicas(&cluster, TOPIC);
        assert_nothing_failed_or_was_lost(&cluster, writers).await;
    }
}

/// One node of a release is upgraded, becomes three voters, and is killed.
async fn grow_from_release(version: &str) {
    let mut cluster = Cluster::start_single(&[(binary::OVERRIDE, &binary::release(version))]);
    let (first, built) = (BrokerId(1), binary::built());
    create_topic(&cluster);
    let file = tempfile::NamedTempFile::new().unwrap();
    append(file.path(), "early\nlate\n");
    let payments = file.path().to_str().unwrap();
    succeeds(&cluster, &["topic", "create", "payments"]);
    succeeds(&cluster, &["produce", "payments", payments]);
    let consume = ["consume", "payments", "--group", "books", "--max", "1"];
    assert!(succeeds(&cluster, &consume).contains("early"));

    cluster.node(first).stop();
    cluster.node(first).configure(&[
        (binary::OVERRIDE, built.to_str().unwrap()),
        ("KLAMM__CLUSTER__VOTER_COUNT", "3"),
    ]);
    cluster.node(first).restart();
    cluster.join();
    cluster.join();
    let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;
    await_voters(&cluster, &[1, 2, 3]);
    for topic in [TOPIC, "payments"] {
        give_three_replicas(&cluster, topic);
    }
    eventually("all topics have three replicas", || {
        let topics = json_of(&cluster, &["topic", "list"]);
        let mut topics = topics.as_array().unwrap().iter();
        topics.all(|it| it["replication_factor"] == 3)
    });
    await_voters(&cluster, &[1, 2, 3]);

    succeeds(&cluster, &["cluster", "verify", "payments"]);
    cluster.node(first).kill();
    assert!(succeeds(&cluster, &consume).contains("late"));
    assert_nothing_failed_or_was_lost(&cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds the releases from the repository's history"]
async fn a_cluster_of_release_0_1_to_0_3_grows_from_one_node_after_its_upgrade() {
    for version in ["0.1.0", "0.2.0", "0.3.0"] {
        grow_from_release(version).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds release 0.2.0 from the repository's history"]
async fn a_cluster_of_release_0_2_can_replace_a_voter_after_its_upgrade() {
    let release = binary::release("0.2.0");
    let earlier = [(binary::OVERRIDE, release.as_str())];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &earlier);
    cluster
        .create_partitions(&cluster.client().await, TOPIC, PARTITIONS)
        .await;
    let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;
    for id in NODES {
        upgrade(&mut cluster, id).await;
    }
    cluster.node(BrokerId(2)).kill();
    replace_node_2_and_lose_node_1(cluster, writers).await;
}
