//! The life of a continuous query and of its workers.

use klamm_harness::sql::{assert_mentions, retry, stop};
use serde_json::json;

use crate::server::{Server, numbers};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_query_is_created_paused_resumed_and_dropped() {
    let server = Server::start();
    server.fill("t", &numbers([1, 2, 3]));
    let create = "CREATE TABLE total AS SELECT sum(n) AS s FROM t";
    server.run(&format!("EXPLAIN {create}"));
    assert!(server.objects("SHOW QUERIES").is_empty());
    server.run(create);
    server.sql(&[create]).assert_refused(&["total", "exists"]);
    server.await_status(json!({"name": "total", "state": "no worker", "workers": 0, "lag": 3}));
    assert_mentions(&server.run("SHOW CREATE total"), &["sum(n)"]);

    let worker = server.worker("state");
    server.await_rows("SELECT s FROM total", &["6"]);
    server.await_status(json!({"state": "running", "workers": 1, "lag": 0}));
    server.run("PAUSE QUERY total");
    server.await_status(json!({"state": "paused", "workers": 0}));
    server.send("t", &numbers([4]));
    // Announcements of event time that were between its stages may count too.
    let paused = server.await_status(json!({"state": "paused"}));
    assert!(paused["lag"].as_i64() >= Some(1), "{paused}");
    server.run("RESUME QUERY total");
    server.await_rows("SELECT s FROM total", &["10"]);

    // A new query of the same name inherits no offsets, state or schema.
    server.run("DROP QUERY total DELETE TOPIC");
    server.await_rows("SHOW QUERIES", &[]);
    server.run("CREATE TABLE total AS SELECT concat(sum(n), '!') AS s FROM t");
    server.await_rows("SELECT s FROM total", &["10!"]);
    stop(worker);
    server.await_status(json!({"state": "no worker"}));

    server.run("DROP TABLE total; DROP QUERY IF EXISTS total");
    server.sql(&["DROP QUERY total"]).assert_refused(&["total"]);
    assert_eq!(server.rows("SELECT s FROM latest(total)"), ["10!"]);
    retry(|| {
        match server
            .topics()
            .into_iter()
            .find(|it| it.ends_with("-changelog") || it.ends_with("-repartition"))
        {
            Some(topic) => Err(format!("{topic} is left")),
            None => Ok(()),
        }
    });
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_query_neither_takes_nor_drops_an_existing_topic() {
    let server = Server::start();
    server.fill("t", &numbers([1]));
    server.fill("taken", &["precious"]);
    server
        .sql(&["CREATE STREAM taken AS SELECT n FROM t"])
        .assert_refused(&["taken"]);
    server
        .sql(&["DROP TABLE taken DELETE TOPIC"])
        .assert_refused(&["taken"]);
    assert_eq!(server.rows("SELECT * FROM taken"), ["precious"]);
    assert!(server.objects("SHOW QUERIES").is_empty());
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn results_are_ordinary_topics_that_other_queries_read() {
    let server = Server::start();
    server.create("t", 1);
    server.run(
        "CREATE STREAM doubled AS SELECT 2 * n AS n FROM t AS t (n BIGINT) WHERE n > 0;
         CREATE TABLE singles WITH (partitions = 2) AS \
         SELECT n, count(*) AS c FROM doubled GROUP BY n HAVING count(*) = 1;
         CREATE TABLE largest AS SELECT max(n) AS n FROM singles",
    );
    let _worker = server.worker("state");
    server.send("t", &[r#"a|{"n":0}"#, r#"b|{"n":1}"#, r#"c|{"n":2}"#]);
    server.await_rows("SELECT n FROM largest", &["4"]);
    server.send("t", &numbers([2]));
    server.await_rows("SELECT n FROM largest", &["2"]);

    let values = |topic, key: &str| {
        let records = server.consume(topic).into_iter();
        Vec::from_iter(
            records
                .filter(|it| it["key"] == key)
                .map(|it| it["value"].clone()),
        )
    };
    assert_eq!(values("doubled", "b"), [json!({"n": 2})]);
    assert_eq!(
        values("singles", "[4]"),
        [json!({"n": 4, "c": 1}), json!(null)]
    );
    assert_mentions(
        &server.klamm(&["topic", "describe", "singles"], "").stdout(),
        &["compact"],
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn workers_rebuild_lost_state_and_take_over() {
    let server = Server::start();
    server.create("t", 2);
    server.send("t", &numbers(0..10));
    server.run(
        "CREATE TABLE counts AS SELECT n % 2 AS k, count(*) AS c, count(DISTINCT n) AS d FROM t \
         GROUP BY k",
    );
    let query = "SELECT c, d FROM counts";
    let first = server.worker("first");
    server.await_rows(query, &["5,5"; 2]);
    stop(first);

    std::fs::remove_dir_all(server.home.path().join("first")).unwrap();
    server.send("t", &numbers(0..12));
    let first = server.worker("first");
    server.await_rows(query, &["11,6"; 2]);

    let _second = server.worker("second");
    server.await_status(json!({"workers": 2}));
    stop(first);
    server.send("t", &numbers(0..14));
    server.await_rows(query, &["18,7"; 2]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn an_input_can_get_more_partitions() {
    let server = Server::start();
    server.fill("t", &numbers([1]));
    server.fill("prices", &[r#"a|{"n":1}"#]);
    server.run("CREATE TABLE total AS SELECT count(*) AS c FROM t JOIN latest(prices) USING (n)");
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM total", &["1"]);
    server
        .klamm(&["topic", "alter", "t", "--partitions", "2"], "")
        .stdout();
    server
        .klamm(&["produce", "t", "--partition", "1"], r#"{"n":1}"#)
        .stdout();
    server.await_rows("SELECT c FROM total", &["2"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_worker_learns_of_a_drop_whose_tombstone_it_has_missed() {
    let server = Server::start_with(&[("KLAMM__LOG__CLEANER_BACKOFF_MS", "50")]);
    server.fill("t", &numbers([1]));
    server.run("CREATE TABLE total AS SELECT sum(n) AS s FROM t");
    let worker = server.worker("state");
    server.await_rows("SELECT s FROM total", &["1"]);
    server.run("PAUSE QUERY total");
    server.await_status(json!({"state": "paused", "workers": 0}));

    worker.pause();
    server.run("DROP QUERY total");
    let journal = server
        .topics()
        .into_iter()
        .find(|it| it.ends_with("queries"))
        .unwrap();
    for setting in [
        "segment.ms=100",
        "delete.retention.ms=0",
        "min.cleanable.dirty.ratio=0",
    ] {
        server
            .klamm(&["topic", "alter", &journal, "--config", setting], "")
            .stdout();
    }
    retry(|| {
        server.send(&journal, &["filler|{}"]);
        match server
            .consume(&journal)
            .iter()
            .find(|it| it["key"] == "total")
        {
            Some(record) => Err(format!("{record} is left")),
            None => Ok(()),
        }
    });

    let local_state = || server.home.path().join("state").read_dir().unwrap().next();
    assert!(local_state().is_some());
    worker.resume();
    retry(|| local_state().map_or(Ok(()), |it| Err(format!("{it:?} is left"))));
}
