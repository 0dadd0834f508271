//! Sessions with a time zone. The [oracle](super::oracle) compares their expressions with PostgreSQL.

use klamm_harness::sql::assert_mentions;

use super::shop;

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
