//! A session's settings, above all its time zone. The [oracle](super::oracle) compares their expressions with PostgreSQL.

use std::process::Command;

use klamm_harness::rng::Rng;
use klamm_harness::sql::assert_mentions;

use super::shop;
use crate::postgresql::PostgreSql;

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn what_postgresql_would_compute_in_the_sessions_zone_is_not_computed_in_utc() {
    let (_server, db) = shop();
    let in_oslo = |query: &str| db.script(&["SET TIME ZONE 'Europe/Oslo'", query]);
    let frame = |length| {
        format!(
            "SELECT count(*) OVER (ORDER BY placed RANGE INTERVAL '{length}' PRECEDING) FROM orders"
        )
    };
    let series =
        "SELECT generate_series(placed, placed + INTERVAL '1 year', INTERVAL '1 day') FROM orders";
    let table =
        "SELECT * FROM generate_series(DATE '2026-03-28', DATE '2026-03-30', INTERVAL '1 day')";
    for query in [&frame("1 day"), series, table] {
        assert_mentions(&in_oslo(query).stderr(), &["needs the time zone UTC"]);
    }
    assert_eq!(in_oslo(&frame("24 hours")).stdout().lines().count(), 2);
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn settings_end_when_they_do_in_postgresql() {
    const SHOW: &str = "SELECT current_setting('TimeZone'), current_setting('transaction_isolation'), current_setting('transaction_read_only')";
    const STATEMENTS: [&str; 15] = [
        "BEGIN",
        "BEGIN ISOLATION LEVEL REPEATABLE READ",
        "COMMIT",
        "ROLLBACK",
        "BEGIN; SAVEPOINT a",
        "BEGIN; SAVEPOINT a; SET LOCAL TIME ZONE 'Asia/Tokyo'; SAVEPOINT b; ROLLBACK TO a",
        "BEGIN; SAVEPOINT a; SET TIME ZONE 'Asia/Seoul'; RELEASE a",
        "SET TIME ZONE 'Europe/Oslo'",
        "SET TIME ZONE LOCAL",
        "SET LOCAL TIME ZONE 'America/Lima'",
        "SET LOCAL TIME ZONE 'Asia/Dubai'; SHOW TimeZone",
        "COMMIT; SET TIME ZONE 'Africa/Cairo'; SELECT 1 / 0",
        "COMMIT; BEGIN; SET transaction_read_only = on",
        "SET default_transaction_isolation = 'repeatable read'",
        "RESET ALL",
    ];
    let ((_server, db), database) = (shop(), PostgreSql::start());
    let mut random = Rng::new(1);
    let mut script = Vec::new();
    for _ in 0..150 {
        let statement = random.pick(&STATEMENTS).unwrap();
        // PostgreSQL aborts a transaction that asks for another level too late.
        script.extend(statement.contains("LEVEL").then_some("ROLLBACK"));
        script.extend([statement, SHOW]);
    }
    let answers = |mut psql: Command| {
        psql.args([
            "--set",
            "ON_ERROR_STOP=0",
            "--quiet",
            "--tuples-only",
            "--no-align",
        ]);
        psql.args(script.iter().flat_map(|statement| ["--command", statement]));
        String::from_utf8(psql.env("PGTZ", "Europe/Rome").output().unwrap().stdout).unwrap()
    };
    let expected = answers(database.psql());
    assert!(expected.lines().count() >= 150, "{expected}");
    assert_eq!(answers(db.command()), expected);
}
