//! What decides which task runs where, and its REST API.

mod cluster;
mod rest;
mod security;
mod supervision;

use std::fs;
use std::io::Write;
use std::path::Path;

use klamm_harness::connect::STRING_CONVERTER;
use klamm_harness::wire::Wire;
use klamm_harness::Node;
use serde_json::{json, Value};

/// The config of a connector that copies the lines of a file to a topic.
fn file_source(file: impl AsRef<Path>, topic: &str) -> Value {
    json!({ "connector.class": "FileStreamSource", "file": file.as_ref(), "topic": topic, "value.converter": STRING_CONVERTER })
}

fn with(mut config: Value, key: &str, value: impl Into<Value>) -> Value {
    config[key] = value.into();
    config
}

/// Creates the file and its directory if they are missing.
fn append(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    let file = fs::File::options().append(true).create(true).open(file);
    file.unwrap().write_all(text.as_bytes()).unwrap();
}

fn wire(node: &Node) -> Wire {
    Wire::connect(node.address.parse().unwrap()).unwrap()
}
