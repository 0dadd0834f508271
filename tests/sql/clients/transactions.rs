//! Cursors, `COPY`, and transactions that see the same records in each query.

use klamm_harness::sql::assert_mentions;

use super::{Listener, shop};
use crate::postgresql::PostgreSql;
use crate::server::{Server, numbers};

const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ";

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn a_repeatable_read_never_shows_postgresql_clients_later_records() {
    let server = Server::start();
    server.fill("a", &[r#"k|{"n":1}"#]);
    server.fill("b", &numbers([1]));
    let db = Listener::start(&server, &[]);
    // psql runs these in a shell, between its statements.
    let insert =
        |topic| format!(r#"\! psql -qX -c "INSERT INTO {topic} (_key, n) VALUES ('k', 2)""#);
    let sums = "SELECT (SELECT sum(n) FROM a), (SELECT sum(n) FROM b)";
    let script = [
        BEGIN,
        "SELECT sum(n) FROM a",
        &insert("a"),
        &insert("b"),
        sums,
        "COMMIT",
        sums,
    ];
    assert_eq!(db.script(&script).stdout(), "1\n1|1\n3|3\n");

    // Neither the columns nor the level change later, and a system table counts as a first query.
    let text = r#"\! psql -qX -c "INSERT INTO b (_value) VALUES ('{\"n\": \"text\"}')""#;
    let lower = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";
    let ended = db.script(&[
        BEGIN,
        "SELECT 1 FROM pg_class LIMIT 0",
        text,
        "SELECT sum(n) FROM b",
        lower,
    ]);
    assert_eq!(ended.0.stdout, b"3\n");
    assert_mentions(&ended.stderr(), &["can't change after"]);

    let latest = "SELECT n FROM latest(a)";
    let ended = db.script(&[BEGIN, latest, latest, &insert("a"), latest]);
    assert_eq!(ended.0.stdout, b"2\n2\n");
    assert_mentions(
        &ended.stderr(),
        &["a has changed since the transaction began"],
    );

    server
        .klamm(
            &["topic", "alter", "a", "--config", "cleanup.policy=compact"],
            "",
        )
        .stdout();
    let count = "SELECT count(*) FROM a";
    let ended = db.script(&[BEGIN, "SELECT 1 FROM b LIMIT 0", &insert("a"), count, count]);
    assert_eq!(ended.0.stdout, b"4\n");
    assert_mentions(&ended.stderr(), &["use latest(a)"]);
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn a_cursor_of_postgresql_gives_each_row_once() {
    let (_server, db) = shop();
    let declare = "DECLARE c CURSOR FOR SELECT id FROM orders ORDER BY id";
    assert_eq!(
        db.script(&[
            "BEGIN",
            declare,
            "FETCH 1 FROM c",
            "SELECT 0",
            "FETCH ALL IN c",
            "FETCH c"
        ])
        .stdout(),
        "9\n0\n10\n"
    );
    for (script, reason) in [
        (&[declare][..], "needs a transaction"),
        (&["BEGIN", declare, declare], "open already"),
        (
            &["BEGIN", declare, "FETCH PRIOR FROM c"],
            "only moves forward",
        ),
        (
            &["BEGIN", declare, "COMMIT", "FETCH c"],
            "there is no cursor c",
        ),
    ] {
        assert_mentions(&db.script(script).stderr(), &[reason]);
    }
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn copy_writes_the_bytes_that_postgresql_writes() {
    let ((_server, db), database) = (shop(), PostgreSql::start());
    let rows = r#"SELECT v AS "a,b", NULL::bigint AS n FROM (VALUES (''), (NULL), ('a"b'), (E'a\tb\n\\'), ('\N'), ('a;b,c'), ('-')) t (v)"#;
    for options in [
        "",
        "(FORMAT csv, HEADER)",
        "(FORMAT csv, HEADER on)",
        "(HEADER 0, FORMAT csv)",
        "WITH CSV HEADER",
        "(DELIMITER ';', NULL '-', FORMAT csv)",
        "(DELIMITER ',')",
        "BINARY",
    ] {
        for rows in [rows.to_owned(), format!("{rows} WHERE false")] {
            let copy = format!("COPY ({rows}) TO STDOUT {options}");
            let expected = database.psql().args(["--command", &copy]).output().unwrap();
            assert!(expected.status.success(), "{copy}");
            assert_eq!(
                db.script(&[&copy]).0.stdout.escape_ascii().to_string(),
                expected.stdout.escape_ascii().to_string(),
                "{copy}"
            );
        }
    }
    assert_eq!(db.psql("COPY public.orders (city) TO STDOUT"), "Oslo\nBonn");
    assert_mentions(
        &db.script(&["COPY orders TO 'orders.csv'"]).stderr(),
        &["only writes TO STDOUT"],
    );
}
