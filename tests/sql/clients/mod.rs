//! PostgreSQL's clients.

mod cache;
mod logins;
mod oracle;
mod transactions;
mod zones;

use std::process::Command;
use std::{env, fs};

use klamm_harness::process::Process;
use klamm_harness::sql::{Ended, User, assert_mentions, retry};

use crate::postgresql::PostgreSql;
use crate::scripts::{file, run};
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

    /// psql, which prints only the rows.
    fn command(&self) -> Command {
        let mut psql = Command::new("psql");
        psql.args([
            "--no-psqlrc",
            "--no-password",
            "--no-align",
            "--tuples-only",
            "--quiet",
        ]);
        psql.envs([
            ("PGHOST", "127.0.0.1"),
            ("PGHOSTADDR", "127.0.0.1"),
            ("PGPORT", &self.port),
        ]);
        psql
    }

    /// Runs the commands in one psql session. A command that fails doesn't stop the later commands.
    fn script(&self, commands: &[&str]) -> Ended {
        let arguments = commands.iter().flat_map(|command| ["--command", command]);
        Ended(self.command().args(arguments).output().unwrap())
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

/// The Python with the packages that a folder of tests/sql needs.
fn python_of(folder: &str) -> String {
    run(&mut Command::new(file(&format!(
        "tests/sql/{folder}/install.sh"
    ))))
    .trim()
    .into()
}

#[test]
#[ignore = "needs PostgreSQL, Go and `cargo build -p klamm-sql`, and downloads the tools"]
fn the_analysts_tools_of_the_manual_list_and_read_topics() {
    let ((_server, listener), database) = (shop(), PostgreSql::start());
    let python = |folder: &str, script: &str| {
        let mut python = Command::new(python_of(folder));
        python.arg(file(&format!("tests/sql/{folder}/{script}")));
        python.arg(&listener.port);
        python
    };
    let mut pgx = Command::new("go");
    pgx.current_dir(file("tests/sql/pgx"));
    let table = [
        run(python("tools", "tools.py").arg(database.connection_string())),
        run(&mut python("superset", "check.py")),
        run(pgx.args(["run", "-buildvcs=false", ".", &listener.port])),
    ]
    .concat();
    let path = file("docs/guides/postgresql-clients.md");
    let page = fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_at(page.find("| Tool |").unwrap());
    let made = format!("{before}{table}{}", &rest[rest.find("\n\n").unwrap() + 1..]);
    match env::var_os("KLAMM_UPDATE_DOCS") {
        Some(_) => fs::write(path, made).unwrap(),
        None => assert!(
            page == made,
            "KLAMM_UPDATE_DOCS=1 writes this table into the manual:\n{table}"
        ),
    }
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

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn a_panic_fails_the_statement_and_leaves_the_connection_open() {
    let (_server, db) = shop();
    let panics =
        "SELECT approx_percentile_cont(0.5, 9223372036854775807) WITHIN GROUP (ORDER BY 1)";
    let ended = db.script(&[panics, "SELECT count(*) FROM orders"]);
    assert_mentions(&ended.stderr(), &["internal error"]);
    assert_eq!(ended.stdout(), "2\n");
}

/// The programs themselves haven't been tried.
#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn postgresql_queries_like_those_of_dbeaver_and_metabase_work() {
    let (_server, db) = shop();
    for (query, expected) in [
        ("SELECT n.oid, n.* FROM pg_catalog.pg_namespace n WHERE nspname = 'public'", "2200|2200|public|10|"),
        (
            "SELECT c.relname, s.n_live_tup, pg_get_partkeydef(c.oid) FROM pg_class c LEFT JOIN pg_stat_user_tables s ON s.relid = c.oid
             WHERE has_any_column_privilege(current_user, 'public.' || quote_ident(c.relname), 'select') ORDER BY 1",
            "orders||\npage-views||",
        ),
        ("SELECT has_table_privilege('orders', 'INSERT'), has_table_privilege('orders', 'DELETE')", "t|f"),
        ("SELECT pg_backend_pid() IS NOT NULL, current_setting('nothing', true)", "t|"),
        ("SELECT coalesce('1', id), round(price, '1'), id + '1' FROM orders ORDER BY id LIMIT '1' OFFSET '0'", "1|7.5|10"),
    ] {
        assert_eq!(db.psql(query), expected, "{query}");
    }
}
