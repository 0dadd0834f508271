//! What decides which task runs where, and its REST API.

mod cluster;
mod rest;
mod security;
mod supervision;
mod upgrade;

use std::path::Path;

use klamm_harness::connect::{FEW_PARTITIONS, STRING_CONVERTER, start_node};
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, Node};
use serde_json::{Value, json};

fn start_cluster(settings: &[(&str, &str)]) -> Cluster {
    Cluster::start_with(
        3,
        |_, _, address| address.into(),
        &[settings, &[FEW_PARTITIONS]].concat(),
    )
    .when_active()
}

/// The config of a connector that copies the lines of a file to a topic.
fn file_source(file: impl AsRef<Path>, topic: &str) -> Value {
    json!({ "connector.class": "FileStreamSource", "file": file.as_ref(), "topic": topic, "value.converter": STRING_CONVERTER })
}

fn with(mut config: Value, key: &str, value: impl Into<Value>) -> Value {
    config[key] = value.into();
    config
}

fn wire(node: &Node) -> Wire {
    Wire::connect(node.address.parse().unwrap()).unwrap()
}
