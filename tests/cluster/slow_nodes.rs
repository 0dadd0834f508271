//! Nodes that still answer, but slowly.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use klamm::client::{Acks, Client, ProducerConfig};
use klamm::model::BrokerId;
use klamm_harness::history::{Copies, Outcome, check};
use klamm_harness::http::get;
use klamm_harness::network::Network;
use klamm_harness::{Cluster, FINDS_SLOW_NODES, NODES, WAIT_MAX, Wait, eventually};

use crate::command_line::{fails, run, succeeds};
use crate::writers::Writers;

const TOPIC: &str = "orders";
/// If each of them waited for a slow node, they would take longer than any test may wait.
const RECORDS: usize = 400;
const SLOW_SYNC: Duration = Duration::from_secs(1);

struct Scene {
    cluster: Cluster,
    network: Network,
    client: Client,
}

impl Scene {
    async fn start() -> Scene {
        let mut network = Network::default();
        let route = |from, to, address: &str| network.add_link(from, to, address);
        let cluster = Cluster::start_with(NODES.len(), route, &[FINDS_SLOW_NODES]);
        let client = cluster.client().await;
        Scene {
            cluster,
            network,
            client,
        }
    }

    /// Creates the topic with this leader.
    async fn begin_writing(&self, BrokerId(leader): BrokerId) -> Writers {
        let replicas = [leader, leader % 3 + 1, (leader + 1) % 3 + 1];
        self.cluster.create_on(&self.client, TOPIC, &replicas).await;
        let writers = Writers::start(&self.cluster, TOPIC, 1).await;
        writers.await_more(10).await;
        writers
    }

    async fn slow_disk(&self, node: BrokerId, delay: Duration) {
        let admin = self.client.admin();
        admin.slow_disk(Some(node), delay).await.unwrap();
    }

    fn await_verdict(&self, node: BrokerId, cause: &str) {
        let verdict = format!("Broker {node} is slow: its {cause}");
        eventually(&verdict, || {
            succeeds(&self.cluster, &["cluster", "status"]).contains(&verdict)
        });
    }

    /// Waits until all nodes are in sync again, and checks that every record is there once.
    async fn finish(mut self, writers: Writers) {
        self.cluster.await_in_sync(TOPIC).await;
        let sent = writers.stop().await;
        let read = self.cluster.read_all(&self.client, TOPIC).await;
        check(&sent, &read, Copies::One).unwrap();
        self.cluster.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_a_slow_disk_is_named_and_left_out_until_it_has_recovered() {
    let mut scene = Scene::start().await;
    let http = scene.cluster.serve_http();
    scene.client = scene.cluster.client().await;
    let writers = scene.begin_writing(NODES[0]).await;
    scene.slow_disk(NODES[2], SLOW_SYNC).await;
    scene.await_verdict(NODES[2], "disk");
    writers.await_more(RECORDS).await;

    assert!(fails(&scene.cluster, &["cluster", "status", "--check"]).contains("slow"));
    let metric = r#"klamm_slow_broker{broker="3",cause="disk"} 1"#;
    eventually(metric, || {
        (http.iter()).any(|node| get(*node, "/metrics").1.contains(metric))
    });
    eventually(
        "the node isn't ready",
        || matches!(get(http[2], "/health/ready"), (503, reason) if reason.contains("is slow")),
    );

    eventually("the node takes the request", || {
        let arguments = ["fault", "slow-disk", "--broker", "3", "--ms", "0"];
        run(&scene.cluster, &arguments).0
    });
    scene.finish(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_with_a_slow_disk_hands_over_the_metadata_and_its_partitions() {
    let scene = Scene::start().await;
    let controller = scene.cluster.controller(&scene.client).await;
    let writers = scene.begin_writing(controller).await;
    scene.slow_disk(controller, SLOW_SYNC / 4).await;
    scene.await_verdict(controller, "disk");
    writers.await_more(RECORDS).await;
    let witness = scene
        .cluster
        .client_of(BrokerId(controller.0 % 3 + 1))
        .await;
    let wait = Wait::begin();
    while scene.cluster.controller(&witness).await == controller {
        wait.pause_async("the slow node stays the controller").await;
    }
    assert_ne!(scene.cluster.leader(&witness, TOPIC).await, controller);
    scene.slow_disk(controller, Duration::ZERO).await;
    scene.finish(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_with_slow_links_hands_over_and_its_followers_are_not_blamed() {
    let scene = Scene::start().await;
    let controller = scene.cluster.controller(&scene.client).await;
    let writers = scene.begin_writing(controller).await;
    scene.network.delay(controller, Duration::from_millis(150));
    scene.await_verdict(controller, "network");
    writers.await_more(RECORDS).await;
    scene.network.heal();
    scene.finish(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_slow_links_hands_over_the_records_that_it_alone_has_acknowledged() {
    let scene = Scene::start().await;
    let (cluster, client) = (&scene.cluster, &scene.client);
    let writers = scene.begin_writing(NODES[0]).await;
    let config = ProducerConfig {
        acks: Acks::Leader,
        ..ProducerConfig::default()
    };
    let hasty_writers = Writers::start_with(cluster, TOPIC, 1, &config).await;
    scene.network.delay(NODES[0], Duration::from_millis(200));
    scene.await_verdict(NODES[0], "network");
    hasty_writers.await_more(100).await;
    scene.network.heal();
    writers.stop().await;
    let sent = hasty_writers.stop().await;
    cluster.await_in_sync(TOPIC).await;
    let read = HashMap::<_, _>::from_iter(cluster.read_all(client, TOPIC).await);
    for record in sent {
        if let Outcome::Acknowledged(offset) = record.outcome {
            assert_eq!(read.get(&offset), Some(&record.value), "offset {offset}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_starved_of_cpu_time_hands_over() {
    let mut scene = Scene::start().await;
    let writers = scene.begin_writing(NODES[1]).await;
    let wanted = writers.acknowledged() + RECORDS;
    let is_named = |scene: &Scene| {
        scene
            .cluster
            .nodes()
            .iter()
            .any(|node| node.log().contains("too little CPU time"))
    };
    let began = Instant::now();
    while writers.acknowledged() < wanted || !is_named(&scene) {
        assert!(began.elapsed() < WAIT_MAX);
        scene.cluster.node(NODES[1]).pause();
        tokio::time::sleep(Duration::from_millis(500)).await;
        scene.cluster.node(NODES[1]).resume();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    scene.finish(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_all_disks_are_slow_no_node_is_left_out_and_the_controller_stays() {
    let scene = Scene::start().await;
    let writers = scene.begin_writing(NODES[0]).await;
    let controller = scene.cluster.controller(&scene.client).await;
    let term = scene.cluster.quorum_at(controller).await.leader_epoch;
    for node in NODES {
        scene.slow_disk(node, 3 * SLOW_SYNC).await;
    }
    writers.await_more(2).await;
    // The change may take longer than the command waits.
    run(&scene.cluster, &["topic", "create", "later"]);
    scene.cluster.await_in_sync("later").await;
    for node in NODES {
        scene.slow_disk(node, Duration::ZERO).await;
    }
    assert_eq!(scene.cluster.quorum_at(controller).await.leader_epoch, term);
    for node in scene.cluster.nodes() {
        assert!(!node.log().contains("is slow"));
    }
    scene.finish(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_all_links_are_slower_than_a_heartbeat_the_metadata_can_still_change() {
    let scene = Scene::start().await;
    let writers = scene.begin_writing(NODES[0]).await;
    for node in NODES {
        scene.network.delay(node, Duration::from_millis(100));
    }
    writers.await_more(20).await;
    succeeds(&scene.cluster, &["topic", "create", "later"]);
    assert!((scene.cluster.nodes().iter()).all(|node| !node.log().contains("is slow")));
    scene.network.heal();
    scene.finish(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_is_elected_and_works_although_the_majority_needs_a_slow_voter() {
    let mut scene = Scene::start().await;
    let controller = scene.cluster.controller(&scene.client).await;
    let slow = BrokerId(controller.0 % 3 + 1);
    let quick = BrokerId(slow.0 % 3 + 1);
    scene.slow_disk(slow, 3 * SLOW_SYNC / 2).await;
    scene.cluster.node(controller).kill();

    eventually("a topic can be created", || {
        let arguments = ["topic", "create", "later", "--replication-factor", "1"];
        let (is_created, output) = run(&scene.cluster, &arguments);
        is_created || output.contains("already exists")
    });
    for node in [slow, quick] {
        let log = scene.cluster.node(node).log();
        assert!(!log.contains("can't reach a majority"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_avoids_a_slow_node_and_warns_if_it_needs_it() {
    let scene = Scene::start().await;
    let (cluster, client) = (&scene.cluster, &scene.client);
    cluster.create_on(client, "single", &[1]).await;
    cluster.create_on(client, "double", &[1, 2]).await;
    cluster.create_on(client, "also-double", &[2, 3]).await;
    let writers = Writers::start(cluster, "also-double", 1).await;
    scene.slow_disk(NODES[2], SLOW_SYNC).await;
    scene.await_verdict(NODES[2], "disk");

    let drain = ["cluster", "drain", "1", "--dry-run"];
    assert!(succeeds(cluster, &drain).contains("broker 3 is slow"));
    succeeds(cluster, &["topic", "delete", "double"]);
    eventually("the replica avoids the slow node", || {
        succeeds(cluster, &drain).trim() == "single-0 would move to 2"
    });
    drop(writers);
}
