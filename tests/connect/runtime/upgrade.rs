//! Clusters that were started with an earlier build.

use klamm::model::CONNECT_TOPIC;
use klamm_harness::connect::{FEW_PARTITIONS, append};
use klamm_harness::{Connect, NODES, Node, binary, eventually, http};

use super::{file_source, start_cluster, wire};

const VERSION_MAX: &str = "KLAMM_METADATA_VERSION_MAX";

/// Waits until the node refuses a connector for this cause.
fn await_refusal(node: &Node, cause: &str) {
    let config = file_source("input", "lines").to_string();
    eventually(cause, || {
        let (status, answer) =
            http::request(node.http, "PUT", "/connectors/a/config", &config).unwrap();
        assert_eq!(status, 503, "{answer}");
        answer.contains(cause)
    });
}

#[test]
fn connectors_wait_for_the_last_node_to_be_upgraded() {
    let mut cluster = start_cluster(&[(VERSION_MAX, "10")]);
    for node in NODES {
        await_refusal(
            cluster.node(NODES[0]),
            &format!("broker {node} supports only versions up to 10"),
        );
        cluster.node(node).stop();
        cluster.node(node).configure(&[(VERSION_MAX, "11")]);
        cluster.restart(&[node]);
    }
    Connect::of_cluster(&cluster).start("a", &file_source("input", "lines"));
}

#[test]
#[ignore = "builds release 0.2.0 from the repository's history"]
fn a_cluster_of_release_0_2_keeps_a_users_topic_with_the_name_of_the_state() {
    let mut node = Node::start_with(&[(binary::OVERRIDE, &binary::release("0.2.0"))]);
    let connect = Connect::of(&node);
    connect.create_topic(CONNECT_TOPIC, 1);
    connect.produce(CONNECT_TOPIC, ["before"]);
    node.stop();
    node.configure(&[(binary::OVERRIDE, binary::built().to_str().unwrap())]);
    node.restart();

    await_refusal(&node, "a user has created a topic with this name");
    connect.produce(CONNECT_TOPIC, ["after"]);
    assert_eq!(connect.await_texts(CONNECT_TOPIC, 2), ["before", "after"]);
    assert!(wire(&node).delete_topic(CONNECT_TOPIC).is_ok());
    connect.start("a", &file_source("input", "lines"));
}

#[test]
#[ignore = "builds release 0.3.0 from the repository's history"]
fn a_cluster_of_release_0_3_resumes_its_connectors_from_the_journal_of_a_killed_node() {
    let files = tempfile::tempdir().unwrap();
    let input = files.path().join("input");
    let mut node = Node::start_with(&[
        (binary::OVERRIDE, &binary::release("0.3.0")),
        ("KLAMM__LOG__JOURNAL_MIN_LOGS", "1"),
        (
            "KLAMM__CONNECT__READ_DIRECTORIES",
            files.path().to_str().unwrap(),
        ),
        FEW_PARTITIONS,
    ]);
    // The harness leaves this key out for earlier releases, since the first ones don't know it.
    node.configure(&[("KLAMM__LISTENERS__HTTP__BIND", &node.http.to_string())]);
    node.kill_and_restart();
    let connect = Connect::of(&node);
    append(&input, "before\n");
    connect.start("a", &file_source(&input, "lines"));
    connect.await_texts("lines", 1);
    node.configure(&[(binary::OVERRIDE, binary::built().to_str().unwrap())]);
    node.kill_and_restart();
    append(&input, "after\n");
    assert_eq!(connect.await_texts("lines", 2), ["before", "after"]);
}
