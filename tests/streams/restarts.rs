//! What an application continues with after a restart.

use klamm::client::Resource;
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_streams::{Processor, Scope, Timer, Timestamp, Topology, Windows};

use crate::app::{
    App, SECOND, assert_mentions, await_records, counts, final_counts, in_time, numbers, pipe,
};

const CHANGELOG: &str = "app-counts-changelog";

#[tokio::test]
async fn counts_continue_with_kept_lost_and_outdated_state() {
    let app = App::new(2).await;
    for disk in ["first", "first", "second", "first"] {
        app.send(&["a=0"]).await;
        app.process(&pipe(counts), app.config_on(disk), 1).await;
    }
    app.expect(&["a=1", "a=2", "a=3", "a=4"]).await;
}

#[tokio::test]
async fn kept_state_is_not_read_from_the_changelog_again() {
    let app = App::new(1).await;
    app.send(&["a=0"]).await;
    app.process(&pipe(counts), app.config(), 1).await;

    let admin = app.client.admin();
    let set_policy = async |policy: &str| {
        let change = (
            "cleanup.policy".into(),
            AlterConfigOp::Set,
            Some(policy.into()),
        );
        admin
            .alter_configs(&Resource::Topic(CHANGELOG.into()), &[change])
            .await
            .unwrap();
    };
    set_policy("delete").await;
    assert_mentions(
        app.failure(&pipe(counts)).await,
        "needs cleanup.policy=compact",
    );
    app.read(CHANGELOG, 1).await;
    let end = admin
        .list_offset(CHANGELOG, 0, LATEST_TIMESTAMP)
        .await
        .unwrap();
    admin.delete_records(CHANGELOG, 0, end).await.unwrap();
    set_policy("compact").await;

    app.send(&["a=0"]).await;
    app.process(&pipe(counts), app.config(), 1).await;
    app.expect(&["a=1", "a=2"]).await;
}

#[tokio::test]
async fn a_deleted_key_does_not_return_after_compaction_has_removed_its_tombstone() {
    let app = App::with_settings(1, &[("KLAMM__LOG__CLEANER_BACKOFF_MS", "50")]).await;
    let eager = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "100"),
        ("delete.retention.ms", "100"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    app.create(CHANGELOG, 1, &eager).await;
    let topology = Topology::new();
    let view = topology.table(&numbers("in")).materialize("counts").view();
    app.send(&["deleted=1", "kept=2"]).await;
    app.process(&topology, app.config_on("outdated"), 2).await;

    let instance = app.start(&topology, app.config()).await;
    app.send(&["deleted"]).await;
    in_time(async {
        while app.read(CHANGELOG, 0).await.concat().contains("deleted") {
            app.send(&["filler=1", "filler=2"]).await;
        }
    })
    .await;
    instance.stop().await.unwrap();

    for disk in ["outdated", "empty"] {
        let instance = app.start(&topology, app.config_on(disk)).await;
        in_time(instance.wait_for(|it| it.running_tasks == 1))
            .await
            .unwrap();
        assert_eq!(instance.get(&view, "deleted").await.unwrap().value, None);
        assert_eq!(instance.get(&view, "kept").await.unwrap().value, Some(2));
        instance.stop().await.unwrap();
    }
}

#[tokio::test]
async fn an_existing_changelog_keeps_its_tombstones_when_the_default_changes() {
    let app = App::new(1).await;
    app.create(CHANGELOG, 1, &[("cleanup.policy", "compact")])
        .await;
    app.send(&["a=0"]).await;
    app.process(&pipe(counts), app.config(), 1).await;

    let admin = app.client.admin();
    let change = (
        "log.cleaner.delete.retention.ms".into(),
        AlterConfigOp::Set,
        Some("100".into()),
    );
    admin.alter_configs_of_all_brokers(&[change]).await.unwrap();
    for (topic, expected) in [("in", "100"), (CHANGELOG, "86400000")] {
        let configs = admin
            .describe_configs(&Resource::Topic(topic.into()))
            .await
            .unwrap();
        let retention = configs
            .into_iter()
            .find(|it| it.name == "delete.retention.ms");
        assert_eq!(retention.unwrap().value.unwrap(), expected, "{topic}");
    }
}

/// Holds each value back for a second: by the wall clock for the key `wall`, and otherwise by event time.
struct Delay;

impl Processor for Delay {
    type Key = String;
    type Input = u64;
    type State = u64;
    type Output = u64;

    fn process(&self, value: u64, scope: &mut Scope<Self>) {
        scope.state = Some(value);
        scope.set_timer(match scope.key().as_str() {
            "wall" => Timer::WallClock(Timestamp(scope.wall_clock().0 + 1000)),
            _ => scope.after(SECOND),
        });
    }

    fn on_timer(&self, _: Timer, scope: &mut Scope<Self>) {
        scope.emit(scope.state.unwrap());
    }
}

#[tokio::test]
async fn timers_survive_restarts_and_fire_once() {
    let (app, topology) = (App::new(1).await, pipe(|it| it.process("delay", Delay)));
    app.send_at(&[("wall=1", 0), ("a=2", 0)]).await;
    app.process(&topology, app.config(), 2).await;

    let instance = app.start(&topology, app.config_on("empty")).await;
    app.expect(&["wall=1"]).await;
    instance.stop().await.unwrap();

    app.send_at(&[("b=3", 1000)]).await;
    app.process(&topology, app.config(), 1).await;
    app.expect(&["wall=1", "a=2"]).await;
}

#[tokio::test]
async fn a_longer_grace_repeats_no_final_result_and_another_size_is_refused() {
    let app = App::new(1).await;
    let with = |size, grace| {
        pipe(|it| final_counts(it, Windows::tumbling(SECOND * size).grace(SECOND * grace)))
    };
    app.send_at(&[("a=0", 0), ("a=0", 1000)]).await;
    app.process(&with(1, 0), app.config(), 2).await;

    app.send_at(&[("a=0", 500), ("a=0", 12_000)]).await;
    let status = app.process(&with(1, 10), app.config(), 2).await;
    app.expect(&["a@0=1", "a@1000=1"]).await;
    assert_eq!(status.counters.late, 1);

    assert_mentions(app.failure(&with(2, 10)).await, "give it another name");
}

#[tokio::test]
async fn an_application_starts_over_without_its_group_and_internal_topics() {
    let (app, topology) = (App::new(1).await, pipe(|it| counts(it.repartition("keys"))));
    app.send(&["a=0", "a=0"]).await;
    for runs in 1..=2 {
        let instance = app.start(&topology, app.config()).await;
        await_records(&instance, 2).await;
        app.expect(&["a=1", "a=2"].repeat(runs)).await;
        instance.stop().await.unwrap();

        let admin = app.client.admin();
        // This waits for the last transaction's markers.
        admin.group_offsets("app").await.unwrap();
        admin.delete_group("app").await.unwrap();
        admin.delete_topic(CHANGELOG).await.unwrap();
        admin.delete_topic("app-keys-repartition").await.unwrap();
    }
}

#[tokio::test]
async fn a_start_waits_for_the_broker() {
    let (mut app, topology) = (App::new(1).await, pipe(counts));
    app.send(&["a=0"]).await;
    app.node.stop();
    let mut start = std::pin::pin!(topology.start(&app.client, app.config()));
    let during_outage = tokio::time::timeout(SECOND, &mut start).await;
    assert_eq!(during_outage.ok().map(Result::err), None);
    app.node.restart();
    let instance = in_time(start).await.unwrap();
    await_records(&instance, 1).await;
    app.expect(&["a=1"]).await;
}
