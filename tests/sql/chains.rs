//! Event time passes from one query to the next. The field `n` is a record's time.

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
