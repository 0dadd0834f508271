//! The command line against a cluster.

use std::fs;

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm::model::BrokerId;
use klamm_harness::binary::klamm;
use klamm_harness::network::others;
use klamm_harness::process::Process;
use klamm_harness::{Cluster, NODES, eventually};

/// Runs a command. Returns whether it succeeded, and what it printed to stdout and stderr.
pub fn run(cluster: &Cluster, arguments: &[&str]) -> (bool, String) {
    let output = klamm()
        .args(arguments)
        .env("KLAMM_BOOTSTRAP", cluster.bootstrap())
        .output()
        .unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(printed).unwrap())
}

/// Runs a command that must succeed, and returns its output.
pub fn succeeds(cluster: &Cluster, arguments: &[&str]) -> String {
    let (success, printed) = run(cluster, arguments);
    assert!(success, "{arguments:?}: {printed}");
    printed
}

/// Runs a command that must fail, and returns its output.
pub fn fails(cluster: &Cluster, arguments: &[&str]) -> String {
    let (success, printed) = run(cluster, arguments);
    assert!(!success, "{arguments:?}: {printed}");
    printed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_produce_say_that_the_quorum_is_lost() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let survivor = cluster.controller(&client).await;
    let others = Vec::from_iter(NODES.into_iter().filter(|id| *id != survivor));
    // Both at once, so that neither is fenced.
    others.iter().for_each(|id| cluster.node(*id).pause());
    others.iter().for_each(|id| cluster.node(*id).kill());
    let status = succeeds(&cluster, &["cluster", "status"]);
    assert!(status.contains("MAY BE STALE"), "{status}");
    assert_eq!(status.matches(" unreachable ").count(), 2, "{status}");
    let check = ["cluster", "status", "--check"];
    assert!(fails(&cluster, &check).contains("klamm: the "));

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("lines");
    fs::write(&file, "line\n").unwrap();
    let producers = [&[][..], &["--transaction"]].map(|options| {
        let mut command = klamm();
        command.args(["produce", "orders", "--bootstrap", &cluster.bootstrap()]);
        command.arg(&file).args(options);
        Process::start(command, false)
    });
    for producer in &producers {
        eventually("the producer says why it waits", || {
            let log = producer.log();
            log.contains("no acknowledgement for") && log.contains("metadata quorum")
        });
    }
    cluster.restart(&others);
    eventually("all is well", || run(&cluster, &check).0);

    cluster.node(others[0]).kill();
    let problems = fails(&cluster, &check);
    assert!(
        problems.contains(&format!("broker {} is ", others[0])),
        "{problems}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_broker_gets_no_new_partitions_and_only_then_can_be_unregistered() {
    let mut cluster = Cluster::start_nodes(4);
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[4, 1]).await;
    let klamm = |cluster: &Cluster, line: &str| succeeds(cluster, &Vec::from_iter(line.split(' ')));
    let is_used_by_new_topic = async |cluster: &Cluster, name: &str| {
        klamm(cluster, &format!("topic create {name} --partitions 8"));
        let topics = client.admin().newest_topics().await.unwrap();
        let topic = topics.iter().find(|it| &*it.name == name).unwrap();
        topic
            .partitions
            .iter()
            .any(|it| it.replicas.contains(&BrokerId(4)))
    };
    let text = fails(&cluster, &["cluster", "unregister", "4"]);
    assert!(text.contains("has replicas of 1 partition"), "{text}");

    klamm(&cluster, "cluster drain 4");
    assert!(!is_used_by_new_topic(&cluster, "avoids").await);
    eventually("broker 4 knows", || {
        klamm(&cluster, "cluster status").contains("active, cordoned")
    });
    let plan = klamm(&cluster, "topic reassign plan orders");
    assert!(plan.contains("broker 4 is cordoned"), "{plan}");
    let text = fails(
        &cluster,
        &["topic", "create", "wide", "--replication-factor", "4"],
    );
    assert!(text.contains("klamm cluster uncordon"), "{text}");
    klamm(&cluster, "cluster uncordon 4");
    assert!(is_used_by_new_topic(&cluster, "uses").await);

    klamm(&cluster, "topic delete uses");
    klamm(&cluster, "cluster drain 4");
    cluster.node(BrokerId(4)).stop();
    cluster.await_fenced(&client, BrokerId(4)).await;
    klamm(&cluster, "cluster unregister 4");
    // A later node with the same id isn't cordoned.
    cluster.node(BrokerId(4)).restart();
    cluster.await_brokers(&client, &[1, 2, 3, 4]).await;
    eventually("all is well", || {
        run(&cluster, &["cluster", "status", "--check"]).0
    });
    assert!(is_used_by_new_topic(&cluster, "again").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_continues_while_one_controller_after_the_other_is_killed() {
    let mut cluster = Cluster::start();
    let spare = cluster.join();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2, spare.0]).await;
    let producer = client.producer(ProducerConfig::default());
    for _ in 0..10 {
        let record = ProducerRecord::to("orders").value(&[7; 500_000]);
        producer.send(record).await.unwrap().await.unwrap();
    }
    let throttle = |cluster: &Cluster, rate| {
        let line = format!("topic reassign execute orders --brokers 1,2,3 --throttle {rate}");
        eventually(&line, || run(cluster, &Vec::from_iter(line.split(' '))).0);
    };
    throttle(&cluster, 1_000);
    let mut command = klamm();
    command.args(["cluster", "remove", &spare.to_string()]);
    command.env("KLAMM_BOOTSTRAP", cluster.bootstrap());
    let mut removal = Process::start(command, false);
    removal.wait_for_log("still has 1 partition");
    for _ in 0..3 {
        let controller = cluster.controller(&client).await;
        let witness = cluster.client_of(others(controller)[0]).await;
        // The command's next request is lost with the controller.
        cluster.node(controller).pause();
        cluster.await_fenced(&witness, controller).await;
        cluster.node(controller).kill_and_restart();
        cluster.await_all_active(&client).await;
    }
    throttle(&cluster, 100_000_000);
    assert!(removal.wait().success(), "{}", removal.log());
    cluster.await_replicas("orders", &[1, 2, 3]).await;
}
