//! The schema registries of several nodes, which write to the same topic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use klamm::client::NewTopic;
use klamm::model::{BrokerId, ErrorCode};
use klamm_harness::batches::batch;
use klamm_harness::http::{get, register_schema, request};
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES, eventually};
use serde_json::{Value, json};

/// A schema's text and its subject, by the id that a node has acknowledged.
type Registered = Arc<Mutex<BTreeMap<i64, BTreeSet<String>>>>;

const SCHEMAS_BETWEEN: usize = 20;

/// As Avro writes it, and the registry stores it.
fn text(writer: usize, number: usize) -> String {
    format!(r#"{{"type":"enum","name":"E{writer}_{number}","symbols":["A"]}}"#)
}

/// Registers schemas one after the other, each until a node has acknowledged it.
fn register(writer: usize, nodes: &[SocketAddr], registered: &Registered, stop: &AtomicBool) {
    for number in 0.. {
        let schema = text(writer, number);
        let body = json!({ "schema": schema }).to_string();
        let path = format!("/subjects/s{writer}-{number}/versions");
        for attempt in 0.. {
            if stop.load(Ordering::Relaxed) {
                return;
            }
            let node = nodes[(writer + attempt) % nodes.len()];
            let Ok((200, answer)) = request(node, "POST", &path, &body) else {
                std::thread::yield_now();
                continue;
            };
            let answer: Value = serde_json::from_str(&answer).unwrap();
            let id = answer["id"].as_i64().unwrap();
            registered
                .lock()
                .unwrap()
                .entry(id)
                .or_default()
                .insert(schema);
            break;
        }
    }
}

#[test]
fn no_acknowledged_schema_is_lost_and_no_id_is_given_twice_when_nodes_are_killed() {
    let mut cluster = Cluster::start();
    let nodes = cluster.serve_http();
    let (registered, stop) = (Registered::default(), Arc::new(AtomicBool::new(false)));
    let writers = (0..3).map(|writer| {
        let (nodes, registered, stop) = (nodes.clone(), registered.clone(), stop.clone());
        std::thread::spawn(move || register(writer, &nodes, &registered, &stop))
    });
    let writers: Vec<_> = writers.collect();
    let count = || registered.lock().unwrap().len();
    for id in [BrokerId(1), BrokerId(2), BrokerId(3)] {
        let before = count();
        eventually("schemas are registered", || {
            count() >= before + SCHEMAS_BETWEEN
        });
        cluster.node(id).kill_and_restart();
    }
    let before = count();
    eventually("schemas are registered", || {
        count() >= before + SCHEMAS_BETWEEN
    });
    stop.store(true, Ordering::Relaxed);
    writers
        .into_iter()
        .for_each(|writer| writer.join().unwrap());

    for (id, texts) in &*registered.lock().unwrap() {
        assert_eq!(texts.len(), 1, "id {id} has {texts:?}");
        for node in &nodes {
            let path = format!("/schemas/ids/{id}/schema");
            let (status, schema) = request(*node, "GET", &path, "").unwrap();
            assert_eq!((status, Some(&schema)), (200, texts.first()), "id {id}");
        }
    }
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schemas_have_three_replicas_though_other_topics_have_one() {
    let default = [("KLAMM__TOPICS__DEFAULT_REPLICATION_FACTOR", "1")];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &default);
    let nodes = cluster.serve_http();
    let body = json!({ "schema": text(0, 0) }).to_string();
    eventually("a schema is registered", || {
        let answer = request(nodes[0], "POST", "/subjects/orders/versions", &body);
        matches!(answer, Ok((200, _)))
    });
    cluster.await_in_sync("_schemas").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_schema_counts_on_all_nodes_at_once_and_also_while_its_topic_is_offline() {
    let mut cluster = Cluster::start();
    let nodes = cluster.serve_http();
    let client = cluster.client().await;
    cluster.create_on(&client, "_schemas", &[1]).await;
    let config = |name, value: &str| (format!("confluent.value.{name}"), value.to_owned());
    let orders = NewTopic {
        name: "orders".into(),
        assignments: vec![vec![BrokerId(2)]],
        configs: vec![
            config("schema.validation", "true"),
            config("subject.name.strategy", "RecordNameStrategy"),
        ],
        ..NewTopic::default()
    };
    client.admin().create_topic(&orders).await.unwrap();
    let mut wire = Wire::connect(cluster.node(BrokerId(2)).address.parse().unwrap()).unwrap();
    let mut produce = |value: &[u8]| {
        wire.produce("orders", 0, ACKS_ALL, batch(&[value]))
            .error_code
    };
    let unknown = b"\0\0\0\x01\0";
    let mut known = register_schema(nodes[0], "E0_0", &text(0, 0));
    eventually("the partition has its leader", || produce(&known).is_ok());
    assert_eq!(produce(unknown), ErrorCode::InvalidRecord);

    for number in 1..20 {
        let subject = format!("E0_{number}");
        known = register_schema(nodes[0], &subject, &text(0, number));
        assert_eq!(produce(&known), ErrorCode::None);
        assert!(get(nodes[2], "/subjects").1.contains(&subject));
    }

    cluster.node(BrokerId(1)).stop();
    assert_eq!(produce(&known), ErrorCode::None);
    assert_eq!(produce(unknown), ErrorCode::NotEnoughReplicas);
    assert_eq!(produce(b"text"), ErrorCode::InvalidRecord);
    assert_eq!(
        get(nodes[1], "/subjects/E0_1/versions"),
        (200, "[1]".into())
    );
}

/// Each node registers a schema, and reads those of the others. Two of them don't lead `_schemas`.
fn assert_registries_work_together(nodes: &[SocketAddr]) {
    for (number, node) in nodes.iter().enumerate() {
        let body = json!({ "schema": text(0, number) }).to_string();
        let path = format!("/subjects/s{number}/versions");
        eventually("the node registers a schema", || {
            matches!(request(*node, "POST", &path, &body), Ok((200, _)))
        });
    }
    for node in nodes {
        eventually("the node knows all subjects", || {
            get(*node, "/subjects") == (200, r#"["s0","s1","s2"]"#.into())
        });
    }
}

fn start_with_http(settings: &[(&str, &str)]) -> (Cluster, Vec<SocketAddr>) {
    let mut cluster = Cluster::start_with(3, |_, _, address| address.into(), settings);
    let nodes = cluster.serve_http();
    (cluster, nodes)
}

/// As behind port mappings, or with the native listeners on each machine's loopback.
#[test]
fn registries_reach_other_nodes_whose_advertised_addresses_they_cannot_reach() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let unreachable = silent.local_addr().unwrap().to_string();
    for tls in ["off", "required"] {
        let (_cluster, nodes) = start_with_http(&[
            ("KLAMM__LISTENERS__NATIVE__ADVERTISED", &unreachable),
            ("KLAMM__LISTENERS__PEER__TLS", tls),
        ]);
        assert_registries_work_together(&nodes);
    }
}

#[test]
fn registries_reach_nodes_of_an_earlier_build_at_their_native_listeners() {
    let (_cluster, nodes) = start_with_http(&[("KLAMM_LINK_VERSION_MAX", "2")]);
    assert_registries_work_together(&nodes);
}
