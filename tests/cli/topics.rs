//! `klamm topic`.

use serde_json::Value;

use super::{Broker, data_dir, stderr};

#[test]
fn topics_are_created_described_altered_and_deleted() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&[
        "topic",
        "create",
        "t",
        "--partitions",
        "2",
        "--config",
        "retention.ms=1000",
    ]);
    let describe = || broker.json(&["topic", "describe", "t", "--output", "json"]);
    let retention = |topic: &Value| {
        let configs = topic["configs"].as_array().unwrap().clone();
        let config = configs
            .into_iter()
            .find(|config| config["name"] == "retention.ms");
        config.unwrap()
    };
    let topic = describe();
    assert_eq!(topic["partitions"].as_array().unwrap().len(), 2);
    assert_eq!(topic["partitions"][1]["leader"], 1);
    assert_eq!(retention(&topic)["value"], "1000");
    assert_eq!(retention(&topic)["source"], "topic");

    broker.stdout(&[
        "topic",
        "alter",
        "t",
        "--partitions",
        "3",
        "--config",
        "retention.ms=2000",
    ]);
    let topic = describe();
    assert_eq!(topic["partitions"].as_array().unwrap().len(), 3);
    assert_eq!(retention(&topic)["value"], "2000");
    broker.stdout(&["topic", "alter", "t", "--default", "retention.ms"]);
    assert_ne!(retention(&describe())["source"], "topic");

    let listed = broker.json(&["topic", "list", "--output", "json"]);
    assert_eq!(listed[0]["name"], "t");
    let table = String::from_utf8(broker.stdout(&["topic", "list"])).unwrap();
    assert!(table.starts_with("NAME"), "{table}");
    broker.stdout(&["topic", "delete", "t"]);
    assert_eq!(
        broker.json(&["topic", "list", "--output", "json"]),
        Value::Array(vec![])
    );
}

#[test]
fn an_internal_topic_is_deleted_only_by_force() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    for name in ["_schemas", "orders"] {
        broker.stdout(&["topic", "create", name]);
    }
    let refused = broker.failure(&["topic", "delete", "_schemas"]);
    assert!(
        refused.contains("wrong schema") && refused.contains("--force"),
        "{refused}"
    );
    let forced = broker.run(&["topic", "delete", "--force", "_schemas", "orders"]);
    assert_eq!(forced.stdout, b"deleted _schemas\ndeleted orders\n");
    assert!(stderr(&forced).contains("loses all schemas"));
}
