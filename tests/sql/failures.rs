//! Records that a continuous query can't process.

use klamm_harness::sql::assert_mentions;
use serde_json::json;

use crate::server::{Server, await_ready, numbers};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_malformed_record_fails_the_query_until_it_has_dead_letters() {
    let server = Server::start();
    server.fill("t", &numbers([1, 2]));
    server.run(
        "CREATE STREAM shares AS SELECT 60 / n AS share FROM t; CREATE STREAM texts AS SELECT \
         _value AS text FROM t",
    );
    let bad = ["not JSON", r#"{"n":"three"}"#, r#"{"n":0}"#];
    server.send("t", &bad);
    let _worker = server.worker("state");
    let status = server.await_status(json!({"name": "shares", "state": "failed"}));
    assert_mentions(&status["error"].to_string(), &["offset 2"]);

    // The worker's other query continues.
    server.send("t", &numbers([3]));
    server.await_rows("SELECT count(*) FROM texts", &["6"]);

    server.run("ALTER QUERY shares SET (dead_letters = 'dead')");
    server.await_rows(
        "SELECT share FROM shares ORDER BY share",
        &["20", "30", "60"],
    );
    server.await_rows(
        "SELECT _headers['__streams.errors.offset'] FROM dead ORDER BY 1",
        &["2", "3", "4"],
    );
    assert_eq!(
        Vec::from_iter(server.consume("dead").iter().map(|it| it["value"].clone())),
        bad
    );
    server.await_status(
        json!({"name": "shares", "state": "running", "dead_letters": 3, "error": null}),
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_key_that_is_too_long_is_a_dead_letter() {
    let server = Server::start();
    server.fill("t", &["a", &"b".repeat(70_000), "a"]);
    server.run(
        "CREATE TABLE counts WITH (dead_letters = 'dead') AS SELECT _value AS k, count(*) AS c \
         FROM t GROUP BY k",
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT k, c FROM counts", &["a,2"]);
    server.await_rows("SELECT count(*) FROM dead", &["1"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_worker_outlasts_its_broker() {
    let mut server = Server::start();
    server.fill("t", &numbers([1]));
    server.run("CREATE TABLE total AS SELECT sum(n) AS s FROM t");
    let _worker = server.worker("state");
    server.await_rows("SELECT s FROM total", &["1"]);
    server.node.kill_and_restart();
    await_ready(&server.node);
    server.send("t", &numbers([2]));
    server.run("CREATE STREAM later AS SELECT n FROM t");
    server.await_rows("SELECT s, n FROM total, later ORDER BY n", &["3,1", "3,2"]);
}
