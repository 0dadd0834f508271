//! PostgreSQL's clients.

mod cache;
mod logins;

use std::process::Command;

use klamm_harness::process::Process;
use klamm_harness::sql::{Ended, User, assert_mentions, retry};

use crate::scripts::file;
use crate::server::Server;

/// A worker that listens for them.
struct Listener {
    process: Process,
    port: String,
}

impl Listener {
    fn start(user: &User, options: &[&str]) -> Listener {
        let process =
            user.worker_with(&[&["--postgres", "0", "--session-timeout", "45s"], options].concat());
        let line = process.wait_for_log("listening for PostgreSQL's clients");
        Listener {
            port: line.rsplit(':').next().unwrap().trim().into(),
            process,
        }
    }

    /// `login` has further settings of the connection.
    fn psql_with(&self, login: &str, command: &str) -> Ended {
        let mut psql = Command::new("psql");
        psql.args([
            "--no-psqlrc",
            "--no-password",
            "--no-align",
            "--tuples-only",
            "--command",
            command,
        ]);
        Ended(
            psql.arg(format!(
                "hostaddr=127.0.0.1 host=127.0.0.1 port={} {login}",
                self.port
            ))
            .output()
            .unwrap(),
        )
    }

    #[track_caller]
    fn psql(&self, command: &str) -> String {
        self.psql_with("", command).stdout().trim().into()
    }

    #[track_caller]
    fn await_answer(&self, query: &str, expected: &str) {
        retry(|| match self.psql(query) {
            answer if answer == expected => Ok(()),
            answer => Err(format!("{query} gives {answer:?} instead of {expected:?}")),
        });
    }
}

fn shop() -> (Server, Listener) {
    let server = Server::start();
    server.create("page-views", 1);
    let oslo = r#"{"id":9,"city":"Oslo","price":7.5,"placed":"2026-01-31T12:00:00Z","tags":["a"],"buyer":{"name":"Ann"}}"#;
    let bonn = r#"{"id":10,"city":"Bonn","price":12,"placed":"2026-01-31T13:00:00Z","tags":[],"buyer":null}"#;
    server.fill("orders", &[oslo, bonn]);
    let listener = Listener::start(&server, &[]);
    (server, listener)
}

fn check_drivers(language: &str) {
    let (_server, listener) = shop();
    let checks = Command::new(file("tests/sql/clients/run.sh"))
        .args([language, &listener.port])
        .output()
        .unwrap();
    assert!(checks.status.success(), "{}", Ended(checks).stderr());
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`, and downloads the drivers"]
fn postgresql_drivers_for_python_work() {
    check_drivers("python");
}

#[test]
#[ignore = "needs Maven, and `cargo build -p klamm-sql`"]
fn the_postgresql_driver_for_java_works() {
    check_drivers("java");
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn topics_look_like_postgresql_tables_to_psql_and_dashboards() {
    let (_server, db) = shop();
    assert_eq!(
        db.psql(r"\d"),
        "public|orders|table|\npublic|page-views|table|"
    );
    assert_mentions(
        &db.psql(r"\d orders"),
        &[
            "id|bigint",
            "placed|timestamp with time zone",
            "tags|text[]",
        ],
    );
    assert_mentions(&db.psql(r#"\d+ "page-views""#), &["_value|text"]);
    assert_eq!(
        db.psql("SELECT * FROM orders LIMIT 1"),
        r#"9|Oslo|7.5|2026-01-31 12:00:00+00|{a}|{"name":"Ann"}"#
    );

    let union = "SELECT count(*) FROM orders UNION SELECT 0 ORDER BY count LIMIT 1";
    assert_eq!(db.psql(union), "0");

    // Queries of the kinds that Grafana sends: for its editor, and for a time series.
    assert_eq!(db.psql("-- ping"), "");
    assert_eq!(
        db.psql(
            "SELECT current_setting('server_version_num')::int / 100; SELECT extversion FROM \
             pg_extension"
        ),
        "1400"
    );
    let columns = r#"SELECT quote_ident(table_name), column_name, data_type FROM information_schema.columns
        WHERE table_name = (parse_ident('public."page-views"'))[2]
        AND table_schema IN (SELECT path[1] FROM string_to_array(current_setting('search_path'), ',') path)"#;
    assert_eq!(db.psql(columns), r#""page-views"|_value|text"#);
    let series = r#"SELECT floor(extract(epoch from placed)/7200)*7200 AS "time", count(*) FROM orders
        WHERE placed BETWEEN '2026-01-31T11:00:00.5Z' AND '2026-01-31T14:00:00Z' GROUP BY 1 ORDER BY count"#;
    assert_eq!(db.psql(series), "1769860800|2");
}
