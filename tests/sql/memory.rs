//! Queries that need more than `--memory`.

use crate::server::{Server, numbers};

/// 100,000 different texts, which have 100 MB.
const TEXTS: &str = "(SELECT concat(n * 7919 % 100000, repeat('x', 1000)) AS text FROM t)";

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_large_query_spills_or_is_refused() {
    let server = Server::start();
    server.fill("t", &numbers(0..100_000));
    let limited = |query: String| server.csv(&["--memory", "64MiB", &query]);

    let sorted = limited(format!(
        "SELECT length(text), substr(text, 1, 5) FROM {TEXTS} ORDER BY text"
    ))
    .rows();
    assert_eq!(sorted.len(), 100_000);
    assert!(sorted.is_sorted_by(|a, b| a[5..] < b[5..]));
    let groups = limited(format!(
        "SELECT count(*) FROM (SELECT DISTINCT text FROM {TEXTS})"
    ));
    assert_eq!(groups.rows(), ["100000"]);
    limited(format!("SELECT cardinality(array_agg(text)) FROM {TEXTS}"))
        .assert_refused(&["--memory"]);

    let left = Vec::from_iter(server.home.path().read_dir().unwrap());
    assert!(left.is_empty(), "{left:?}");
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_large_join_spills() {
    let server = Server::start();
    server.fill("t", &numbers(0..100_000));
    let query = format!("SELECT count(*) FROM {TEXTS} a JOIN {TEXTS} b USING (text)");
    assert_eq!(
        server.csv(&["--memory", "64MiB", &query]).rows(),
        ["100000"]
    );
}
