//! Connectors on three nodes.

use std::collections::BTreeMap;
use std::time::Instant;

use klamm::model::{BrokerId, CONNECT_TOPIC};
use klamm_harness::connect::append;
use klamm_harness::{Connect, NODES, eventually};
use serde_json::{Value, json};

use super::{file_source, start_cluster, wire, with};

/// The node of each connector whose task is running.
fn places(connect: &Connect) -> BTreeMap<String, String> {
    let all = connect.ok("GET", "/connectors?expand=status", &Value::Null);
    let place = |(name, connector): (&String, &Value)| {
        let task = &connector["status"]["tasks"][0];
        (task["state"] == "RUNNING")
            .then(|| (name.clone(), task["worker_id"].as_str().unwrap().to_owned()))
    };
    all.as_object().unwrap().iter().filter_map(place).collect()
}

fn worker(node: BrokerId) -> String {
    format!("node-{node}")
}

#[test]
fn only_the_tasks_of_a_lost_node_move_and_no_line_is_lost_or_doubled() {
    let shared = tempfile::tempdir().unwrap();
    let settings = [(
        "KLAMM__CONNECT__READ_DIRECTORIES",
        shared.path().to_str().unwrap(),
    )];
    let mut cluster = start_cluster(&settings);
    let (connect, file) = (Connect::of_cluster(&cluster), shared.path().join("input"));
    let names = ["a", "b", "c", "d", "e", "f"];
    let mut lines = Vec::new();
    let mut write_lines = || {
        let new = Vec::from_iter((lines.len()..lines.len() + 1_000).map(|it| it.to_string()));
        append(&file, new.join("\n") + "\n");
        lines.extend(new);
    };
    write_lines();
    for name in names {
        connect.start(name, &with(file_source(&file, name), "klamm.node", "any"));
    }
    let homes = places(&connect);
    let count = |node| homes.values().filter(|it| **it == worker(node)).count();
    assert_eq!(NODES.map(count), [2, 2, 2]);

    // One of them is the active controller, and one leads the state topic.
    for (node, is_killed) in [
        (NODES[0], true),
        (NODES[1], true),
        (NODES[2], true),
        (NODES[0], false),
    ] {
        write_lines();
        let began = Instant::now();
        match is_killed {
            true => cluster.node(node).kill(),
            false => cluster.node(node).stop(),
        }
        eventually("all tasks run elsewhere", || {
            let now = places(&connect);
            now.len() == names.len() && now.values().all(|it| *it != worker(node))
        });
        println!(
            "the tasks of node {node} have moved after {:?}",
            began.elapsed()
        );
        let now = places(&connect);
        assert!(
            homes
                .iter()
                .all(|(name, home)| *home == worker(node) || now[name] == *home),
            "{now:?}"
        );
        cluster.restart(&[node]);
        write_lines();
        eventually("the tasks have returned", || places(&connect) == homes);
        eventually("all replicas are in sync", || {
            connect
                .klamm(&["cluster", "status", "--check"])
                .output()
                .unwrap()
                .status
                .success()
        });
    }
    for name in names {
        assert_eq!(connect.await_texts(name, lines.len()), lines, "{name}");
    }
}

/// No request may wait for that leader until it times out.
#[test]
fn tasks_move_when_the_leader_of_the_state_hangs_and_it_doubles_nothing_when_it_resumes() {
    let shared = tempfile::tempdir().unwrap();
    let mut cluster = start_cluster(&[(
        "KLAMM__CONNECT__READ_DIRECTORIES",
        shared.path().to_str().unwrap(),
    )]);
    let (connect, file) = (Connect::of_cluster(&cluster), shared.path().join("input"));
    let names = ["a", "b", "c"];
    append(&file, "1\n");
    for name in names {
        connect.start(name, &with(file_source(&file, name), "klamm.node", "any"));
        connect.await_records(name, 1);
    }
    let homes = places(&connect);
    let leader = wire(&cluster.nodes()[0]).topic(CONNECT_TOPIC).partitions[0].leader_id;
    let other = NODES.into_iter().find(|node| *node != leader).unwrap();
    let connect = Connect::of(cluster.node(other));
    cluster.node(leader).pause();
    eventually("all tasks run elsewhere", || {
        let now = places(&connect);
        now.len() == names.len() && now.values().all(|it| *it != worker(leader))
    });
    append(&file, "2\n");
    cluster.node(leader).resume();
    eventually("the tasks have returned", || places(&connect) == homes);
    append(&file, "3\n");
    for name in names {
        connect.read_until(name, |records| records.iter().any(|it| it.text() == "3"));
        assert_eq!(connect.await_texts(name, 3), ["1", "2", "3"]);
    }
    for node in cluster.nodes() {
        assert!(!node.log().contains("did not answer"), "{}", node.log());
    }
}

#[test]
fn a_local_connector_stays_on_its_node_and_every_node_answers_for_it() {
    let mut cluster = start_cluster(&[]);
    let [first, second, third] = NODES.map(|node| Connect::of(cluster.node(node)));
    for node in NODES {
        append(
            cluster.node(node).data_dir().join("files/input"),
            format!("{node}\n"),
        );
    }
    let config = file_source("input", "lines");
    second.apply("a", &config);
    for size in 1..20 {
        let (writer, reader) = if size % 2 == 0 {
            (&first, &third)
        } else {
            (&third, &first)
        };
        writer.apply("a", &with(config.clone(), "batch.size", size));
        assert_eq!(
            reader.ok("GET", "/connectors/a/config", &Value::Null)["batch.size"],
            size.to_string()
        );
    }
    assert_eq!(first.await_tasks("a", "RUNNING")[0]["worker_id"], "node-2");
    assert_eq!(first.await_texts("lines", 1), ["2"]);

    cluster.node(NODES[1]).kill();
    assert_eq!(
        first.await_tasks("a", "UNASSIGNED")[0]["worker_id"],
        "node-2"
    );
    assert_eq!(third.status("a")["connector"]["state"], "UNASSIGNED");
    first.ok("PATCH", "/connectors/a/config", &json!({ "klamm.node": 3 }));
    assert_eq!(first.await_tasks("a", "RUNNING")[0]["worker_id"], "node-3");
}

#[test]
fn of_concurrent_creations_on_all_nodes_one_succeeds() {
    let mut cluster = start_cluster(&[]);
    let nodes = NODES.map(|node| Connect::of(cluster.node(node)));
    for name in ["a", "b", "c"] {
        let body = json!({ "name": name, "config": file_source("input", name), "initial_state": "STOPPED" });
        let mut statuses = std::thread::scope(|scope| {
            let requests = nodes
                .each_ref()
                .map(|node| scope.spawn(|| node.request("POST", "/connectors", &body).0));
            requests.map(|request| request.join().unwrap())
        });
        statuses.sort_unstable();
        assert_eq!(statuses, [201, 409, 409]);
    }
}
