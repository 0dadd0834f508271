//! Partitions that move between nodes, elections on request, and brokers that are given up.

use klamm::client::{Client, ClientError, Election, PartitionTarget, Reassigning};
use klamm::model::{BrokerId, ErrorCode};
use klamm_harness::Cluster;
use klamm_harness::history::{Copies, check};

use crate::RECORDS_BETWEEN;
use crate::command_line::{fails, succeeds};
use crate::writers::Writers;

/// Asks for other replicas of the only partition, or for none others any more.
pub async fn reassign(client: &Client, topic: &str, replicas: Option<&[i32]>) -> ErrorCode {
    let replicas = replicas.map(|ids| ids.iter().copied().map(BrokerId).collect());
    let target = PartitionTarget {
        topic: topic.into(),
        partition: 0,
        replicas,
    };
    let outcomes = client.admin().reassign_partitions(&[target]).await.unwrap();
    code(&outcomes[0].result)
}

fn code(result: &Result<(), ClientError>) -> ErrorCode {
    match result {
        Ok(()) => ErrorCode::None,
        Err(error) => error.code().unwrap(),
    }
}

async fn under_way(client: &Client) -> Vec<Reassigning> {
    client.admin().list_reassignments().await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_moves_under_load_there_and_back_and_nothing_is_lost() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2]).await;
    let writers = Writers::start(&cluster, "orders", 3).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let (none, refused) = (ErrorCode::None, ErrorCode::InvalidReplicaAssignment);
    assert_eq!(reassign(&client, "orders", Some(&[2, 4])).await, refused);
    assert_eq!(reassign(&client, "orders", Some(&[2, 3])).await, none);
    cluster.await_replicas("orders", &[2, 3]).await;
    assert_eq!(under_way(&client).await, []);
    cluster.await_log_removed(BrokerId(1)).await;
    writers.await_more(RECORDS_BETWEEN).await;
    // It has everything: the other one may go.
    cluster.node(BrokerId(2)).kill();
    cluster.node(BrokerId(2)).restart();
    cluster.await_replicas("orders", &[2, 3]).await;
    writers.await_more(RECORDS_BETWEEN).await;
    // Back to a node that has had it.
    assert_eq!(reassign(&client, "orders", Some(&[1, 2])).await, none);
    cluster.await_replicas("orders", &[1, 2]).await;
    cluster.await_log_removed(BrokerId(3)).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    assert!(
        cluster.log(BrokerId(1)) == cluster.log(BrokerId(2)),
        "the replicas differ"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reassignment_waits_for_its_replicas_outlives_all_nodes_and_can_be_cancelled() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2]).await;
    let writers = Writers::start(&cluster, "orders", 1).await;
    writers.await_more(RECORDS_BETWEEN).await;
    cluster.node(BrokerId(3)).kill();
    // One that has no connection to it.
    let client = cluster.client().await;
    assert_eq!(
        reassign(&client, "orders", Some(&[3, 2])).await,
        ErrorCode::None
    );
    writers.await_more(RECORDS_BETWEEN).await;
    let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
    let expected = Reassigning {
        topic: "orders".into(),
        partition: 0,
        replicas: ids(&[3, 2, 1]),
        adding: ids(&[3]),
        removing: ids(&[1]),
    };
    assert_eq!(under_way(&client).await, [expected]);
    // The active controller is one of these.
    for id in [1, 2] {
        cluster.node(BrokerId(id)).kill();
    }
    cluster.restart(&[1, 2, 3].map(BrokerId));
    cluster.await_replicas("orders", &[3, 2]).await;
    cluster.await_log_removed(BrokerId(1)).await;
    writers.await_more(RECORDS_BETWEEN).await;

    cluster.node(BrokerId(1)).kill();
    let client = cluster.client().await;
    assert_eq!(
        reassign(&client, "orders", Some(&[1, 2])).await,
        ErrorCode::None
    );
    assert_eq!(under_way(&client).await.len(), 1);
    assert_eq!(reassign(&client, "orders", None).await, ErrorCode::None);
    assert_eq!(
        reassign(&client, "orders", None).await,
        ErrorCode::NoReassignmentInProgress
    );
    cluster.node(BrokerId(1)).restart();
    cluster.await_replicas("orders", &[2, 3]).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_are_elected_on_request_the_quorum_is_described_and_a_broker_is_given_up() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let admin = client.admin();
    cluster.create_on(&client, "orders", &[1, 2, 3]).await;
    cluster.create_on(&client, "alone", &[3]).await;
    cluster.node(BrokerId(1)).kill();
    cluster.node(BrokerId(1)).restart();
    cluster.await_in_sync("orders").await;
    let orders = [("orders".to_owned(), 0)];
    let elected = admin
        .elect_leaders(Election::Preferred, Some(&orders))
        .await;
    // The controller does so by itself sooner or later.
    let elected = code(&elected.unwrap()[0].result);
    assert!(
        [ErrorCode::None, ErrorCode::ElectionNotNeeded].contains(&elected),
        "{elected}"
    );
    cluster.await_leader("orders", BrokerId(1)).await;
    assert_eq!(
        admin
            .elect_leaders(Election::Preferred, None)
            .await
            .unwrap(),
        []
    );

    // Every node tells the same of the voters.
    let leader = admin.describe_quorum().await.unwrap().leader_id;
    for id in 1..=3 {
        let quorum = cluster.quorum_at(BrokerId(id)).await;
        let voters: Vec<i32> = quorum
            .current_voters
            .iter()
            .map(|v| v.replica_id.0)
            .collect();
        assert_eq!((quorum.leader_id, voters), (leader, vec![1, 2, 3]));
    }

    let there = admin.unregister_broker(BrokerId(3)).await;
    assert_eq!(code(&there), ErrorCode::InvalidRequest);
    cluster.node(BrokerId(3)).kill();
    let client = cluster.client().await;
    let admin = client.admin();
    cluster.await_fenced(&client, BrokerId(3)).await;
    let alone = [("alone".to_owned(), 0), ("nowhere".to_owned(), 0)];
    let elected = admin.elect_leaders(Election::Unclean, Some(&alone)).await;
    let codes: Vec<_> = elected.unwrap().iter().map(|o| code(&o.result)).collect();
    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(codes, [ErrorCode::EligibleLeadersNotAvailable, unknown]);
    admin.unregister_broker(BrokerId(3)).await.unwrap();
    cluster.await_brokers(&client, &[1, 2]).await;
    // With its disk it is one of the cluster again, and has what only it has.
    cluster.node(BrokerId(3)).restart();
    cluster.await_replicas("alone", &[3]).await;
    cluster.await_in_sync("orders").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_line_plans_moves_verifies_cancels_and_drains() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2]).await;
    let plan = succeeds(
        &cluster,
        &["topic", "reassign", "plan", "orders", "--brokers", "2,3"],
    );
    assert!(
        plan.contains(r#""topic":"orders","partition":0,"replicas":["#),
        "{plan}"
    );
    let directory = tempfile::TempDir::new().unwrap();
    let file = directory.path().join("plan.json");
    std::fs::write(&file, &plan).unwrap();
    let file = file.to_str().unwrap();
    let verify = ["topic", "reassign", "verify", "--file", file];
    let text = fails(&cluster, &verify);
    assert!(
        text.contains("orders-0 is on 1,2 and isn't moving"),
        "{text}"
    );
    let text = succeeds(
        &cluster,
        &["topic", "reassign", "execute", "--file", file, "--wait"],
    );
    assert!(text.contains("orders-0 moves to "), "{text}");
    let text = succeeds(&cluster, &verify);
    assert!(text.contains("orders-0 has moved"), "{text}");
    cluster.await_log_removed(BrokerId(1)).await;

    let text = succeeds(&cluster, &["cluster", "drain", "2", "--dry-run"]);
    assert!(text.contains("orders-0 would move to "), "{text}");
    succeeds(&cluster, &["cluster", "drain", "2"]);
    cluster.await_log_removed(BrokerId(2)).await;
    let text = succeeds(&cluster, &["cluster", "drain", "2"]);
    assert!(text.contains("no partition has to move"), "{text}");

    // One that can't be had: it moves until it is cancelled.
    cluster.node(BrokerId(2)).kill();
    let client = cluster.client().await;
    assert_eq!(
        reassign(&client, "orders", Some(&[2, 3])).await,
        ErrorCode::None
    );
    let text = succeeds(&cluster, &["topic", "reassign", "list"]);
    assert!(text.contains("orders"), "{text}");
    let text = succeeds(&cluster, &["topic", "reassign", "cancel"]);
    assert!(text.contains("orders-0: cancelled the move"), "{text}");
    let text = succeeds(&cluster, &["topic", "reassign", "cancel"]);
    assert!(text.contains("no partition is moving"), "{text}");
    succeeds(&cluster, &["topic", "elect"]);
    let text = succeeds(&cluster, &["cluster", "status"]);
    assert!(text.contains("metadata: voter "), "{text}");
    for (id, runs) in [(1, true), (2, false), (3, true)] {
        let process = cluster.node(BrokerId(id)).id().to_string();
        let shows = |line: &str| line.split_whitespace().any(|word| word == process);
        assert_eq!(text.lines().any(shows), runs, "{id} is {process}: {text}");
    }
    let text = fails(&cluster, &["cluster", "unregister", "2"]);
    assert!(text.contains("broker 2 is a voter"), "{text}");
    let text = succeeds(&cluster, &["cluster", "unregister", "2", "--force"]);
    assert!(text.contains("unregistered broker 2"), "{text}");
    let text = fails(&cluster, &["cluster", "drain", "3"]);
    assert!(text.contains("too few brokers"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_is_not_drained_while_it_has_the_only_copy_of_a_partition() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "alone", &[3]).await;
    cluster.node(BrokerId(3)).kill();
    let client = cluster.client_of(BrokerId(1)).await;
    cluster.await_fenced(&client, BrokerId(3)).await;
    let text = succeeds(&cluster, &["cluster", "drain", "3", "--no-wait"]);
    assert!(text.contains("alone-0 moves to "), "{text}");
    // It is on its way already, and can't arrive.
    let text = fails(&cluster, &["cluster", "drain", "3"]);
    assert!(text.contains("alone-0 is still on broker 3"), "{text}");
    assert!(
        text.contains("broker 3 still has 1 partition that can't be moved"),
        "{text}"
    );
    cluster.node(BrokerId(3)).restart();
    cluster.await_log_removed(BrokerId(3)).await;
    let text = succeeds(&cluster, &["cluster", "drain", "3"]);
    assert!(text.contains("broker 3 is drained"), "{text}");
}
