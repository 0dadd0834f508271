//! A backlog is processed in large batches, each as columns or row by row.

use klamm::client::ProducerRecord;
use klamm::model::Timestamp;
use klamm_record::Header;
use serde_json::json;

use crate::server::{Server, numbers, record};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn each_record_counts_once_whichever_way_its_batch_takes() {
    let (server, mut lines) = (Server::start(), numbers(0..8000));
    lines[4000] = r#"{"n":"malformed"}"#.into();
    for topic in ["a", "b"] {
        server.create(topic, 1);
        // With the same timestamps, a batch of one topic has to wait for those of the other.
        server.write(
            (0..)
                .zip(&lines)
                .map(|(time, it)| record(topic, it).timestamp(Timestamp(time))),
        );
    }
    server.run(
        "CREATE STREAM pairs WITH (dead_letters = 'dead') AS SELECT a.n FROM a AS a (n BIGINT) \
         JOIN b AS b (n BIGINT) ON a.n = b.n;
         CREATE STREAM few WITH (dead_letters = 'dead') AS SELECT n FROM a AS a (n BIGINT) WHERE n \
         % 1000 = 7;
         CREATE TABLE totals WITH (dead_letters = 'dead') AS SELECT count(*) AS c, sum(n) AS s \
         FROM a AS a (n BIGINT)",
    );
    let _worker = server.worker("state");
    for (name, dead_letters) in [("pairs", 2), ("few", 1), ("totals", 1)] {
        server.await_status(json!({"name": name, "lag": 0, "dead_letters": dead_letters}));
    }
    server.await_rows("SELECT count(*), sum(n) FROM pairs", &["7999,31992000"]);
    server.await_rows("SELECT count(*) FROM few", &["8"]);
    server.await_rows("SELECT c, s FROM totals", &["7999,31992000"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_row_does_not_overtake_the_columns_before_it() {
    let (server, lines) = (Server::start(), numbers(0..100));
    server.fill("t", &lines);
    let headers = [Header {
        key: "last",
        value: None,
    }];
    server.write([ProducerRecord {
        headers: &headers,
        ..record("t", &lines[0])
    }]);
    server.run("CREATE TABLE total AS SELECT n >= 0 AS known, count(*) AS c FROM t GROUP BY 1");
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM total", &["101"]);
    let result = server.consume("total").pop().unwrap();
    assert!(result["headers"].to_string().contains("last"), "{result}");
}
