//! How instances share their tasks, and answer queries.

use klamm::client::partition_of_key;
use klamm_streams::{Error, Instance, Topology, View};
use tokio::runtime::Builder;

use crate::app::{App, SECOND, await_records, in_time, numbers};

fn counting() -> (Topology, View<String, u64>) {
    let topology = Topology::new();
    let counts = topology.stream(&numbers("in")).count("counts");
    counts.to(&numbers("out"));
    (topology, counts.view())
}

async fn await_tasks(instance: &Instance, count: usize) {
    in_time(instance.wait_for(|it| (it.running_tasks, it.restoring_tasks) == (count, 0)))
        .await
        .unwrap();
}

#[tokio::test]
async fn two_instances_share_the_state_and_one_takes_over() {
    let (app, (topology, view)) = (App::new(4).await, counting());
    let lines = ["a=0", "b=0", "c=0", "d=0", "e=0", "f=0", "g=0", "h=0"];
    let first = app.start(&topology, app.config()).await;
    app.send(&lines).await;
    await_records(&first, 8).await;

    let second = app.start(&topology, app.config()).await;
    await_tasks(&second, 2).await;
    await_tasks(&first, 2).await;
    app.send(&lines).await;
    app.read("out", 16).await;
    for key in lines.map(|it| &it[..1]) {
        let mut answers = [
            first.get(&view, key).await.unwrap(),
            second.get(&view, key).await.unwrap(),
        ];
        answers.sort_by_key(|it| it.value);
        let partition = partition_of_key(key.as_bytes(), 4);
        let answers = answers.map(|it| (it.value, it.missing_partitions.contains(&partition)));
        assert_eq!(answers, [(None, true), (Some(2), false)]);
    }

    first.stop().await.unwrap();
    app.send(&lines).await;
    assert_eq!(app.read("out", 24).await.len(), 24);
    in_time(second.wait_for(|it| it.running_tasks == 4 && it.lag == Some(0)))
        .await
        .unwrap();
    let mut all = second.entries(&view).await.unwrap();
    all.value.sort();
    assert_eq!(all.value, lines.map(|it| (it[..1].to_string(), 3)));
    assert!(all.missing_partitions.is_empty());
}

#[tokio::test]
async fn a_query_sees_only_what_is_committed() {
    let (app, (topology, view)) = (App::new(1).await, counting());
    let instance = app
        .start(&topology, app.config().commit_interval(SECOND))
        .await;
    app.send(&["a=0"]).await;
    in_time(async { while instance.get(&view, "a").await.unwrap().value.is_none() {} }).await;
    assert_eq!(instance.status().counters.records, 1);
}

#[tokio::test]
async fn the_futures_can_move_to_other_threads() {
    fn assert_send(_: impl Send) {}
    let (app, (topology, view)) = (App::new(1).await, counting());
    assert_send((
        topology.run(&app.client, "app"),
        topology.start(&app.client, "app"),
    ));
    let instance = app.start(&topology, app.config()).await;
    assert_send((instance.get(&view, "a"), instance.entries(&view)));
    assert_send((instance.wait_for(|_| true), instance.failed()));
    tokio::spawn(instance.stop()).await.unwrap().unwrap();
}

#[test]
fn an_instance_ends_with_its_runtime_without_a_panic() {
    let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let (_app, instance) = runtime().block_on(async {
        let app = App::new(1).await;
        let instance = app.start(&counting().0, app.config()).await;
        await_tasks(&instance, 1).await;
        (app, instance)
    });
    assert_ne!(
        runtime().block_on(in_time(instance.failed())),
        Error::Panicked
    );
}
