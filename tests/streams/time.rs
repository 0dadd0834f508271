//! When windows close: with backlogs, idle partitions and outages.

use std::time::Instant;

use klamm_streams::{Timestamp, Topology, Windows};

use crate::app::{App, SECOND, await_records, final_counts, pipe};
use crate::topics::{assert_same, record, write};

fn counts_by_value() -> Topology {
    pipe(|it| {
        final_counts(
            it.key_by(|_, value| value.to_string()),
            Windows::tumbling(SECOND),
        )
    })
}

#[tokio::test]
async fn a_backlog_has_no_late_records_after_a_repartition() {
    let app = App::new(3).await;
    // The time of a sparse partition runs ahead.
    for (partition, step) in [(0, 1000), (1, 10), (2, 100)] {
        let times = (0..=50_000).step_by(step).map(Timestamp);
        let at =
            |time| ["=1", "=2"].map(|it| record("in", it).partition(partition).timestamp(time));
        write(&app.client, times.flat_map(at)).await;
    }
    let instance = app.start(&counts_by_value(), app.config()).await;
    let expected = (0..50_000)
        .step_by(1000)
        .flat_map(|start| [1, 2].map(|key| format!("{key}@{start}=111")));
    assert_same(app.read("out", 100).await, expected);
    assert_eq!(instance.status().counters.late, 0);
}

#[tokio::test]
async fn empty_and_idle_partitions_do_not_hold_final_results_back() {
    let app = App::new(2).await;
    app.send_at(&[("=7", 0), ("=7", 999), ("=7", 1999)]).await;
    let _instance = app
        .start(&counts_by_value(), app.config().idle_timeout(SECOND / 2))
        .await;
    assert_same(
        app.read("out", 2).await,
        ["7@0=2", "7@1000=1"].map(String::from),
    );
}

#[tokio::test]
async fn an_outage_of_the_broker_is_not_idleness() {
    let (idle_timeout, outage) = (3 * SECOND, 3 * SECOND);
    let app = App::new(1).await;
    let topology = pipe(|it| final_counts(it, Windows::tumbling(SECOND)));
    let instance = app
        .start(&topology, app.config().idle_timeout(idle_timeout))
        .await;
    app.send_at(&[("a=1", 999)]).await;
    await_records(&instance, 1).await;

    let start = Instant::now();
    app.send_at(&[("a=1", 1999)]).await;
    // Lets the instance see that the partition is quiet.
    tokio::time::sleep(SECOND / 2).await;
    app.node.pause();
    tokio::time::sleep(outage).await;
    app.node.resume();
    app.expect(&["a@0=1", "a@1000=1"]).await;
    // An outage's first second looks like a slow fetch.
    let earliest = idle_timeout + outage - SECOND * 3 / 2;
    assert!(start.elapsed() > earliest, "{:?}", start.elapsed());
}
