//! Continuous tables in the server's memory.

use klamm::model::Offset;
use klamm_harness::sql::{assert_mentions, retry};

use super::Listener;
use crate::server::Server;

const ALL: &str = "SELECT string_agg(item, '' ORDER BY item) FROM stock";

fn start(server: &Server, options: &[&str]) -> Listener {
    server.fill("counts", &[r#"a|{"n":1}"#, r#"b|{"n":2}"#, r#"c|{"n":2}"#]);
    let db = Listener::start(server, options);
    db.psql("CREATE TABLE stock AS SELECT _key AS item, n FROM latest(counts)");
    db.await_answer(ALL, "abc");
    db
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn look_ups_of_postgresql_clients_follow_updates_deletions_and_new_types() {
    let server = Server::start();
    let db = start(&server, &[]);
    assert_mentions(
        &db.psql("EXPLAIN SELECT n FROM stock WHERE item = 'b'"),
        &["stock: from memory, by item"],
    );
    let twos = format!("{ALL} WHERE n = 2 AND item IN ('a', 'b', 'c')");
    assert_eq!(db.psql(&twos), "bc");
    server.send("counts", &[r#"a|{"n":2}"#, r#"b|{"n":3}"#, "c|"]);
    db.await_answer(&twos, "a");
    assert_eq!(db.psql("SELECT count(*) FROM records(stock)"), "6");

    server.send("counts", &[r#"d|{"n":2.5}"#]);
    db.await_answer(&format!("{ALL} WHERE n = 2.5 OR n = 3"), "bd");
    server
        .klamm(
            &[
                "topic",
                "alter",
                "stock",
                "--config=cleanup.policy=compact,delete",
            ],
            "",
        )
        .stdout();
    server.with_client(async |it| {
        it.admin()
            .delete_records("stock", 0, Offset::NONE)
            .await
            .unwrap()
    });
    assert_eq!(db.psql(ALL), "");
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn postgresql_clients_see_a_deletion_whose_tombstone_is_gone() {
    let server = Server::start_with(&[("KLAMM__LOG__CLEANER_BACKOFF_MS", "50")]);
    let db = start(&server, &[]);
    server
        .klamm(
            &[
                "topic",
                "alter",
                "stock",
                "--config=delete.retention.ms=1000",
                "--config=segment.ms=50",
                "--config=min.cleanable.dirty.ratio=0",
            ],
            "",
        )
        .stdout();
    server.send("counts", &["a|"]);
    let mut counts = 10..;
    retry(|| {
        server.send(
            "counts",
            &[format!(r#"b|{{"n":{}}}"#, counts.next().unwrap())],
        );
        let left = db.psql("SELECT _offset FROM records(stock) WHERE coalesce(item, 'a') = 'a'");
        left.is_empty().then_some(()).ok_or(left)
    });
    assert_eq!(db.psql(ALL), "bc");
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn postgresql_clients_scan_a_table_that_doesnt_fit() {
    let server = Server::start();
    let db = start(&server, &["--table-memory", "0.3KiB"]);
    db.process.wait_for_log("--table-memory is used up");
    assert_eq!(db.psql("SELECT n FROM stock WHERE item = 'b'"), "2");
}
