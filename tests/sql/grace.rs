//! When windows close. The field `n` is a record's time.
//!
//! Windows last an hour, so the wall clock closes none of them by accident, however slow the machine is.

use klamm::model::Timestamp;
use klamm_harness::sql::assert_mentions;
use serde_json::json;

use crate::server::{Server, numbers, record};

const MINUTE: i64 = 60_000;
const YEAR_2200: i64 = 7_258_118_400_000;
const COUNTS: &str =
    "SELECT tumble(n, INTERVAL '1 hour') AS start, count(*) AS c FROM t GROUP BY start";

fn minutes(minutes: &[i64]) -> Vec<String> {
    numbers(minutes.iter().map(|it| it * MINUTE))
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn late_records_are_counted_and_a_future_time_makes_none_late() {
    let server = Server::start();
    server.fill("t", &minutes(&[0]));
    server.send("t", &numbers([YEAR_2200]));
    server.send("t", &minutes(&[65, 59, 100]));
    server.run(&format!(
        "CREATE STREAM closed WITH (grace = '30 minutes', idle_timeout = '1 second') AS {COUNTS};
         CREATE TABLE forever AS {COUNTS}"
    ));
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM closed", &["2"]);

    server.send("t", &minutes(&[1, 101, 102, 160]));
    server.await_rows("SELECT c FROM closed ORDER BY start", &["2", "4"]);
    server.await_status(json!({"name": "closed", "late": 1, "in_future": 1}));
    server.await_rows(
        "SELECT c FROM forever ORDER BY start",
        &["3", "4", "1", "1"],
    );
    server.await_status(json!({"name": "forever", "late": 0}));
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn an_idle_partition_does_not_hold_a_window_open() {
    let server = Server::start();
    server.create("t", 2);
    server.send("t", &minutes(&[0, 1, 2, 70]));
    server.run(&format!(
        "CREATE STREAM closed WITH (grace = '1 minute', idle_timeout = '1 second') AS {COUNTS}"
    ));
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM closed", &["3"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn the_join_of_the_manual_finds_unpaid_orders() {
    let server = Server::start();
    for (topic, field, events) in [
        ("orders", "id", [(1, 0), (2, 1), (3, 2), (4, 300)]),
        (
            "payments",
            "order_id",
            [(1, 60), (2, 62), (9, 63), (4, 301)],
        ),
    ] {
        server.create(topic, 1);
        let lines =
            events.map(|(id, minute)| (json!({field: id}).to_string(), Timestamp(minute * MINUTE)));
        server.write(
            lines
                .iter()
                .map(|(line, time)| record(topic, line).timestamp(*time)),
        );
    }
    server.run(
        "CREATE STREAM unpaid WITH (grace = '1 minute') AS
         SELECT o.id FROM orders o LEFT JOIN payments p
         ON p.order_id = o.id AND p._timestamp BETWEEN o._timestamp AND o._timestamp + INTERVAL '1 \
         hour'
         WHERE p.order_id IS NULL",
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT id FROM unpaid ORDER BY id", &["2", "3"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_resting_worker_wakes_up_to_close_a_window() {
    let server = Server::start();
    server.fill("t", &numbers([60 * MINUTE - 12_000]));
    server.run(&format!(
        "CREATE STREAM closed WITH (grace = '0s', idle_timeout = '1 second') AS {COUNTS}"
    ));
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM closed", &["1"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_producers_outage_makes_no_record_late() {
    let server = Server::start();
    let start = Timestamp::now().0 / 1000 * 1000;
    let counts = |topic| {
        format!("SELECT tumble(n, '1s') AS start, count(*) AS c FROM {topic} GROUP BY start")
    };
    server.fill("t", &numbers([start]));
    server.run(&format!(
        "CREATE STREAM mixed WITH (partitions = 2) AS SELECT n FROM t;
         CREATE TABLE direct WITH (grace = '0s') AS {};
         CREATE STREAM clock WITH (grace = '5s', idle_timeout = '11s') AS {}",
        counts("t"),
        counts("t"),
    ));
    let _worker = server.worker("state");
    server.await_rows("SELECT count(*) FROM mixed", &["1"]);
    server.run(&format!(
        "CREATE TABLE chained WITH (grace = '0s') AS {}",
        counts("mixed")
    ));
    // So the outage is longer than the default timeout.
    server.await_rows("SELECT c FROM clock", &["1"]);
    server.await_status(json!({"name": "chained", "waits_for": "t"}));

    server.send("t", &numbers([start + 1, start + 1000]));
    for name in ["direct", "chained"] {
        server.await_rows(&format!("SELECT c FROM {name} ORDER BY start"), &["2", "1"]);
        server.await_status(json!({"name": name, "late": 0}));
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn late_records_are_kept_as_they_were_written() {
    let server = Server::start();
    server.fill("t", &minutes(&[0, 1, 200]));
    server.run(
        "CREATE STREAM hours WITH (grace = '0s') AS
         SELECT hop(n, '1 hour', '30 minutes') AS start, count(*) AS c FROM t GROUP BY start;
         ALTER QUERY hours SET (late_records = 'late')",
    );
    let refused = server.klamm(
        &[
            "sql",
            &format!("CREATE TABLE other WITH (grace = '0s', late_records = 'hours') AS {COUNTS}"),
        ],
        "",
    );
    assert_mentions(&refused.stderr(), &["hours is the result of a query"]);
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM hours", &["2", "2"]);

    let line = json!({"n": 45 * MINUTE, "unused": "text"}).to_string();
    server.write([record("t", &line).timestamp(Timestamp(7))]);
    // It is late for two windows.
    server.await_status(json!({"name": "hours", "late": 2}));
    server.await_rows(
        "SELECT n, unused, _headers['__streams.errors.offset'], \
         _headers['__streams.errors.timestamp'] FROM late",
        &["2700000,text,3,7"],
    );
    server.await_rows("SELECT cardinality(_headers) FROM hours", &["0", "0"]);
}
