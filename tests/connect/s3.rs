//! The S3 sink on a cluster: each record is in exactly one file, whatever is killed.

use std::ops::Range;

use klamm_client::ProducerRecord;
use klamm_harness::connect::start_node;
use klamm_harness::{Cluster, Connect, NODES, eventually};
use klamm_model::BrokerId;
use serde_json::{Value, json};

use crate::minio::Minio;

const PARTITIONS: i32 = 3;

fn produce(connect: &Connect, numbers: Range<i32>) {
    let values: Vec<_> = numbers
        .map(|n| (n, json!({ "n": n, "shop": n % 2 }).to_string()))
        .collect();
    let records = values.iter().map(|(n, value)| {
        ProducerRecord::to("orders")
            .partition(n % PARTITIONS)
            .value(value.as_bytes())
    });
    connect.produce_records(records);
}

/// The sum of the group's offsets, which never pass a record that isn't in a file.
fn progress(connect: &Connect) -> i64 {
    let answer = connect.ok("GET", "/connectors/archive/offsets", &Value::Null);
    let offsets = answer["offsets"].as_array().unwrap().iter();
    offsets
        .filter_map(|it| it["offset"]["kafka_offset"].as_i64())
        .sum()
}

/// The node that runs the first task.
fn busy_node(connect: &Connect) -> BrokerId {
    let tasks = connect.await_tasks("archive", "RUNNING");
    let worker = tasks[0]["worker_id"].as_str().unwrap();
    BrokerId(worker.trim_start_matches("node-").parse().unwrap())
}

#[test]
#[ignore = "needs MinIO"]
fn each_record_is_in_one_file_through_kills_and_changes() {
    let (mut cluster, mut store) = (Cluster::start().when_active(), Minio::start());
    let connect = Connect::of_cluster(&cluster);
    connect.create_topic("orders", PARTITIONS);
    let mut config = json!({
        "connector.class": "io.confluent.connect.s3.S3SinkConnector",
        "topics": "orders",
        "tasks.max": "2",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": "false",
        "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
        "flush.size": "7",
        "rotate.schedule.interval.ms": "50",
    });
    for (key, value) in store.config() {
        config[key] = value.into();
    }
    connect.start("archive", &config);

    // Each fault strikes as soon as the records are in the topic, while the tasks are writing some forty files.
    let mut count = 0;
    let mut produce_more = || {
        count += 300;
        produce(&connect, count - 300..count);
        i64::from(count)
    };
    let await_progress = |connect: &Connect, count| {
        eventually("the records are in files", || progress(connect) >= count);
    };

    let victim = busy_node(&connect);
    let count = produce_more();
    cluster.node(victim).kill();
    await_progress(&connect, count);
    cluster.node(victim).restart();

    let count = produce_more();
    store.restart();
    await_progress(&connect, count);

    let zombie = busy_node(&connect);
    let others = Connect::of(cluster.node(*NODES.iter().find(|id| **id != zombie).unwrap()));
    let count = produce_more();
    cluster.node(zombie).pause();
    await_progress(&others, count);
    cluster.node(zombie).resume();

    produce_more();
    config["tasks.max"] = "3".into();
    config["flush.size"] = "11".into();
    config["s3.compression.type"] = "gzip".into();
    config["partitioner.class"] =
        "io.confluent.connect.storage.partitioner.FieldPartitioner".into();
    config["partition.field.name"] = "shop".into();
    connect.start("archive", &config);
    let count = produce_more();
    await_progress(&connect, count);

    let files = store.files("topics/");
    let records = files
        .values()
        .flat_map(|file| file["records"].as_array().unwrap());
    let mut numbers: Vec<_> = records
        .map(|record| record["n"].as_i64().unwrap())
        .collect();
    numbers.sort();
    assert_eq!(numbers, Vec::from_iter(0..count));
    assert!(files.keys().any(|path| path.contains("/shop=1/")));
}

#[test]
#[ignore = "needs MinIO"]
fn a_sink_borrows_the_credentials_of_its_node_only_for_listed_buckets() {
    let store = Minio::start();
    let [url, bucket, key, secret] = store.config().map(|it| it.1);
    let node = start_node(&[
        ("KLAMM__REMOTE__ENDPOINT", &url),
        ("KLAMM__REMOTE__CREDENTIALS", "static"),
        ("KLAMM__REMOTE__ACCESS_KEY_ID", &key),
        ("KLAMM__REMOTE__SECRET_ACCESS_KEY", &secret),
        ("KLAMM__CONNECT__S3_BUCKETS", &bucket),
    ]);
    let connect = Connect::of(&node);
    connect.create_topic("orders", PARTITIONS);
    let config = json!({
        "connector.class": "io.confluent.connect.s3.S3SinkConnector", "topics": "orders", "flush.size": "1",
        "value.converter": "StringConverter", "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
        "klamm.credentials": "node", "s3.bucket.name": bucket, "s3.send.digest": "true",
    });
    for (key, value, reason) in [
        ("s3.bucket.name", "other", "connect.s3_buckets"),
        ("store.url", &url, "remote.endpoint"),
        ("s3.proxy.url", &url, "remote.endpoint"),
    ] {
        let mut wrong = config.clone();
        wrong[key] = value.into();
        let (status, answer) = connect.request("PUT", "/connectors/archive/config", &wrong);
        assert!(
            status == 400 && answer.to_string().contains(reason),
            "{answer}"
        );
    }
    connect.start("archive", &config);
    produce(&connect, 0..3);
    eventually("the records are in files", || progress(&connect) == 3);
    assert_eq!(store.files("topics/").len(), 3);
}
