//! Throttled copies of replicas: they take the time that the throttle sets, and slow down nothing else.

use std::time::{Duration, Instant};

use klamm::client::{Client, ProducerConfig, ProducerRecord, Resource};
use klamm::model::BrokerId;
use klamm::protocol::describe_configs::ConfigSource;
use klamm_harness::history::{Copies, check};
use klamm_harness::{Cluster, Wait, eventually};
use serde_json::json;

use crate::RECORDS_BETWEEN;
use crate::command_line::succeeds;
use crate::writers::Writers;

const RATE: usize = 1_000_000;
/// The allowance for a throttle's burst, plus the overshoot of the last push.
const AHEAD: usize = 2 * RATE;
const RECORD_BYTES: usize = 100_000;

/// So many bytes, in a topic of their own partition.
async fn fill(client: &Client, topic: &str, bytes: usize) {
    let producer = client.producer(ProducerConfig::default());
    for _ in 0..bytes / RECORD_BYTES {
        let value = [7; RECORD_BYTES];
        let record = ProducerRecord::to(topic).value(&value);
        producer.send(record).await.unwrap().await.unwrap();
    }
}

/// The throttles that are set for the topic and the brokers.
async fn throttles(client: &Client, topic: &str) -> Vec<String> {
    let mut set = Vec::new();
    let brokers = (1..=3).map(|id| Resource::Broker(BrokerId(id)));
    for resource in [Resource::Topic(topic.into())].into_iter().chain(brokers) {
        let configs = client.admin().describe_configs(&resource).await.unwrap();
        let are_set = configs.into_iter().filter(|config| {
            let of_topic = config.config_source == ConfigSource::DynamicTopicConfig as i8;
            let of_broker = config.config_source == ConfigSource::DynamicBrokerConfig as i8;
            config.name.contains("throttled") && (of_topic || of_broker)
        });
        for value in are_set.filter_map(|config| config.value) {
            let mut parts: Vec<&str> = value.split(',').collect();
            parts.sort_unstable();
            set.push(parts.join(","));
        }
    }
    set
}

/// Until just these are set, as every broker knows it.
async fn await_throttles(client: &Client, topic: &str, expected: &[&str]) {
    let wait = Wait::begin();
    loop {
        let set = throttles(client, topic).await;
        if set == expected {
            return;
        }
        wait.pause_async(format!("{set:?}")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_throttled_copy_takes_its_time_while_writers_go_on_and_verify_ends_it() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2]).await;
    let bytes = 6 * RATE;
    fill(&client, "orders", bytes).await;
    let directory = tempfile::TempDir::new().unwrap();
    let file = directory.path().join("plan.json");
    let plan = |replicas: &str| {
        let plan = format!(
            r#"{{"version":1,"partitions":[{{"topic":"orders","partition":0,"replicas":[{replicas}]}}]}}"#
        );
        std::fs::write(&file, plan).unwrap();
    };
    let named = file.to_str().unwrap();
    let execute = ["topic", "reassign", "execute", "--file", named];
    let verify = ["topic", "reassign", "verify", "--file", named];

    plan("3,2");
    let throttle = async |rate: usize| {
        let rate = rate.to_string();
        let printed = succeeds(&cluster, &[&execute[..], &["--throttle", &rate]].concat());
        let told = format!(" {rate} bytes per second on brokers 1, 2, 3");
        assert!(printed.contains(&told), "{printed}");
        let mut expected = vec!["0:3", "0:1,0:2"];
        expected.extend([rate.as_str(); 6]);
        await_throttles(&client, "orders", &expected).await;
    };
    let begun = Instant::now();
    // The copy would take a minute, but those in sync are as fast as ever.
    throttle(RATE / 10).await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    assert_eq!(client.admin().list_reassignments().await.unwrap().len(), 1);
    throttle(RATE).await;
    let sent = writers.stop().await;
    cluster.await_replicas("orders", &[3, 2]).await;
    let took = begun.elapsed();
    let least = Duration::from_secs(((bytes - AHEAD) / RATE) as u64);
    assert!(took >= least, "{bytes} bytes were copied in {took:?}");
    let printed = succeeds(&cluster, &verify);
    assert!(printed.contains("removed the throttles"), "{printed}");
    await_throttles(&client, "orders", &[]).await;

    // Nothing holds it up any more.
    plan("1,2");
    let printed = succeeds(&cluster, &[&execute[..], &["--wait"]].concat());
    assert!(!printed.contains("throttle"), "{printed}");
    cluster.await_replicas("orders", &[1, 2]).await;
    let read = cluster.read_all(&client, "orders").await;
    let written = read
        .into_iter()
        .filter(|(_, value)| value.len() < RECORD_BYTES);
    check(&sent, &written.collect::<Vec<_>>(), Copies::One).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn throttles_are_removed_while_a_partition_moves_that_they_dont_limit() {
    let mut cluster = Cluster::start_nodes(4);
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2]).await;
    cluster.create_on(&client, "other", &[1]).await;
    cluster.node(BrokerId(4)).kill();
    let file = tempfile::NamedTempFile::new().unwrap();
    let reassign = |topic: &str, replicas: &[i32], arguments: &[&str]| {
        let partition = json!({ "topic": topic, "partition": 0, "replicas": replicas });
        let plan = json!({ "version": 1, "partitions": [partition] });
        std::fs::write(&file, plan.to_string()).unwrap();
        let named = ["--file", file.path().to_str().unwrap()];
        succeeds(
            &cluster,
            &[&["topic", "reassign"], arguments, &named].concat(),
        )
    };
    reassign("orders", &[3, 2], &["execute", "--throttle", "1000000"]);
    eventually("it has moved", || {
        !succeeds(&cluster, &["topic", "reassign", "list"]).contains("orders")
    });
    reassign("other", &[1, 4], &["execute"]);
    let printed = reassign("orders", &[3, 2], &["verify"]);
    assert!(printed.contains("removed the throttles"), "{printed}");
    await_throttles(&client, "orders", &[]).await;
}
