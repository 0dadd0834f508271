//! An instance stops rather than give wrong results.

use std::assert_matches;
use std::time::Duration;

use klamm::client::{ClientError, partition_of_key};
use klamm::model::Offset;
use klamm_harness::WAIT_MAX;
use klamm_streams::{Error, Table, Topology};

use crate::app::{App, Numbers, assert_mentions, counts, in_time, numbers, pipe};
use crate::topics::{record, write};

type Rows = Table<String, u64>;

/// Joins the input with the topic `table`.
fn join(left: fn(Numbers) -> Numbers, right: fn(Rows) -> Rows) -> Topology {
    let topology = Topology::new();
    let table = right(topology.table(&numbers("table")));
    let joined = left(topology.stream(&numbers("in")))
        .to_table()
        .join("join", &table);
    joined
        .map_values(|(left, right)| left + right)
        .to(&numbers("out"));
    topology
}

async fn after_one_count() -> App {
    let app = App::new(1).await;
    app.send(&["a=0"]).await;
    app.process(&pipe(counts), app.config(), 1).await;
    app
}

#[tokio::test]
async fn an_input_must_exist() {
    let error = App::new(1).await.failure(&join(|it| it, |it| it)).await;
    assert_mentions(error, "the input topic table doesn't exist");
}

#[tokio::test]
async fn a_join_of_unequal_partitions_needs_a_repartition() {
    let app = App::new(2).await;
    app.create("table", 3, &[]).await;
    write(&app.client, [record("in", "a=1"), record("table", "a=2")]).await;
    assert_mentions(
        app.failure(&join(|it| it, |it| it)).await,
        "the same number of partitions",
    );
    let _instance = app
        .start(&join(|it| it, |it| it.repartition("rows")), app.config())
        .await;
    app.expect(&["a=3"]).await;
}

#[tokio::test]
async fn a_join_notices_another_partitioner() {
    let app = App::new(2).await;
    app.create("table", 2, &[]).await;
    write(
        &app.client,
        [record("table", "a=2").partition(1 - partition_of_key(b"a", 2))],
    )
    .await;
    let topology = join(|it| it.key_by(|key, _| key.to_lowercase()), |it| it);
    assert_mentions(app.failure(&topology).await, "Kafka's default partitioner");
}

#[tokio::test]
async fn keys_with_state_cannot_get_more_partitions() {
    let app = after_one_count().await;
    app.client.admin().create_partitions("in", 2).await.unwrap();
    assert_mentions(
        app.failure(&pipe(counts)).await,
        "keys would miss their state",
    );
}

#[tokio::test]
async fn a_running_instance_commits_nothing_after_partitions_were_added() {
    let app = App::new(1).await;
    let instance = app.start(&pipe(counts), app.config()).await;
    app.send(&["a=0"]).await;
    app.expect(&["a=1"]).await;
    app.client.admin().create_partitions("in", 2).await.unwrap();
    write(&app.client, [record("in", "b=0").partition(0)]).await;
    assert_mentions(
        in_time(instance.failed()).await,
        "keys would miss their state",
    );
    app.expect(&["a=1"]).await;
}

#[tokio::test]
async fn state_is_not_used_without_its_offsets() {
    let app = after_one_count().await;
    let admin = app.client.admin();
    // This waits for the last transaction's markers.
    admin.group_offsets("app").await.unwrap();
    admin.delete_group("app").await.unwrap();
    assert_mentions(
        app.failure(&pipe(counts)).await,
        "have expired or were deleted",
    );
}

#[tokio::test]
async fn deleted_input_is_not_skipped() {
    let app = after_one_count().await;
    app.send(&["a=0", "a=0"]).await;
    app.client
        .admin()
        .delete_records("in", 0, Offset(2))
        .await
        .unwrap();
    let error = app.failure(&pipe(counts)).await;
    assert_matches!(
        error,
        Error::Client(ClientError::OffsetOutOfRange { .. }),
        "{error}"
    );
    app.expect(&["a=1"]).await;
}

#[tokio::test]
async fn state_is_not_used_with_another_partitioning() {
    let app = after_one_count().await;
    let moved = pipe(|it| counts(it.repartition("moved")));
    assert_mentions(app.failure(&moved).await, "aggregates after a repartition");
}

#[tokio::test]
async fn a_running_instance_does_not_replace_a_deleted_changelog() {
    let app = App::new(1).await;
    let instance = app.start(&pipe(counts), app.config()).await;
    app.send(&["a=0"]).await;
    app.expect(&["a=1"]).await;
    app.client
        .admin()
        .delete_topic("app-counts-changelog")
        .await
        .unwrap();
    assert_mentions(in_time(instance.failed()).await, "has been deleted");
}

#[tokio::test]
async fn offsets_outlast_the_retention_of_other_groups() {
    let settings = [
        ("KLAMM__GROUPS__OFFSETS_RETENTION_MINUTES", "1"),
        ("KLAMM__GROUPS__OFFSETS_RETENTION_CHECK_INTERVAL_MS", "1000"),
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
    ];
    let app = App::with_settings(1, &settings).await;
    app.send(&["a=0"]).await;
    app.process(&pipe(counts), app.config(), 1).await;
    let admin = app.client.admin();
    let offsets = admin.group_offsets("app").await.unwrap();
    admin.set_group_offsets("other", &offsets).await.unwrap();
    let expiry = async {
        let mut polls = tokio::time::interval(Duration::from_secs(1));
        while !admin.group_offsets("other").await.unwrap().is_empty() {
            polls.tick().await;
        }
    };
    tokio::time::timeout(5 * WAIT_MAX, expiry).await.unwrap();
    assert_eq!(admin.group_offsets("app").await.unwrap().len(), 1);
}
