//! Which records a task gets, and in which order.

use klamm::client::{ProducerConfig, partition_of_key};
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm::record::Header;
use klamm_streams::{Timestamp, Topology};

use crate::app::{App, counts, in_time, numbers, pipe};
use crate::topics::{assert_same, record, write};

#[tokio::test]
async fn a_stream_meets_the_table_of_its_time_in_backlogs_beyond_the_queues() {
    let app = App::new(1).await;
    app.create("table", 1, &[]).await;
    // With this, the table takes longer to fetch than to process.
    let ballast = [Header {
        key: "ballast",
        value: Some(&[0; 200_000]),
    }];
    for (topic, width, headers) in [("in", 8000, &[][..]), ("table", 0, &ballast)] {
        let lines = Vec::from_iter((0..100).map(|time| format!("a={time:width$}")));
        let records = lines.iter().zip(0..).map(|(line, time)| {
            record(topic, line)
                .headers(headers)
                .timestamp(Timestamp(time))
        });
        write(&app.client, records).await;
    }
    let topology = Topology::new();
    topology
        .stream(&numbers("in"))
        .join_table("table", &topology.table(&numbers("table")))
        .map(|_, (event, row)| (event.to_string(), row))
        .to(&numbers("out"));
    app.process(&topology, app.config(), 200).await;
    assert_same(
        app.read("out", 0).await,
        (0..100).map(|time| format!("{time}={time}")),
    );
}

#[tokio::test]
async fn aborted_records_are_neither_processed_nor_lag() {
    let app = App::new(1).await;
    let instance = app.start(&pipe(|it| it), app.config()).await;
    let producer = app.client.producer(ProducerConfig::default());
    for (line, commits) in [("a=1", false), ("a=2", true), ("a=3", false)] {
        let transaction = producer.begin().await.unwrap();
        transaction
            .send(record("in", line))
            .await
            .unwrap()
            .await
            .unwrap();
        match commits {
            true => transaction.commit().await.unwrap(),
            false => transaction.abort().await.unwrap(),
        }
    }
    in_time(instance.wait_for(|it| it.counters.records > 0 && it.lag == Some(0)))
        .await
        .unwrap();
    app.expect(&["a=2"]).await;
}

#[tokio::test]
async fn headers_pass_through_a_repartition_and_an_aggregate() {
    let app = App::new(1).await;
    let headers = [Header {
        key: "trace",
        value: Some(b"7"),
    }];
    write(
        &app.client,
        [record("in", "a=0").headers(&headers), record("in", "a=0")],
    )
    .await;
    let _instance = app
        .start(&pipe(|it| counts(it.repartition("keys"))), app.config())
        .await;
    app.expect(&["a=1 trace=7", "a=2"]).await;
}

#[tokio::test]
async fn many_results_keep_their_order_and_the_partition_of_their_key() {
    let app = App::new(1).await;
    app.create("out", 3, &[]).await;
    let lines = Vec::from_iter((0..20_000).map(|number| format!("a={number}")));
    write(&app.client, lines.iter().map(|it| record("in", it))).await;
    app.process(&pipe(|it| it), app.config(), 20_000).await;
    assert!(app.read("out", 0).await == lines);
    let ends = app
        .client
        .admin()
        .list_offsets("out", LATEST_TIMESTAMP)
        .await;
    for (partition, end) in ends.unwrap() {
        assert_eq!(end.0 > 0, partition == partition_of_key(b"a", 3));
    }
}
