//! `klamm connect import`, from a real worker of Kafka Connect, and from another cluster with its API.

use std::fs;

use klamm::client::ProducerRecord;
use klamm_harness::connect::{append, start_java_worker, start_node};
use klamm_harness::{Connect, eventually};
use serde_json::json;

use crate::command_line::{stderr, stdout};

#[test]
fn only_a_stopped_connector_is_taken_over_and_only_at_its_position() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let nodes = [(); 2].map(|()| start_node(&[("KLAMM__CONNECT__WRITE_DIRECTORIES", &path(""))]));
    let [old, new] = nodes.each_ref().map(Connect::of);
    let (from, worker_config) = (nodes[0].http.to_string(), path("worker.properties"));
    let import = |name| {
        [
            "import",
            name,
            "--worker-config",
            &worker_config,
            "--from",
            &from,
        ]
    };
    append(&worker_config, "value.converter=StringConverter");
    append(path("in"), "one\n");
    old.start(
        "source",
        &json!({"connector.class": "FileStreamSource", "file": path("in"), "topic": "t"}),
    );
    old.await_records("t", 1);
    assert!(stderr(&new, &import("source")).contains("isn't stopped"));
    old.act("source", "stop");
    append(path("in"), "two\n");
    stdout(&new, &import("source"));
    assert_eq!(new.await_texts("t", 1), ["two"]);

    let config = json!({"connector.class": "FileStreamSink", "file": path("out"), "topics": "t"});
    old.ok(
        "POST",
        "/connectors",
        &json!({"name": "sink", "config": config, "initial_state": "STOPPED"}),
    );
    let offset = json!({"partition": {"kafka_topic": "t", "kafka_partition": 0}, "offset": {"kafka_offset": 1}});
    old.ok(
        "PATCH",
        "/connectors/sink/offsets",
        &json!({"offsets": [offset]}),
    );
    assert!(stderr(&new, &import("sink")).contains("has other offsets in this cluster"));
    assert_eq!(
        new.ok("GET", "/connectors", &json!(null)),
        json!(["source"])
    );
}

#[test]
fn mirrored_topics_neither_prove_that_the_workers_are_down_nor_give_a_sink_its_position() {
    let node = start_node(&[]);
    let connect = Connect::of(&node);
    connect.create_topic("offsets", 1);
    let mut create = connect.klamm(&["topic", "create", "configs"]);
    create.args(["--config", "klamm.mirror.source=kafka/configs"]);
    create.args(["--config", "klamm.mirror.cut.over=true"]);
    assert!(create.status().unwrap().success());
    let source = json!({"connector.class": "FileStreamSource", "file": "in", "topic": "t"});
    let sink = json!({"connector.class": "FileStreamSink", "file": "out", "topics": "t"});
    for (key, config) in [("connector-source", source), ("connector-sink", sink)] {
        let value = json!({"properties": config}).to_string();
        connect.produce_records([ProducerRecord::to("configs")
            .key(key.as_bytes())
            .value(value.as_bytes())]);
    }
    let worker_config = tempfile::NamedTempFile::new().unwrap();
    let worker_config = worker_config.path().to_str().unwrap();
    append(
        worker_config,
        "group.id=workers\nconfig.storage.topic=configs\noffset.storage.topic=offsets",
    );
    let import = |name| ["import", name, "--worker-config", worker_config];
    let import_from_down = |name| [&import(name)[..], &["--workers-down"]].concat();

    assert!(stderr(&connect, &import("source")).contains("may still run"));
    stdout(&connect, &import_from_down("source"));
    assert!(stderr(&connect, &import_from_down("sink")).contains("has no offsets in this cluster"));
    assert_eq!(
        connect.ok("GET", "/connectors", &json!(null)),
        json!(["source"])
    );
}

#[test]
#[ignore = "needs Java"]
fn connectors_of_apache_kafka_continue_at_their_positions() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let node = start_node(&[("KLAMM__CONNECT__WRITE_DIRECTORIES", &path(""))]);
    let (mut worker, java) = start_java_worker(directory.path(), &node);
    let (connect, java) = (Connect::of(&node), java.to_string());
    let at_java = |args: &[&str]| stdout(&connect, &[args, &["--url", &java]].concat());
    let create = |name: &str, config: serde_json::Value| {
        fs::write(
            path("config.json"),
            json!({"name": name, "config": config}).to_string(),
        )
        .unwrap();
        at_java(&["apply", &path("config.json")]);
    };
    for name in ["a", "b"] {
        append(path(name), "one\n");
        connect.create_topic(name, 1);
        create(
            name,
            json!({"connector.class": "FileStreamSource", "file": path(name), "topic": name}),
        );
        connect.await_records(name, 1);
    }
    create(
        "sink",
        json!({"connector.class": "FileStreamSink", "file": path("copy"), "topics": "a"}),
    );
    let await_copy = |text: &str| {
        eventually("the sink has written", || {
            fs::read_to_string(path("copy")).is_ok_and(|it| it == text)
        })
    };
    await_copy("one\n");

    let worker_config = path("worker.properties");
    let import = |name| ["import", name, "--worker-config", &worker_config];
    let import_from_worker = |name| [&import(name)[..], &["--from", &java]].concat();
    assert!(stderr(&connect, &import("a")).contains("still runs"));
    assert!(stderr(&connect, &import_from_worker("a")).contains("isn't stopped"));
    for name in ["a", "b", "sink"] {
        at_java(&["stop", name]);
    }
    for name in ["a", "sink"] {
        // Java reports STOPPED before its tasks have committed.
        eventually("the offsets are committed", || {
            at_java(&["offsets", name]).lines().count() == 2
        });
        stdout(&connect, &import_from_worker(name));
    }
    eventually("the offsets are committed", || {
        at_java(&["offsets", "b"]).lines().count() == 2
    });
    worker.kill();
    stdout(&connect, &import("b"));

    for name in ["a", "b"] {
        append(path(name), "two\n");
        let values = Vec::from_iter(
            connect
                .await_records(name, 2)
                .iter()
                .map(|it| it.json()["payload"].clone()),
        );
        assert_eq!(values, ["one", "two"]);
    }
    await_copy("one\ntwo\n");
}
