//! What is copied besides records: topics and their configs, groups' offsets, ACLs and schemas.

use std::net::SocketAddr;

use klamm::client::{GroupOffsets, OffsetReset, Resource as Configured};
use klamm::model::{Acl, AclFilter, Operation, PatternType, Principal, Resource};
use klamm_harness::http::{self, register_schema};
use serde_json::json;

use super::broker::{WITH_ACLS, set_config};
use super::*;

/// Waits until the function returns this value.
pub async fn await_value<T: PartialEq + std::fmt::Debug>(expected: T, get: impl AsyncFn() -> T) {
    let deadline = Instant::now() + WAIT_MAX;
    while get().await != expected && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(get().await, expected);
}

pub fn at(offset: i64) -> GroupOffsets {
    [(("orders".into(), 0), Offset(offset))].into()
}

#[tokio::test]
async fn new_topics_partitions_and_configs_follow_and_a_recreated_topic_is_refused() {
    let mut pair = Pair::start();
    pair.source.configure(&[("KLAMM__LOG__RETENTION_MS", "-1")]);
    pair.source.kill_and_restart();
    let (source, target) = pair.clients().await;
    let (mut at_source, mut at_target) = pair.wires();
    create(
        &source,
        "shop-a",
        1,
        &[("segment.ms", "5000"), ("min.insync.replicas", "2")],
    )
    .await;
    for name in ["shop-tmp", "other", "shop-empty", "shop-taken"] {
        create(&source, name, 2, &[]).await;
    }
    at_target.create_topic("shop-empty", 1, &[]);
    at_target.create_topic("shop-taken", 1, &[]);
    at_target.append("shop-taken", &["its own"]);
    let (_, status) = pair.mirror("shop-.*,typo").output(&["status"]);
    assert!(
        status.contains("isn't empty") && status.contains("`typo` selects none"),
        "{status}"
    );
    let running = pair
        .mirror("shop-.*")
        .with(&["--exclude-topics", ".*-tmp"])
        .run();
    await_output(
        &running,
        "topic shop-taken: the target has a topic of this name that isn't empty",
    );
    await_output(
        &running,
        "min.insync.replicas=2 isn't taken: the target's replication factor is 1",
    );

    create(&source, "shop-b", 1, &[]).await;
    source.admin().create_partitions("shop-b", 3).await.unwrap();
    set_config(&source, "shop-a", "segment.ms", "6000").await;
    let topics = async || {
        let topics = target.admin().list_topics().await.unwrap().into_iter();
        Vec::from_iter(topics.map(|it| format!("{}:{}", it.name, it.partitions.len()))).join(" ")
    };
    await_value("shop-a:1 shop-b:3 shop-empty:2 shop-taken:1".into(), topics).await;
    for (name, value) in [("segment.ms", "6000"), ("retention.ms", "-1")] {
        await_value(Some(value.to_owned()), async || {
            let configs = target
                .admin()
                .describe_configs(&Configured::Topic("shop-a".into()))
                .await;
            configs
                .unwrap()
                .into_iter()
                .find(|it| it.name == name)?
                .value
        })
        .await;
    }

    at_source.append("shop-b", &["old"]);
    pair.mirror("shop-b").await_copied(&running);
    at_source.delete_topic("shop-b");
    await_output(
        &running,
        "topic shop-b: the source has deleted it, or hides it",
    );
    at_source.create_topic("shop-b", 3, &[]);
    at_source.append("shop-b", &["old", "new"]);
    await_output(
        &running,
        "topic shop-b: the source has deleted it and created it again",
    );
    assert_eq!(read(&target, "shop-b").await.len(), 1);
    at_target.delete_topic("shop-b");
    pair.mirror("shop-b").await_copied(&running);
    assert_eq!(assert_same(&source, &target, "shop-b").await.len(), 2);
}

#[tokio::test]
async fn offsets_follow_but_not_beyond_the_copy_and_not_for_a_group_that_has_moved() {
    let pair = Pair::start();
    let (source, target) = pair.clients().await;
    let (mut at_source, _) = pair.wires();
    at_source.create_topic("orders", 1, &[]);
    at_source.append("orders", &["a"; 10]);
    let commit = async |group, offset| {
        source
            .admin()
            .set_group_offsets(group, &at(offset))
            .await
            .unwrap()
    };
    let offsets = async |group| target.admin().group_offsets(group).await.unwrap();
    for (group, offset) in [("billing", 4), ("eager", 50), ("excluded", 1), ("moved", 2)] {
        commit(group, offset).await;
    }
    let mirror = pair.mirror("orders").with(&["--exclude-groups", "ex.*"]);
    let _running = mirror.run();
    for (group, offset) in [("billing", 4), ("eager", 10), ("moved", 2)] {
        await_value(at(offset), async || offsets(group).await).await;
    }
    assert_eq!(offsets("excluded").await, GroupOffsets::new());

    let mut consumer = target.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Error,
        ..ConsumerConfig::default()
    });
    consumer.subscribe(["orders"], "moved").unwrap();
    while consumer.position("orders", 0) != Some(Offset(10)) {
        consumer.poll(Duration::from_millis(100)).await.unwrap();
    }
    consumer.close().await.unwrap();
    // An operator wants it to read these records again.
    target
        .admin()
        .set_group_offsets("moved", &at(3))
        .await
        .unwrap();
    commit("moved", 7).await;
    for offset in [9, 1] {
        commit("billing", offset).await;
        await_value(at(offset), async || offsets("billing").await).await;
    }
    assert_eq!(offsets("moved").await, at(3));
    mirror.expect(&["status"], 0, "moved, behind in 1 partition");
    let blocked = "group moved: has its own offsets at the target, and is behind";
    mirror.expect(&["cutover", "--quiet", "0s"], 3, blocked);
}

#[tokio::test]
async fn the_acls_of_the_selected_topics_follow() {
    let pair = Pair::start_with(&WITH_ACLS);
    let (source, target) = pair.clients().await;
    create(&source, "orders", 1, &[]).await;
    let allow = |operation, resource| Acl::allow(Principal::user("app"), operation, resource);
    let prefixed = Acl {
        pattern_type: PatternType::Prefixed,
        ..allow(Operation::Write, Resource::topic("ord"))
    };
    let mut copied = vec![
        allow(Operation::Read, Resource::topic("orders")),
        prefixed,
        allow(Operation::Read, Resource::group("billing")),
    ];
    let left_out = [
        allow(Operation::Read, Resource::topic("other")),
        allow(Operation::Alter, Resource::CLUSTER),
    ];
    source
        .admin()
        .create_acls(&[&copied[..], &left_out].concat())
        .await
        .unwrap();
    let running = pair.mirror("orders").run();
    let acls = async || {
        let mut acls = target
            .admin()
            .describe_acls(&AclFilter::default())
            .await
            .unwrap();
        acls.sort();
        acls
    };
    copied.sort();
    await_value(copied.clone(), acls).await;
    await_output(&running, "those on the cluster itself aren't copied: 1 ACL");
    source
        .admin()
        .delete_acls(&(&copied.remove(0)).into())
        .await
        .unwrap();
    await_value(copied, acls).await;
}

pub fn record_schema(name: &str) -> String {
    json!({ "type": "record", "name": name, "fields": [] }).to_string()
}

/// Schemas whose ids have a gap, a reference, a softly deleted subject, and a subject with a config.
fn register_schemas(registry: SocketAddr) {
    let change = |method, path: &str, body: Value| {
        let (status, answer) = http::request(registry, method, path, &body.to_string()).unwrap();
        assert_eq!(status, 200, "{answer}");
    };
    for name in ["gone", "money", "hidden"] {
        register_schema(registry, name, &record_schema(name));
    }
    let references = json!([{ "name": "money", "subject": "money", "version": 1 }]);
    let order = json!({ "schema": r#"["null", "money"]"#, "references": references });
    change("POST", "/subjects/a%2Forder/versions", order);
    for path in ["gone", "gone?permanent=true", "hidden"] {
        change("DELETE", &format!("/subjects/{path}"), Value::Null);
    }
    change("PUT", "/config/money", json!({ "compatibility": "FULL" }));
}

fn assert_same_schemas(pair: &Pair) {
    for path in [
        "/schemas?deleted=true",
        "/subjects",
        "/schemas/ids/3",
        "/config/money",
        "/mode",
    ] {
        let (status, expected) = http::get(pair.source.http, path);
        assert_eq!(status, 200, "{path}");
        assert_eq!(http::get(pair.target.http, path).1, expected, "{path}");
    }
    let [source, target] = [&pair.source, &pair.target]
        .map(|it| register_schema(it.http, "new", &record_schema("new")));
    assert_eq!(source, target);
}

#[test]
fn schemas_keep_their_ids_through_their_topic() {
    let pair = Pair::start();
    register_schemas(pair.source.http);
    wire(&pair.source).create_topic("orders", 1, &[]);
    pair.mirror("orders")
        .expect(&["status"], 0, "the topic _schemas isn't selected");
    pair.mirror(".*").cut_over();
    assert_same_schemas(&pair);
}

#[test]
fn schemas_keep_their_ids_through_the_rest_api() {
    let pair = Pair::start();
    register_schemas(pair.source.http);
    wire(&pair.source).create_topic("orders", 1, &[]);
    let [source, target] = [&pair.source, &pair.target].map(|it| it.http.to_string());
    let registries = ["--source-registry", &source, "--registry", &target];
    let running = pair.mirror(".*").with(&registries).run();
    await_output(&running, "1 topic");
    assert_eq!(
        http::get(pair.target.http, "/mode").1,
        r#"{"mode":"IMPORT"}"#
    );
    register_schema(pair.source.http, "late", &record_schema("late"));
    pair.mirror(".*").with(&registries).cut_over();
    assert_same_schemas(&pair);
}

#[test]
fn status_shows_the_partitions_and_the_lag_of_a_topic_that_is_not_mirrored_yet() {
    let pair = Pair::start();
    let (mut at_source, _) = pair.wires();
    at_source.create_topic("orders", 2, &[]);
    at_source.append("orders", &["a"; 10]);
    pair.mirror("orders")
        .expect(&["status"], 0, "orders  new             2   10");
}
