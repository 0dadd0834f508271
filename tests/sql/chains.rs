//! Event time passes from one query to the next. The field `n` is a record's time.

use std::ops::RangeInclusive;

use klamm::model::Timestamp;
use klamm_harness::eventually;
use klamm_harness::sql::assert_mentions;
use serde_json::json;

use crate::server::{Server, numbers, record};

const HOUR: i64 = 3_600_000;
const COUNTS: &str =
    "SELECT tumble(n, INTERVAL '1 hour') AS start, count(*) AS c FROM slim GROUP BY start";

/// Gives a partition a record for each of three hours, all with one key.
fn send_hours(server: &Server, partition: i32) {
    let lines = numbers([0, HOUR, 2 * HOUR]);
    server.write(
        lines
            .iter()
            .map(|it| record("t", it).key(b"k").partition(partition)),
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_stream_keeps_the_order_of_each_partition() {
    let server = Server::start();
    server.create("t", 2);
    send_hours(&server, 0);
    server.run(&format!(
        "CREATE STREAM slim AS SELECT n FROM t;
         CREATE STREAM patient WITH (grace = '0s') AS {COUNTS};
         CREATE STREAM hasty WITH (grace = '0s', idle_timeout = '11 seconds') AS {COUNTS}"
    ));
    let _worker = server.worker("state");
    // So the pause is longer than the default timeout.
    server.await_rows("SELECT c FROM hasty", &["1", "1"]);
    send_hours(&server, 1);
    server.await_rows("SELECT c FROM patient", &["2", "2"]);
    server.await_status(json!({"name": "patient", "late": 0}));
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_stream_is_not_idle_while_its_query_is_behind() {
    let server = Server::start();
    server.create("t", 2);
    send_hours(&server, 0);
    server.run("CREATE STREAM slim WITH (partitions = 1) AS SELECT n FROM t");
    let _worker = server.worker("state");
    server.await_rows("SELECT count(*) FROM slim", &["3"]);
    server.run("PAUSE QUERY slim");
    send_hours(&server, 1);
    server.run(&format!(
        "CREATE STREAM chained WITH (grace = '0s', idle_timeout = '1 second') AS {COUNTS};
         CREATE STREAM clock WITH (grace = '0s', idle_timeout = '3 seconds') AS \
         SELECT count(*) AS c FROM t GROUP BY tumble(n, '1s')"
    ));
    // Its last window closes well after the other query's timeout.
    server.await_rows("SELECT c FROM clock", &["2"; 3]);
    server.run("RESUME QUERY slim");
    server.await_rows("SELECT c FROM chained", &["2", "2"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_stream_is_not_idle_while_its_paused_query_holds_rows_back() {
    let server = Server::start();
    // The later rows release the first, and then wait.
    server.fill("t", &numbers([0, 10_000, 10_001]));
    server.run(
        "CREATE STREAM slim WITH (grace = '1s') AS SELECT n % 10 AS n FROM t QUALIFY row_number() \
         OVER (PARTITION BY n ORDER BY n::TIMESTAMP) = 1",
    );
    let _worker = server.worker("state");
    server.await_rows("SELECT count(*) > 0 FROM slim", &["true"]);
    server.run(
        "PAUSE QUERY slim; ALTER QUERY slim SET (idle_timeout = '1s');
         CREATE STREAM chained WITH (grace = '0s', idle_timeout = '1s') AS \
         SELECT count(*) AS c FROM slim GROUP BY tumble(n, '1s');
         CREATE STREAM clock WITH (grace = '0s', idle_timeout = '6s') AS \
         SELECT count(*) AS c FROM t GROUP BY tumble(n, '1s')",
    );
    server.await_rows("SELECT sum(c) FROM clock", &["3"]);
    server.run("RESUME QUERY slim");
    server.await_rows("SELECT c FROM chained", &["3"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_slow_producer_is_waited_for_while_a_filter_drops_its_records() {
    let server = Server::start();
    server.create("t", 2);
    let send = |partition, time: i64, is_kept: bool| {
        let line = json!({"n": time, "kept": is_kept}).to_string();
        server.write([record("t", &line).partition(partition)]);
    };
    let start = Timestamp::now().0 / 1000 * 1000;
    send(0, start, true);
    let counts = "SELECT tumble(n, '1s') AS start, count(*) AS c FROM slim GROUP BY start";
    server.run("CREATE STREAM slim WITH (partitions = 1) AS SELECT n FROM t WHERE kept");
    let _worker = server.worker("state");
    server.await_rows("SELECT count(*) FROM slim", &["1"]);
    server.run(&format!(
        "CREATE STREAM patient WITH (grace = '0s') AS {counts};
         CREATE STREAM hasty WITH (grace = '0s', idle_timeout = '15s') AS {counts}"
    ));
    eventually("the wall clock has closed a window", || {
        send(0, Timestamp::now().0.max(start + 1000), true);
        send(1, start, false);
        server.csv(&["SELECT count(*) > 0 FROM hasty"]).rows() == ["true"]
    });

    send(1, start + 1, true);
    send(1, start + 1000, false);
    server.await_rows("SELECT c FROM patient", &["2"]);
    server.await_status(json!({"name": "patient", "late": 0}));
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn windows_over_windows_are_complete_after_a_restart() {
    let server = Server::start();
    server.create("t", 2);
    let send = |partition, hours: RangeInclusive<i64>| {
        let lines = numbers(hours.map(|hour| hour * HOUR));
        server.write((lines.iter()).map(|line| record("t", line).partition(partition)));
    };
    send(0, 0..=26);
    send(1, 0..=12);
    // With its single key, two partitions of `hours` stay empty.
    server.run(
        "CREATE STREAM hours WITH (grace = '0s', partitions = 3, key = shop) AS
         SELECT 'a' AS shop, tumble(n, '1 hour') AS hour, count(*) AS c FROM t GROUP BY hour;
         CREATE STREAM days WITH (grace = '0s') AS
         SELECT tumble(hour, '1 day') AS day, sum(c) AS c FROM hours GROUP BY day",
    );
    let worker = server.worker("state");
    server.await_rows("SELECT count(*) FROM hours", &["12"]);
    server.run("PAUSE QUERY hours");
    server.await_status(json!({"name": "days", "waits_for": "the query hours"}));
    drop(worker);

    let _worker = server.worker("state");
    server.run("RESUME QUERY hours");
    // The first partition gets no more records, so only its old ones tell its time.
    send(1, 13..=26);
    server.await_rows("SELECT c FROM days", &["48"]);
    let altered = server.klamm(&["sql", "ALTER QUERY hours SET (idle_timeout = '1s')"], "");
    assert_mentions(&altered.stderr(), &["days depends on it"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_partitions_time_is_found_behind_records_without_any() {
    let server = Server::start();
    server.create("t", 2);
    send_hours(&server, 0);
    server.run("CREATE STREAM slim WITH (partitions = 1) AS SELECT n FROM t WHERE n IS NOT NULL");
    let create = format!("CREATE STREAM counts WITH (grace = '0s') AS {COUNTS}");
    let created = server.klamm(&["sql", &create], "");
    assert_mentions(&created.stderr(), &["t has empty partitions"]);
    server.await_status(json!({"name": "counts", "waits_for": "a first time in t-1"}));

    send_hours(&server, 1);
    server.send("t", &["{}"; 200]);
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM counts", &["2", "2"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_straggler_at_a_partitions_end_does_not_stop_time() {
    let server = Server::start();
    server.create("t", 2);
    send_hours(&server, 0);
    send_hours(&server, 1);
    server.send("t", &numbers([1]));
    server.run(&format!(
        "CREATE STREAM slim WITH (partitions = 1) AS SELECT n FROM t;
         CREATE STREAM counts WITH (grace = '0s') AS {COUNTS}"
    ));
    let _worker = server.worker("state");
    server.await_rows("SELECT c FROM counts ORDER BY start", &["3", "2"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_time_without_an_origin_needs_an_idle_timeout() {
    let server = Server::start();
    server.fill("t", &numbers([0]));
    server.run(
        "CREATE STREAM slim AS SELECT greatest(a.n, b.n) AS n FROM t a JOIN t b ON a.n = b.n + 1",
    );
    let create = |options| format!("CREATE STREAM counts WITH ({options}) AS {COUNTS}");
    let refused = server.klamm(&["sql", &create("grace = '0s'")], "");
    assert_mentions(&refused.stderr(), &["the query slim", "Set idle_timeout"]);
    server.run(&create("grace = '0s', idle_timeout = '1s'"));
}
