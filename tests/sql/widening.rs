//! Running queries adapt to JSON that their sample didn't show.

use klamm_harness::sql::assert_mentions;
use serde_json::json;

use crate::server::{Server, numbers};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn state_continues_when_integers_are_followed_by_a_fraction() {
    let server = Server::start();
    server.fill("t", &[r#"a|{"n":10}"#, r#"b|{"n":20}"#]);
    server.run(
        "CREATE TABLE total WITH (dead_letters = 'dead') AS SELECT sum(n) AS s, max(n) AS m, \
         count(DISTINCT n) AS d FROM latest(t);
         CREATE TABLE top AS SELECT * FROM t ORDER BY n DESC LIMIT 2",
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT * FROM total", &["30,20,2"]);
    server.await_rows("SELECT * FROM top ORDER BY n", &["10", "20"]);
    server.send(
        "t",
        &[r#"b|{"n":12.5}"#, r#"c|{"n":10,"new":1}"#, r#"d|{"n":13}"#],
    );
    server.await_rows("SELECT * FROM total", &["45.5,13.0,3"]);
    server.await_rows("SELECT * FROM top ORDER BY n", &["13.0", "20.0"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_new_field_and_a_fraction_pass_through_a_chain() {
    let server = Server::start();
    server.fill("t", &numbers([10]));
    server.run(
        "CREATE STREAM copy AS SELECT * FROM t; CREATE TABLE total AS SELECT sum(n) AS s FROM copy",
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT s FROM total", &["10"]);
    server.send("t", &[r#"{"n":20,"user-agent":"curl"}"#, r#"{"n":12.5}"#]);
    server.await_rows("SELECT * FROM copy", &["10.0,", "20.0,curl", "12.5,"]);
    server.await_rows("SELECT s FROM total", &["42.5"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_fraction_is_malformed_where_earlier_results_depend_on_integers() {
    let server = Server::start();
    server.fill("t", &numbers([5]));
    server.run(
        "CREATE TABLE halves AS SELECT sum(n / 2) AS s FROM t; CREATE TABLE keyed AS SELECT \
         DISTINCT n FROM t; CREATE STREAM texts AS SELECT [n]::TEXT AS s FROM t",
    );
    server.send("t", &[r#"{"n":12.5}"#]);
    let _worker = server.worker("state");
    for name in ["halves", "keyed", "texts"] {
        let status = server.await_status(json!({"name": name, "state": "failed"}));
        assert_mentions(
            &status["error"].to_string(),
            &["offset 1", "BIGINT", "can't adapt"],
        );
    }
    assert_mentions(
        &server.sql(&["SELECT * FROM halves"]).stderr(),
        &["halves has failed"],
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_fraction_never_rounds_a_large_integer_that_came_after_the_sample() {
    let server = Server::start();
    server.fill("t", &numbers([1]));
    server.run(
        "CREATE TABLE top WITH (dead_letters = 'dead') AS SELECT max(n) AS m, min(n) AS l FROM t",
    );
    server.send(
        "t",
        &[r#"{"n":9007199254740993}"#, r#"{"n":1.5}"#, r#"{"n":0}"#],
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT * FROM top", &["9007199254740993,0"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_row_leaves_the_group_that_it_joined_before_its_column_was_widened() {
    let server = Server::start();
    let rows = |n: fn(i32) -> f64| {
        Vec::from_iter((1..30).map(|key| format!(r#"{key}|{{"n":{}}}"#, n(key))))
    };
    server.fill("t", &rows(f64::from));
    server.run(
        "CREATE TABLE out AS SELECT n * 1.1 AS a, sqrt(n) AS b, count(*) AS c \
         FROM latest(t) GROUP BY a, b",
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT count(*) FROM out", &["29"]);
    server.send("t", &rows(|_| 0.25));
    server.await_rows("SELECT * FROM out", &["0.275,0.5,29"]);
}
