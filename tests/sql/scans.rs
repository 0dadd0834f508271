//! Which records a query reads.

use klamm::client::ProducerConfig;
use klamm::model::{Offset, Timestamp};
use klamm_harness::sql::assert_mentions;

use crate::server::{Server, numbers, record};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn conditions_on_partition_offset_and_time_are_seeks() {
    let server = Server::start();
    // A query that reads too much meets a malformed record.
    let mut lines = numbers(0..100);
    lines[20] = "{".into();
    lines[80] = "{".into();
    server.create("t", 2);
    server.write(lines.iter().zip(0..).map(|(line, second)| {
        record("t", line)
            .partition(0)
            .timestamp(Timestamp(second * 1000))
    }));
    server.write([record("t", r#"{"n":7}"#)
        .partition(1)
        .timestamp(Timestamp(0))]);
    let query = |condition| format!("SELECT min(n), max(n), count(*) FROM t WHERE {condition}");
    for (condition, expected) in [
        ("_partition = 1", "7,7,1"),
        ("_offset > 20 AND 80 > _offset", "21,79,59"),
        ("_offset >= 1000", ",,0"),
        ("_timestamp > '1970-01-01T00:01:20Z'", "81,99,19"),
        (
            "_timestamp BETWEEN '1970-01-01T00:00:21Z' AND '1970-01-01T00:01:19Z'",
            "21,79,59",
        ),
    ] {
        assert_eq!(server.rows(&query(condition)), [expected], "{condition}");
    }
    server
        .sql(&[&query("_offset > 80 OR n = 3")])
        .assert_refused(&["offset 20"]);
    assert_mentions(
        &server.run("EXPLAIN SELECT n FROM t WHERE _timestamp >= '1970-01-01T00:01:27Z'"),
        &["t-0: offsets 87 to 99"],
    );

    server.with_client(async |it| it.admin().delete_records("t", 0, Offset(90)).await.unwrap());
    assert_eq!(server.rows(&query("_offset > 5")), ["90,99,10"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn timestamps_need_not_be_in_order() {
    let server = Server::start();
    server.create("t", 1);
    for time in [1000, 5000, 9000, 1000, 5000] {
        server.write([record("t", "x").timestamp(Timestamp(time))]);
    }
    assert_eq!(
        server.rows("SELECT _offset FROM t WHERE _timestamp = '1970-01-01T00:00:05Z' ORDER BY 1"),
        ["1", "4"]
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn aborted_and_open_transactions_give_neither_rows_nor_columns() {
    let server = Server::start();
    server.create("t", 1);
    server.with_client(async |client| {
        let producer = client.producer(ProducerConfig::default());
        let begin = async |line| {
            let transaction = producer.begin().await.unwrap();
            transaction
                .send(record("t", line))
                .await
                .unwrap()
                .await
                .unwrap();
            transaction
        };
        begin(r#"{"n":1}"#).await.commit().await.unwrap();
        begin(r#"{"aborted":2}"#).await.abort().await.unwrap();
        begin(r#"{"n":3}"#).await.commit().await.unwrap();
        begin(r#"{"aborted":4}"#).await.abort().await.unwrap();
        let _open = begin(r#"{"open":5}"#).await;
        assert_eq!(server.rows("SELECT * FROM t ORDER BY n"), ["1", "3"]);
        assert_eq!(server.rows("SELECT count(*) FROM t"), ["2"]);
    });
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn latest_has_the_last_value_of_each_key() {
    let server = Server::start();
    server.create("t", 2);
    let records = [
        (r#"changed|{"n":1}"#, 0, 9),
        (r#"changed|{"n":2}"#, 0, 1),
        (r#"deleted|{"n":3}"#, 0, 1),
        ("deleted|", 0, 2),
        (r#"moved|{"n":4}"#, 1, 5),
        (r#"moved|{"n":5}"#, 0, 4),
    ];
    server.write(records.map(|(line, partition, time)| {
        record("t", line)
            .partition(partition)
            .timestamp(Timestamp(time))
    }));
    let expected = ["changed,2", "moved,4"];
    assert_eq!(
        server.rows("SELECT _key, n FROM latest(t) ORDER BY n"),
        expected
    );
    assert_eq!(
        server.rows("SELECT count(*), count(n) FROM records(t)"),
        ["6,5"]
    );
    // A condition doesn't bring an earlier value back.
    for condition in ["n = 1", "_partition = 0 AND _offset = 0"] {
        assert_eq!(
            server.rows(&format!("SELECT count(*) FROM latest(t) WHERE {condition}")),
            ["0"]
        );
    }

    server.run("CREATE TABLE copied AS SELECT _key AS k, n FROM latest(t)");
    let _worker = server.worker("state");
    server.await_rows("SELECT k, n FROM copied ORDER BY n", &expected);
}
