//! Rolling upgrades: the nodes of a cluster are restarted one after the other as nodes of a later build, while clients
//! of both protocols write.
//!
//! With the feature `chaos`, a node can be limited to what an earlier build supports, and stops at anything that such a
//! build wouldn't know. The ignored tests start from real releases, which they build from the repository's history:
//!
//! ```sh
//! cargo test --test cluster upgrade -- --ignored
//! ```

use std::time::{Duration, Instant};

use klamm::client::{Client, ClientError, Resource};
use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{BrokerId, ErrorCode, Offset};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::binary;
use klamm_harness::damage::Damage;
use klamm_harness::history::{Copies, Outcome, check};
use klamm_harness::http::{get, register_schema};
use klamm_harness::mixed_writers::{MixedWriters, ONE_REQUEST, PARTITIONS, TOPIC};
use klamm_harness::raw_cluster::{RawCluster, Role};
use klamm_harness::raw_producer::{PROTOCOLS, RawProducer, STATE_PARTITIONS, STATE_TOPIC};
use klamm_harness::{Cluster, NODES, WAIT_MAX, eventually};

use crate::command_line::{fails, succeeds};

/// How many records of each writer are acknowledged from one event to the next.
const RECORDS_BETWEEN: usize = 50;
/// Longer than the restart of a node on a busy machine.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(600);

type Settings<'a> = &'a [(&'a str, &'a str)];

/// A change that needs metadata version 5. It is asked for again while nobody leads, or nobody knows what has become
/// of it, as on a busy machine.
async fn change_brokers_config(client: &Client) -> Result<(), ClientError> {
    let rate = ("leader.replication.throttled.rate", "1000000000");
    let change = (rate.0.into(), AlterConfigOp::Set, Some(rate.1.into()));
    let broker = Resource::Broker(BrokerId(1));
    let begun = Instant::now();
    loop {
        let change = std::slice::from_ref(&change);
        match client.admin().alter_configs(&broker, change).await {
            Err(error) if error.is_retriable() && begun.elapsed() < WAIT_MAX => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            changed => return changed,
        }
    }
}

/// A cluster whose nodes all are of the earlier build, and writers.
async fn begin(earlier: Settings<'_>) -> (Cluster, MixedWriters) {
    let cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), earlier);
    let writers = start_writers(&cluster).await;
    (cluster, writers)
}

async fn start_writers(cluster: &Cluster) -> MixedWriters {
    let client = cluster.client().await;
    cluster.create_partitions(&client, TOPIC, PARTITIONS).await;
    MixedWriters::start(cluster, &[ONE_REQUEST]).await
}

/// Restarts a node with other settings.
async fn renew(cluster: &mut Cluster, id: BrokerId, settings: Settings<'_>) {
    cluster.node(id).stop();
    cluster.node(id).configure(settings);
    cluster.restart(&[id]);
    cluster.await_in_sync(TOPIC).await;
}

/// No node names a transaction coordinator, and the attempts leave nothing behind.
async fn assert_no_transactions(cluster: &Cluster) {
    let raw = RawCluster::of(cluster);
    let refused = raw.try_find(Role::TransactionCoordinator("early"));
    println!("transactions are refused: {}", refused.unwrap_err());
    let topics = cluster.client().await.admin().list_topics().await.unwrap();
    assert!(topics.iter().all(|topic| &*topic.name != STATE_TOPIC));
}

/// Transactions of both protocols commit and abort.
async fn assert_transactions_work(cluster: &Cluster) {
    cluster.create(&cluster.client().await, "payments").await;
    let raw = RawCluster::of(cluster);
    for protocol in PROTOCOLS {
        let mut producer = RawProducer::init(&raw, "early", protocol, WAIT_MAX);
        for (value, outcome) in [("aborted", Abort), ("committed", Commit)] {
            producer.write(&["payments"], value);
            producer.end(outcome);
        }
    }
    assert_eq!(raw.read_stable("payments", 0).values(), ["committed"; 2]);
}

/// No write has failed, and nothing is lost.
async fn end(cluster: &mut Cluster, writers: MixedWriters) {
    writers.await_all(RECORDS_BETWEEN).await;
    cluster.assert_running();
    let client = cluster.client().await;
    for (partition, sent) in (0..PARTITIONS).zip(writers.stop().await) {
        let failed = sent.iter().filter(|sent| sent.outcome == Outcome::Unknown);
        assert_eq!(failed.count(), 0, "writes have failed");
        let read = cluster.read_partition(&client, TOPIC, partition).await;
        check(&sent, &read, Copies::One).unwrap();
        println!(
            "partition {partition}: {} writes, and none failed",
            sent.len()
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_upgraded_one_at_a_time_and_none_of_the_others_is_harmed() {
    let knows = |metadata, link| {
        [
            ("KLAMM_METADATA_VERSION_MAX", metadata),
            ("KLAMM_LINK_VERSION_MAX", link),
        ]
    };
    let (earlier, later) = (knows("4", "1"), knows("5", "2"));
    let (mut cluster, writers) = begin(&earlier).await;
    let client = cluster.client().await;
    for id in NODES {
        writers.await_all(RECORDS_BETWEEN).await;
        let refused = change_brokers_config(&client).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::UnsupportedVersion));
        let refused = refused.to_string();
        for node in NODES {
            let named = format!("broker {node} supports only versions up to 4");
            assert_eq!(refused.contains(&named), node >= id, "{refused}");
        }
        let begun = Instant::now();
        renew(&mut cluster, id, &later).await;
        let gaps = (0..2 * PARTITIONS as usize)
            .map(|writer| writers.longest_gap_since(writer, begun).as_millis());
        println!("node {id} is renewed; longest gap: {:?} ms", gaps.max());
        cluster.assert_running();
    }
    change_brokers_config(&client).await.unwrap();
    writers.await_all(RECORDS_BETWEEN).await;

    // Nobody goes back now: it says why and ends, and comes back as it was.
    let back = NODES[2];
    cluster.node(back).stop();
    cluster.node(back).configure(&earlier);
    cluster.node(back).launch();
    cluster.node(back).wait();
    let logged = cluster.node(back).log();
    let reason =
        "the cluster uses metadata version 5, but this node supports only versions up to 4";
    assert!(logged.contains(reason), "{logged}");
    assert!(!logged.contains("panicked"), "{logged}");
    cluster.node(back).configure(&later);
    cluster.restart(&[back]);
    cluster.await_in_sync(TOPIC).await;
    end(&mut cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_begin_to_work_when_all_nodes_know_them() {
    let knows = |version| {
        [
            ("KLAMM_METADATA_VERSION_MAX", version),
            (STATE_PARTITIONS, "1"),
        ]
    };
    let (mut cluster, writers) = begin(&knows("7")).await;
    for id in NODES {
        assert_no_transactions(&cluster).await;
        renew(&mut cluster, id, &knows("8")).await;
    }
    assert_transactions_work(&cluster).await;
    end(&mut cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn defaults_and_groups_can_be_configured_when_no_node_would_ignore_it() {
    let knows = |version| [("KLAMM_METADATA_VERSION_MAX", version)];
    let changes: [&[&str]; 2] = [
        &["config", "set", "log.retention.ms=forever"],
        &[
            "config",
            "set",
            "--group=g",
            "consumer.session.timeout.ms=1m",
        ],
    ];
    let (mut cluster, writers) = begin(&knows("12")).await;
    for id in NODES {
        for change in changes {
            eventually("the refusal names the version", || {
                fails(&cluster, change).contains("needs metadata version 13")
            });
        }
        renew(&mut cluster, id, &knows("13")).await;
    }
    for change in changes {
        succeeds(&cluster, change);
    }
    end(&mut cluster, writers).await;
}

/// The nodes, ending with the active controller. So upgraded nodes register with a controller of the earlier release.
async fn controller_last(cluster: &Cluster) -> Vec<BrokerId> {
    let last = cluster.controller(&cluster.client().await).await;
    let others = NODES.into_iter().filter(|id| *id != last);
    others.chain([last]).collect()
}

/// Restarts a node with the binary of this build.
pub async fn upgrade(cluster: &mut Cluster, id: BrokerId) {
    let built = binary::built();
    renew(cluster, id, &[(binary::OVERRIDE, built.to_str().unwrap())]).await;
    cluster.assert_running();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds release 0.1.0 from the repository's history"]
async fn a_cluster_of_release_0_1_gets_transactions_when_its_last_node_is_upgraded() {
    let (mut cluster, writers) = begin(&[(binary::OVERRIDE, &binary::release("0.1.0"))]).await;
    for id in controller_last(&cluster).await {
        writers.await_all(RECORDS_BETWEEN).await;
        assert_no_transactions(&cluster).await;
        upgrade(&mut cluster, id).await;
    }
    let client = cluster.client().await;
    change_brokers_config(&client).await.unwrap();
    assert_transactions_work(&cluster).await;
    end(&mut cluster, writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds release 0.2.0 from the repository's history"]
async fn a_cluster_of_release_0_2_keeps_its_transactions_offsets_and_schemas_in_an_upgrade() {
    upgrade_with_transactions_and_schemas("0.2.0").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds release 0.3.0 from the repository's history"]
async fn a_cluster_of_release_0_3_keeps_them_too_gets_queues_and_survives_a_lost_log_tail() {
    let mut cluster = upgrade_with_transactions_and_schemas("0.3.0").await;
    let client = cluster.client().await;
    let written = cluster.read_partition(&client, TOPIC, 0).await;
    let leader = cluster.leader(&client, TOPIC).await;
    cluster.kill_all();
    for log in cluster.node(leader).logs_of_partition(0) {
        Damage::LostTail
            .apply(&log.join("00000000000000000000.log"), 0)
            .unwrap();
    }
    cluster.restart(&NODES);
    cluster.await_in_sync(TOPIC).await;
    assert_eq!(cluster.read_partition(&client, TOPIC, 0).await, written);

    // A share group gets what the release has written, and its next member continues from the stored state.
    for value in RawCluster::of(&cluster).read_stable("payments", 0).values() {
        let printed = succeeds(&cluster, &["queue", "work", "payments", "-n1", "--", "cat"]);
        assert!(printed.contains(value), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds release 0.4.0 from the repository's history"]
async fn a_cluster_of_release_0_4_keeps_its_transactions_offsets_and_schemas_in_an_upgrade() {
    upgrade_with_transactions_and_schemas("0.4.0").await;
}

async fn upgrade_with_transactions_and_schemas(version: &str) -> Cluster {
    let release = binary::release(version);
    let earlier = [(binary::OVERRIDE, release.as_str())];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &earlier);
    let registries = cluster.serve_http();
    let writers = start_writers(&cluster).await;
    let client = cluster.client().await;
    cluster.create(&client, "payments").await;
    let raw = RawCluster::of(&cluster);

    // Each node's restart is in the middle of a transaction, and follows the registration of a schema.
    let (mut values, mut subjects) = (Vec::new(), Vec::new());
    for (step, id) in (1..).zip(controller_last(&cluster).await) {
        let protocol = PROTOCOLS[step as usize % PROTOCOLS.len()];
        let mut producer = RawProducer::init(&raw, "shop", protocol, TRANSACTION_TIMEOUT);
        let value = format!("before node {id}");
        producer.write(&["payments"], &value);
        producer.send_offset("billing", TOPIC, step);
        let subject = format!("s{step}");
        register_schema(registries[id.0 as usize - 1], &subject, r#""string""#);
        values.push(value);
        subjects.push(subject);

        writers.await_all(RECORDS_BETWEEN).await;
        upgrade(&mut cluster, id).await;

        producer.end(Commit);
        assert_eq!(raw.read_stable("payments", 0).values(), values);
        let offsets = client.admin().group_offsets("billing").await.unwrap();
        assert_eq!(offsets[&(TOPIC.to_owned(), 0)], Offset(step));
        let listed = (200, serde_json::to_string(&subjects).unwrap());
        for registry in &registries {
            eventually("each node lists all subjects", || {
                get(*registry, "/subjects") == listed
            });
        }
    }
    end(&mut cluster, writers).await;
    // What the release has written isn't taken for damage.
    succeeds(&cluster, &["cluster", "verify"]);
    cluster
}
