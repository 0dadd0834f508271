//! One input of a task doesn't overtake another.

use klamm::client::ProducerConfig;
use klamm_streams::{Timestamp, Topology};

use crate::app::{App, SECOND, await_records, in_time, numbers};
use crate::topics::{POLL_INTERVAL, record, write};

/// Each value is its record's time.
fn merged() -> Topology {
    let topology = Topology::new();
    let read = |name| topology.stream(&numbers(name).event_time(|it| Timestamp(*it as i64)));
    read("in").merge(&read("other")).to(&numbers("out"));
    topology
}

#[tokio::test]
async fn a_timestamp_in_the_future_does_not_hold_up_its_partition() {
    let app = App::new(1).await;
    app.create("other", 1, &[]).await;
    app.send(&["a=1", "a=9000000000000000", "a=2"]).await;
    write(&app.client, [record("other", "b=3")]).await;
    app.process(&merged(), app.config(), 4).await;
    app.expect(&["a=1", "a=9000000000000000", "a=2", "b=3"])
        .await;
}

#[tokio::test]
async fn records_behind_an_open_transaction_are_waited_for() {
    let app = App::new(1).await;
    app.create("other", 1, &[]).await;
    app.send(&["a=1"]).await;
    let instance = app.start(&merged(), app.config()).await;
    await_records(&instance, 1).await;
    let producer = app.client.producer(ProducerConfig::default());
    let transaction = producer.begin().await.unwrap();
    transaction
        .send(record("in", "a=2"))
        .await
        .unwrap()
        .await
        .unwrap();
    // The age of the transaction is what is tested.
    tokio::time::sleep(SECOND).await;
    write(&app.client, [record("other", "b=3")]).await;
    let has_seen_it = instance.wait_for(|it| it.lag == Some(1) || it.counters.records == 2);
    in_time(has_seen_it).await.unwrap();
    transaction.commit().await.unwrap();
    app.expect(&["a=1", "a=2", "b=3"]).await;
}

#[tokio::test]
async fn slow_turns_of_another_task_do_not_starve_one_with_two_inputs() {
    let app = App::new(1).await;
    app.create("slow", 1, &[]).await;
    app.create("other", 1, &[]).await;
    write(&app.client, [record("slow", "a=0"); 1000]).await;
    let topology = Topology::new();
    let read = |name| topology.stream(&numbers(name).event_time(|it| Timestamp(*it as i64)));
    read("slow")
        .inspect(|_, _| std::thread::sleep(SECOND * 3 / 5))
        .to(&numbers("slow-out"));
    read("in")
        .merge(&read("other"))
        .filter(|_, time| *time > 0)
        .to(&numbers("out"));
    let instance = app.start(&topology, app.config()).await;
    // After each slow turn, the broker has more early records than the queue.
    let trickle = async {
        loop {
            write(&app.client, [record("other", "b=0")]).await;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let result = async {
        app.read("slow-out", 1).await;
        app.send(&["a=1"]).await;
        app.expect(&["a=1"]).await;
    };
    tokio::select! {
        () = trickle => {}
        () = result => {}
    }
    instance.stop().await.unwrap();
}
